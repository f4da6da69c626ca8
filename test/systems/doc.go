// Package systems runs jobs whose connectors need client libraries, such as PostgreSQL, Kafka and
// Iceberg. It contains the tests of edits, recovery and dry runs that need these systems.
package systems
