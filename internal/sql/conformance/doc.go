// Package conformance tests that package session gives the same answers as Postgres. Fixed queries
// are compared with the answers recorded in testdata/slt, and random queries with a running server.
// The tests also run the sqllogictest suites of other projects.
package conformance
