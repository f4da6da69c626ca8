// Package jobview is a source that follows a materialized view of another job, through the bucket:
//
//	totals := job.Source("totals", jobview.Source{Job: "shop", View: "totals"})
//
// The source is a captured table without a key. The other job, the producer, is its change log, and
// each of its checkpoints is a source transaction. All sources with the same producer share one
// reader, so each commit of the follower reflects one whole checkpoint in all of them.
//
// The follower only reads, and the producer need not be running. While nothing changes, the
// follower makes one request per poll.
//
// If the view has a history, the source reads its rows once, and then only its changes. Otherwise
// it truncates its table and reads all rows again whenever the view has changed. It also reads all
// rows again if the history has expired, or if the producer is restored, starts over or redefines
// the view.
package jobview
