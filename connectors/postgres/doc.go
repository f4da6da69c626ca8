// Package postgres reads tables of PostgreSQL and their changes, and writes rows to tables exactly
// once.
//
//	job.Source("customers", &postgres.Source{URL: url, Table: "customers"})
//	totals.Sink("totals", &postgres.Sink{URL: url, Table: "totals", Key: []string{"shop", "window_start"}})
//
// A Source is change data capture through logical replication with the pgoutput plugin. One feed reads all
// tables of a replication slot. Its invariant is that the rows delivered so far are the tables as of one
// LSN, restricted to the keys that the snapshot has reached:
//
//	check that the slot still has the log after the position          slot.go
//	if rows are left to copy: take a snapshot, replay the log up to
//	its LSN for the rows copied before, and copy the rest             snapshot.go
//	stream the log, and deliver chunks that end between transactions  stream.go, changes.go
//	compare the catalog with the position, because the log has no DDL verify.go
//
// A Sink publishes an output in one transaction, which also stores the number of the output in the
// table sabot_outputs:
//
//	lock the range; store the number, or stop if it is not greater than the stored one
//	copy the rows into the table, or merge them through a temporary table if there is a key
//	commit
//
// If the outcome of a transaction is unknown, the output is repeated. It then finds its number, or
// the transaction had no effect. If a stopped process has left a transaction open, the next
// publisher of the range ends it.
//
// Nothing is created in a database unless Create is set. Otherwise the error of a missing table has
// the SQL that creates it.
package postgres
