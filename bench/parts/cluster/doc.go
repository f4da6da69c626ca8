// Package cluster benchmarks a multi-process job on a real bucket: throughput, latency, request
// cost, and downtime during failures and rescaling.
//
//	Run ── starts ──> coordinators, workers (sabot-bench job ...)
//	 │                      │ /metrics: requests     │ samples: timestamped sink output
//	 └── polls CURRENT <────┴────────────────────────┘
//
// Progress is observed from outside, by polling the committed manifest. A probe tracks one split or
// one hash value of a keyed stage, and a pause is the longest time that any probe does not advance.
// A pause is never shorter than the checkpoint interval, so the undisturbed job is reported too.
//
// All processes share one machine, so compare figures only within a run. The parts in ratios.go
// and scaling.go print such ratios, from a bucket with S3's latency and from CPU clocks.
package cluster
