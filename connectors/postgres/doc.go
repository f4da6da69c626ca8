// Package postgres captures PostgreSQL tables, and writes rows to tables exactly once.
//
//	job.Source("customers", &postgres.Source{URL: url, Table: "customers"})
//	totals.Sink("totals", &postgres.Sink{URL: url, Table: "totals", Key: []string{"shop"}})
//
// Nothing is created in a database unless Create is set. Without it, errors include the SQL to run.
//
// The owners of the database and its tables are not trusted. Every connection pins its settings
// (settings.go, sinkconn.go), and no table is used if that would run their code (foreigncode.go,
// rivals.go).
//
// # Source
//
// A Source is log-based change data capture with the pgoutput plugin; see "Logical Streaming
// Replication Protocol" in the PostgreSQL manual. One feed reads all tables of a replication slot.
// Its invariant is that the delivered rows equal the tables as of one LSN, restricted to the keys
// that the snapshot has reached. Each session takes these steps:
//
//	check that the slot still has the log after the position          slot.go
//	check that this log continues the position's history              history.go
//	if rows are left to copy: take a snapshot, replay the log up to
//	its LSN for the rows copied before, and copy the rest             snapshot.go, copy.go,
//	                                                                  copier.go
//	stream the log, and deliver chunks that end between transactions  stream.go, changes.go
//	compare the catalog with the position, because the log has no DDL verify.go
//	copy a table again if a migration may have changed its rows       migration.go
//
// If a copy delays tables that are already complete, it ends its session every few seconds, and at a
// probe, to let those tables advance. The log also continues while a snapshot waits for open
// transactions, while a locked table is postponed, and while the engine retracts the rows that a
// copy replaces; see postpone.go. Between turns, the stream is paused if possible, because the
// server would decode its retained log again for a new one; see logconn.go.
//
// Any other copy renews its snapshot in the background; see renewal.go. A table without a key needs a
// single snapshot, so its changes wait while the log advances; see spool.go.
//
// Every query of a table gives way to DDL; see tableread.go. That includes one-off queries
// (current.go) and verifications (checksums.go, viewquery.go). Connections come from pool.go.
//
// The slot follows the committed position, without ever making the job a synchronous standby; see
// confirm.go.
//
// No connection holds a value that is large and unread, or too large for the memory limit; see
// sieve.go.
//
// The server computes the generated columns that the log lacks, or reads them from the table; see
// generated.go.
//
// Each table's position records the LSN, evidence of the log's history, the last copied key and the
// table's definition. For partitioned tables and tables without a key, the feed may also store rows
// through package ledger.
//
// # Database
//
// The tables of a Database are Sources in the same feed. They ask for a new plan when their
// listing changes:
//
//	list the tables, and say why one cannot be read                   mirror.go
//	list the views, functions and types as text                       definitions.go
//	prove that neither listing has changed                            catalogversion.go
//	add tables to the publication, and remove them                    members.go
//	remove a table in the very migration that drops its key           guard.go
//	number the rows of a table without a key                          tracking.go
//	repair the rows of a partition that is dropped or attached        bounds.go
//	replace some rows, instead of copying the table again             repair.go
//
// # Sink
//
// A Sink is an idempotent consumer. It writes an output's rows and its sequence number in one
// transaction:
//
//	compare the table and its last output with the engine's record    identity.go
//	lock the range, and advance its number in sabot_outputs           fence.go
//	COPY the rows into the table, or into a staging table             publish.go
//	with a key: update the run's tally of the table's keys            tally.go
//	with a key: merge the staging table into the table                merge.go
//
// If the outcome of a commit is unknown, the engine retries the output. The retry either finds its
// number and does nothing, or the first attempt had no effect. If a frozen process holds a lock,
// the next publisher terminates its connection.
//
// The sink of a mirrored table also creates and alters the table in that transaction; see
// mirrortable.go.
package postgres
