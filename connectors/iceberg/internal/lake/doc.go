// Package lake loads an Iceberg table, and commits snapshots to it. Package iceberg-go supplies the
// formats of metadata and manifests, and the client of REST catalogs. This package adds object
// storage, a catalog in the table's folder, commits to a [Metastore], and the expiry of snapshots.
//
//	metadata/v7.metadata.json     a version of the table, if the folder is its catalog
//	metadata/version-hint.text    the latest version, for readers that do not list
//	metadata/sabot-*.avro         manifests and manifest lists
//	data/sabot-*.parquet          data and delete files
//
// # Invariants
//
//   - A commit succeeds only if the branch main is still at the snapshot that was loaded. It is
//     never retried here, because only the caller knows whether its change is still needed.
//   - Every file gets a new random name, so no attempt can replace a committed file.
//   - The files of a failed commit stay, because it may have taken effect. [Table.Expire] deletes
//     them days later.
//
// A Table is not safe for concurrent use, but its Storage is.
package lake
