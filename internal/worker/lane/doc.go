// Package lane runs the operators of a job on the splits and partitions of one group. It divides the
// streams into snapshots by barriers, and hands over the data of each snapshot.
//
//	Set             all lanes of a group; they start from one root and fail together
//	sourceLane      a goroutine of stage 0: reads its split with the lowest watermark
//	keyedLane       a goroutine of a keyed stage: takes rows, watermarks and barriers from its inbox
//	node            one operator in a lane, and the targets behind it
//	localShuffle    sends rows to the next stage in memory, if the job has a single group
//	remoteShuffle   keeps rows for the next stage until a cut writes them to the bucket
//	exchangeReader  reads the exchanges of all groups from the bucket
//	cutter          requests barriers from the lanes and collects their parts of a cut
//	Cut             the data of all lanes at one barrier
//
// # A snapshot
//
// Set.Ask requests a snapshot. Source lanes send the barrier between two reads, and keyed lanes pass it on
// once it has arrived from every producer. At its barrier a lane freezes: it copies out its changed
// state, output rows and positions, and continues at once. When the last lane has frozen, the Snapshot is
// complete. Snapshot.Encode and Encoded.AddTo, which run beside the lanes, turn it into the bytes of a pack
// and the content of a report.
//
// Rows for other groups are blocks by key hash, one after the other. Each block is an Arrow IPC stream
// with the columns of the rows, sabot.hash and, if the rows have an event time, sabot.time.
//
// # Invariants
//
//   - A lane's state at its barrier contains exactly the rows that its producers sent before theirs.
//     A Snapshot has the parts of all lanes.
//   - At most one snapshot is open.
//   - After a failure, all lanes of the group restart from the committed manifest. If a single lane
//     restarted, the others would keep the rows that it had sent, and receive them again.
//
// The package writes only through Options.Upload, and does not know the coordinator; see
// package worker.
package lane
