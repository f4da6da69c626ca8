// Package cluster measures a job that runs in several processes over a real bucket: its throughput
// and latency, its requests and their cost, and its pauses when processes die, join or leave, or
// when the number of partitions changes.
//
// The processes run the program that calls this package. Job is the job that they run; Run starts
// and kills them.
//
//	Run ── starts ──> coordinators, workers (sabot-bench job ...)
//	 │                      │ /metrics: requests     │ samples: rows given to the sinks, with times
//	 └── watches CURRENT <──┴────────────────────────┘
//
// The progress of the job is read from its committed manifest alone, several times in each checkpoint
// interval. Progress is measured for shares of the job: a split, or a place in the hash space of a
// keyed stage. A pause is the longest time in which some share makes no committed progress. It is
// therefore never shorter than a checkpoint interval, and is printed beside the same figure of an
// undisturbed job.
//
// All processes share one machine with everything else that runs there. Compare figures only within
// one run, not between machines.
package cluster
