// Package servertest runs real servers for connector tests, without containers. Each server gets a
// free loopback port and a temporary folder. If a server is not installed, the test fails with
// installation instructions.
package servertest
