// Package checkpoint defines the committed state of a job and the rules by which it changes.
//
// A job has a single commit point, the object CURRENT. Its body, the manifest, names the input
// positions, keyed state, watermarks and outputs of the job as of one epoch. A commit replaces it by
// compare-and-swap, so all of them advance together or not at all. Every other object is immutable,
// and no key is ever used twice:
//
//	<job>/CURRENT                                  the root
//	<job>/packs/<term>-<n>-<random>                segments of state and sections of rows, written
//	                                               for cut n under a term
//	<job>/copies/<term>-<epoch>-<pin>              copies of earlier roots, one for each pin
//	<job>/dead/<run>/<cut>-<index>.jsonl           dead letters, written after their cut is committed
//	<job>/LEASE, <job>/STANDBY                     leader election, on buckets without locks
//
// # Layout of CURRENT
//
// Integers are little-endian. The header is the same in every format, so that an old reader can
// tell a manifest of a newer format from a damaged one.
//
//	offset  size
//	0       8     magic "SabotRt\n"
//	8       4     format
//	12      8     length of the body
//	20      4     CRC32C of bytes 0-19 and the body
//	24            body: pb.Root, marshalled deterministically
//
// # Invariants
//
// Apply and the functions that prepare a manifest (FreshManifest, TakeOver, Changed, Restored) preserve these
// invariants:
//
//   - The term, the epoch, the floor and the generation of each group never decrease, not even when
//     a job is started afresh.
//   - A report is folded as a whole or not at all, and only onto the snapshot that it was built on.
//   - When an object first enters a manifest, the snapshot in its name is not below the floor. An object that
//     no manifest names can therefore be deleted once its term is over or its snapshot is below the floor:
//     no later manifest can name it.
//   - The partitions of a keyed stage cover the hash space without gaps. An entry stands for one
//     partition, or for several neighbours with common state and positions, so the size of a manifest
//     depends on the number of lanes and not on the number of partitions (see Listed).
//   - The clip of a reference lies within its partition. Only a compaction may widen a clip: its
//     outputs together cover the range of its inputs.
//   - A pin lists the objects of the manifest that it keeps. It is committed before the copy of that manifest
//     is written, and removed before the copy is deleted.
//
// # Example
//
// A coordinator commits a report like this:
//
//	root, version, err := store.Read(ctx)
//	...
//	next := proto.Clone(root).(*pb.Root)
//	if outcome := checkpoint.Apply(next, report); outcome.Reason != checkpoint.Folded {
//		return refuse(outcome)
//	}
//	next.Nonce = "" // Commit draws a new one
//	version, err = store.Commit(ctx, next, version)
//	...
//	unused := checkpoint.Garbage(root, next)
//
// # Reading a manifest
//
// Splits, Partitions and References iterate over a manifest; SplitsOf and PartitionsOf are limited to
// one group. Watermark, SourceWatermark, StageWatermark and InputWatermark are the only places that
// combine watermarks.
//
// # Scope
//
// The rules are pure functions, which the simulation in internal/sim runs as they are. Store, Sweep,
// Fsck, Inspect and ListJobs do the I/O. The package does not know the format of segments and does
// not talk to workers. When to cut, compact or retain a manifest is decided in internal/coord.
package checkpoint
