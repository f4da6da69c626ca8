// Package servertest starts real servers for the tests of connectors: on a free port of 127.0.0.1,
// with an empty temporary folder, and without containers. A test whose server is not installed
// fails and says how to get it.
package servertest
