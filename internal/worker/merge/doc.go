// Package merge shrinks an output that spans many checkpoints.
//
// Filter keeps only the last change of each key, like log compaction in Kafka. It takes two passes
// over the rows, so that it holds only their keys in memory. Net does the same for a log of
// changes, in which an insert and a delete of equal rows cancel out. SmallSections and Compact
// rewrite adjacent small sections as one, which bounds the size of the manifest.
//
// # Invariants
//
//   - The remaining rows keep their order, and leave a destination in the same state as all rows
//     would.
//   - The result depends only on the rows and the key, so every attempt publishes the same rows.
//
// The package does no I/O. Package checkpoint decides which checkpoints share an output.
//
// # Rationale
//
// Each checkpoint adds a section to an open output, so without compaction a destination that is
// down for a day would fill the manifest.
package merge
