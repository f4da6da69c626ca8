// Package rowhash defines the checksums by which Sabot compares a mirrored table with its
// destination.
//
// A [Source] hashes rows on its server, and returns only their number and the sum of their hashes.
// A [Destination] returns its rows, and the verifier hashes them with [Reader.AppendRow], which
// produces the bytes that the server hashes. A sum does not depend on the order of the rows, and
// counts duplicates.
//
// # Selecting rows
//
// Both sides must agree on the rows that a sum covers. If the key begins with an integer, they can
// both test a [Range] of that column. Only the server can order any other key, because of its
// collation. So a [Selection] can also specify prefixes of a second hash, the locator, which covers
// only the key.
//
// # Invariants
//
//   - Different rows must have different bytes, on the server and in Reader.AppendRow.
//   - Equal rows should have equal bytes on both sides. If they do not, as for JSON that a
//     destination has reformatted, the verifier fetches the rows and compares their [Cell.Text].
//     That is slower, but correct.
package rowhash
