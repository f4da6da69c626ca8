package coord

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/internal/base/secret"
)

// ListingOutage describes a source whose discoveries fail or get no answer. It may have any amount
// of input that the job does not know of.
type ListingOutage struct {
	Source, Error string
	Lasts         time.Duration
}

// listingHealth tracks the discoveries of a Driver. It is safe for concurrent use.
type listingHealth struct {
	mu       sync.Mutex
	bySource map[string]listingState
}

type listingState struct {
	waits        *silence.Monitor // of the discovery in progress; nil between two
	failingSince time.Time
	err          error // of the last discovery
}

// listOnce runs one discovery, and records its course.
func (d *Driver) listOnce(ctx context.Context, x Discovery, manifest *pb.Manifest,
	exhaustive bool) ([]checkpoint.Listing, error) {
	waits := new(silence.Monitor)
	d.listings.update(x.Sources, func(s *listingState) { s.waits = waits })
	began := d.opt.Clock.Now()
	listings, err := x.List(silence.WithMonitor(ctx, waits), manifest, exhaustive)
	d.listings.update(x.Sources, func(s *listingState) {
		if s.err == nil {
			s.failingSince = began
		}
		s.waits, s.err = nil, err
		if ctx.Err() != nil || errors.Is(err, connectors.ErrReplan) { // neither is the fault of the source
			s.err = nil
		}
	})
	return listings, err
}

func (h *listingHealth) update(sources []string, change func(*listingState)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.bySource == nil {
		h.bySource = map[string]listingState{}
	}
	for _, source := range sources {
		s := h.bySource[source]
		change(&s)
		h.bySource[source] = s
	}
}

// outages returns the current outages, in the order of their sources.
func (h *listingHealth) outages(now time.Time) (all []ListingOutage) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, source := range slices.Sorted(maps.Keys(h.bySource)) {
		s := h.bySource[source]
		since, err := s.failingSince, s.err
		if err == nil && s.waits != nil {
			since, err = s.waits.Longest()
		}
		if err != nil {
			all = append(all, ListingOutage{source, secret.Redact(err.Error()), max(0, now.Sub(since))})
		}
	}
	return all
}

// listingOutages returns the result of Settings.ListingOutages, if that is set.
func (m *Machine) listingOutages(now time.Time) []ListingOutage {
	if m.set.ListingOutages == nil {
		return nil
	}
	return m.set.ListingOutages(now)
}
