// Package kafka measures Kafka read throughput and topic-to-topic latency, with a bare franz-go
// client as the baseline.
//
// The broker runs in another process. Throughput is in rows per second of this process's CPU time,
// including socket I/O, checksums and garbage collection, so it is the rate of one dedicated core.
// Latency is wall-clock time.
package kafka
