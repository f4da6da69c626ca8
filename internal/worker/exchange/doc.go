// Package exchange implements the hash-partitioned shuffle between stages. As in Volcano (Graefe,
// "Encapsulation of Parallelism in the Volcano Query Processing System", 1990), the exchange hides
// routing and transport from the operators.
//
// Each lane of a keyed stage has an Inbox, with one queue for each upstream lane of its own group
// and one for each other group. Each upstream lane has a Sender.
//
//	own keys    Sender ───────────────────────────────────────────────────────> Inbox
//	other keys  Sender ─> block ─> outbox ─> shuffle object in the bucket ─> reader ─> Inbox
//	                                  └────> pb.Notice, via the coordinator ───┘
//
// A Sender holds rows until each receiving lane gets a useful batch, and pre-aggregates them if the
// stage allows. All senders draw on one pool of memory. The size of a batch or an object thus follows
// the traffic, and not the number of lanes, workers or stages.
//
// The senders of a stage share a shuffle object, which has one block for each reading group. It is
// sent when it is full, when it is the fullest one in a full pool, and at a barrier.
// Small objects travel inside their notice. Readers do not wait for a commit, and no
// manifest names a shuffle object: after any failure, all groups restart and the sources are
// replayed.
//
// Rows that lead to an immediate sink are also sent every few milliseconds, inside notices; see
// eager.go.
//
// Within a single group, a watermark waits only for held rows. Between groups, watermarks travel only
// with barriers. The senders then summarize the same set of splits at a consistent cut, and only then is
// it safe to ignore an idle or empty sender.
//
// Flow control is credit-based: a stage waits while maxUnread of its objects have not
// been consumed.
//
// # Invariants
//
//   - Rows of one key from one sender arrive in order.
//   - A watermark never overtakes rows. An input's watermark is the minimum over its producers.
//   - Within a single group, a row never overtakes a watermark that is later than the row.
//   - Barriers are aligned (Carbone et al., "Lightweight Asynchronous Snapshots for Distributed
//     Dataflows", 2015). At a barrier, a lane has seen exactly the rows sent before that barrier.
//   - A barrier needs no credit, and rows behind a barrier hold no resource that rows before it
//     need. Otherwise alignment could deadlock.
//   - Memory is bounded. A full queue blocks its producer, and no row is dropped.
//
// block.go describes the format of blocks.
package exchange
