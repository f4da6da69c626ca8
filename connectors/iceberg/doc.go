// Package iceberg reads and writes Apache Iceberg tables. docs/connectors/iceberg.md describes its
// use.
//
//	table := iceberg.Table{URL: "s3://lake/totals"}
//	totals.Sink("totals", &iceberg.Sink{Table: table, Key: []string{"shop"}})
//	input := iceberg.Table{URL: "s3://lake/orders"}
//	orders := job.Source("orders", iceberg.Source{Table: input, Watch: time.Minute})
//
// # Exactly once
//
// The engine puts the rows of all lanes into one output, and the sink commits each output as one
// snapshot. The same commit records the output's number in the table property sabot.state, on the
// condition that the table is still at the snapshot in which the sink has read that property. Every
// change of the property adds a snapshot, because REST catalogs have no condition on properties.
//
// # Upserts
//
// A sink with a key writes position deletes, which more engines can read than equality deletes. It
// finds the positions by reading the key columns of the snapshot that it commits to. The job never
// stores positions, because a compaction moves rows. Each commit also records how many rows others
// have added, so that an edit of the job does not truncate them unasked; see audit.go.
//
// # Mirrors
//
// The sink of a mirrored table evolves the table's schema to fit an output, stages the rows, and
// commits the schema and the rows atomically; see publish.go and mirrorschema.go. It may also keep
// deleted rows; see softdelete.go.
//
// # Reading
//
// A source of appends lists the files between two snapshots as splits. A source that follows
// changes has one split, and turns the difference between the files of two snapshots into deletes
// and inserts. Both plan from the manifests, and read with package scan, as the sink does.
//
// Package glue adds the catalog of AWS Glue.
package iceberg
