package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/sabot-stream/sabot/internal/storage/fetch"
)

// RegisterFetch adds the metrics of a fetcher. It calls stats at each scrape.
func (p *Process) RegisterFetch(stats func() fetch.Stats) {
	p.registry.MustRegister(collector{p, func(g scrape) { g.fetch(stats()) }})
}

func (g scrape) fetch(s fetch.Stats) {
	emit := func(kind prometheus.ValueType, name, help string, v int64) {
		g.emit(kind, "fetch_"+name, help, float64(v))
	}
	emit(counter, "gets_total", "Requests to the bucket for state.", s.Gets)
	emit(counter, "failed_total", "Failed requests to the bucket for state.", s.Failed)
	emit(counter, "fetched_bytes_total", "Bytes of state read from the bucket.", s.BytesFetched)
	emit(counter, "asked_bytes_total", "Bytes of state that workers asked for, from the bucket or the disk cache.",
		s.BytesAsked)
	emit(counter, "hits_total", "Pages found in the disk cache.", s.Hits)
	emit(counter, "misses_total", "Pages not found in the disk cache.", s.Misses)
	emit(counter, "corrupt_total",
		"Pages in the disk cache that were unreadable or had a wrong checksum; also counted as misses.", s.Corrupt)
	emit(counter, "shared_total", "Reads that joined a request already in flight.", s.Shared)
	emit(counter, "whole_total", "Objects copied to the disk cache as a whole.", s.Whole)
	emit(counter, "waits_total", "Requests that waited because too many were in flight.", s.Waits)
	emit(counter, "throttled_total", "Requests that waited because of the limit per second.", s.Throttled)
	emit(counter, "dropped_bytes_total", "Bytes not written to the disk cache because the disk was too slow.",
		s.Dropped)
	emit(counter, "put_total", "Pages written to the disk cache.", s.Put)
	emit(counter, "evicted_total", "Pages evicted from the disk cache.", s.Evicted)
	emit(counter, "write_failed_total", "Pages that could not be written to the disk cache.", s.WriteFailed)
	emit(gauge, "in_flight", "Requests for state in flight.", s.InFlight)
	emit(gauge, "pages", "Pages in the disk cache.", s.Pages)
}
