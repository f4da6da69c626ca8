// Package viewlog encodes the changes of a materialized view. The manifest lists them as
// pb.LogPiece, and package checkpoint maintains that list.
//
// # Layout
//
// A piece is a sequence of frames, so pieces are merged without decoding their rows. Integers are
// varints.
//
//	frame   checkpoint, time of its commit, size of the block, stored size, block
//	block   changes; compressed with LZ4 unless both sizes are equal
//	change  copies (negative: deleted), size of the rest, size of the key, key, row
//
// A worker cannot know which checkpoint will complete a source transaction, nor when. It writes
// zeros for both, which stand for the values of the piece. A merge fills them in.
//
// The key of a change is the one under which the view's segments store the row. A follower that has
// copied a part of the view compares it with the last key that it has copied. The row has one
// element for each column, as in types.AppendElement.
//
// # Invariants
//
// In the order of the log, a change never deletes more copies of a row than the view contains. A
// checkpoint may insert a row and delete it again, if a lane has spilled in between, or a source
// transaction has spanned several checkpoints. Otherwise each row has one change, with its net
// effect.
package viewlog
