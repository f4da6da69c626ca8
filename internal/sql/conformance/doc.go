// Package conformance has only tests. They compare the answers of package session with those of Postgres:
// with answers that are recorded in testdata/slt, and for random queries with a running server. They
// also run the sqllogictest suites of other projects.
package conformance
