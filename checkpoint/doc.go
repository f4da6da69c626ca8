// Package checkpoint defines the committed state of a job and the rules by which it changes.
//
// A job has one commit point, the object CURRENT. It holds the manifest: input positions, state
// segments, watermarks and pending outputs. A commit replaces it by compare-and-swap, so they all
// advance atomically, as the tables of Apache Iceberg do. Other objects are immutable:
//
//	<job>/CURRENT                              the manifest
//	<job>/BACKUP                               a recent copy of it; see NeedsBackup
//	<job>/REQUESTS                             the requests of the owner; see internal/control/request
//	<job>/VERIFIED                             the verifications of mirrored tables; see internal/control/verify
//	<job>/DEPLOYED                             a marker that keeps Terraform from orphaning the job
//	<job>/ATTEMPTS                             the processes that have tried a client's request
//	_requests/<job>                            the pending requests of clients; see internal/control/request
//	<job>/plans/<term>-<n>-<random>            its definition, twice
//	<job>/packs/<term>-<n>-<random>            state segments and rows written for checkpoint n
//	<job>/packs/<random>-<term>-<gen>.shuffle  rows on their way to other workers; never committed
//	<job>/copies/<term>-<epoch>-<pin>          pinned manifests
//	<job>/dead/<run>/<snapshot>-<index>.jsonl  dead letters, written after their commit
//	<job>/repairs/<run>/<snapshot>-<index>.jsonl  dead letters whose rows have since been retracted
//
// # Committing a checkpoint
//
// Each worker uploads the packs of its snapshot and describes them in a pb.Report. When all have
// reported, the coordinator (internal/coord) does the following. Functions that change "the next
// manifest" modify such a draft in place. It shares its unchanged parts with the committed
// manifest.
//
//	next := checkpoint.Draft(committed)
//	if outcome := checkpoint.Apply(next, reports...); outcome.Reason != checkpoint.Applied {
//		return refuse(outcome)
//	}
//	version, err = store.Commit(ctx, next, version)
//	...
//	unused := checkpoint.Garbage(committed, next)
//
// # The definition
//
// The plan, the tables and the schemas of the sources are large, and change only with the job. They
// are the manifest's definition (pb.Definition), which CURRENT and BACKUP only name. Store hides
// that: Read fills these fields in, and Commit writes a new definition whenever they differ from
// the one that the manifest names. A Cache saves readers the second request.
//
// # Inline objects
//
// A small snapshot uploads no pack. Its segments and sections are inline objects: their bytes are
// in the report, and then in Manifest.Objects. Any reader of the manifest, or of a copy, can read
// them without a request; see GetRange. They leave the manifest through a compaction, or
// MoveInline.
//
// # Invariants
//
//   - The term fences off old coordinators, as in Raft, and the generation fences off old workers.
//     The epoch is the number of the last checkpoint, and the floor is the lowest number that may
//     still be applied. None of them decreases, not even when the job starts over.
//   - The reports of all groups are applied together or not at all. No row is in flight between
//     stages at a checkpoint.
//   - A new object has the current term and a number at or above the floor. An unreferenced object
//     with an older term or a lower number is therefore safe to delete.
//   - An inline object is never in the bucket under its key, so no pin holds it and nothing deletes
//     it.
//   - The partition entries of a stage cover the hash space without gaps (see TargetEntries).
//   - A reference's hash bounds lie within its partition, and never widen to expose other rows of
//     its segment.
//   - The rows of a closed output never change. A sink that is behind gets several checkpoints at
//     once because their output stays open; see Waits.
//   - An output is in BACKUP before it is published, so an outdated CURRENT cannot reuse its
//     number.
//   - A definition is written before the commit that names it. Once a manifest has dropped it, no
//     later one names it again.
//   - The log of a view contains every change after its first checkpoint, and shows none before its
//     source transaction is complete. Rows that change other than by a checkpoint get a new log.
//   - Once a view can be read, no checkpoint or edit takes its rows away; see pb.HeldRows. All views
//     that serve show the same checkpoint.
//   - A pin is committed before its copy is written, and removed before the copy is deleted.
//
// # Damage
//
// Store.Find refuses to mistake a job that has lost CURRENT for a new one. Store.ReadHead then
// builds a stand-in from the copies, on top of which Restored, Emptied or FreshManifest continue.
// Verifier checks the checksums of a manifest, and Inventory only that its objects exist.
//
// If both objects of a definition are damaged, Read looks for the same definition in the copies for
// pins. If there is none, it returns a LostPlanError, and the job's program may Supply it.
//
// # Layout of CURRENT
//
// Integers are little-endian. All formats share the header, so that a reader can distinguish
// another format from corruption. It refuses a newer format, and one that is obsolete. Only
// starting over replaces an obsolete manifest; see Store.ReadHeadToReplace.
//
//	offset  size
//	0       8     magic "SabotRt" and a newline
//	8       4     format
//	12      8     length of the body
//	20      4     CRC32C of bytes 0-19 and the body
//	24            body: pb.Manifest, marshaled deterministically
//
// If the message is large, the body is the byte 1 and that message in Zstandard frames. Otherwise,
// if the manifest has inline objects, it is the byte 0 and the message as an S2 block. An Encoder
// builds the message from chunks, so its fields are not in the order of their numbers.
//
// # Scope
//
// The rules do no I/O, so test/engine/sim can run them unchanged. Store, Verifier, Fsck, Inspect
// and ListJobs access the bucket. The package does not parse segments or decide when to checkpoint.
package checkpoint
