// Package conformance has only tests. They compare the answers of package sql with those of a
// Postgres server, each once and each as a materialized view, and run suites in the format of
// sqllogictest.
package conformance
