// Package settle lets a relational operator process the open windows of a stream with bounded
// state.
//
// An aggregation, a top-N or a window function over changing rows keeps its state forever, and its
// results have no event time. If a key column is the event time of all rows of a group, the
// watermark closes that group. [Kind] wraps the operator, and adds the following behavior; see
// plan.Node.ClosesAt:
//
//   - A row of a closed group is late.
//   - The results have the event time of their group.
//   - The changes of a group are emitted before the watermark that closes it.
//   - The operator forgets the closed groups, through the shortest possible TTL.
//
// The result is thus a changelog that settles, which the next such operator can read in turn.
//
// # Invariants
//
//   - The input is append-only or settles, so a retraction is late only if its insert was late too.
//   - An end of input closes all groups for good, as it does for windows.
package settle
