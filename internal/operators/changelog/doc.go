// Package changelog converts between the three encodings of a changing relation: retraction, upsert
// and append-only streams. The terms come from Flink's dynamic tables.
//
//	operator      converts                           state
//	normalize     upserts to retractions             key -> event time, version, count, row
//	upsertBuffer  retractions to upserts             none; buffers until the barrier
//	changes       retractions to an append-only log  none
//	final         retractions to the final rows      key, row -> count
//	view          retractions to a table for readers key, row -> count
//	resultWriter  passes upserts on to a sink        key -> row
//	materializer  the same, if keys may collide      key -> row, duplicates
//
// The first two correspond to Flink's ChangelogNormalize and SinkUpsertMaterializer. The package
// also implements backfills, which replay stored rows for a new result; see BackfillKind.
//
// # Invariants
//
// A retraction repeats an inserted row exactly, including its event time. Between barriers,
// shuffles may reorder a key's insert and the retraction of its previous row. Only the sum of all
// changes up to a barrier is a consistent relation, so upserts and final rows are emitted only at
// barriers.
package changelog
