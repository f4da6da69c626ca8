package worker

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/clock"
)

// lateFolder is a folder in which a file of the run "old" appears before the 20th listing.
type lateFolder struct {
	connectors.OwnedSink
	listings int
	removed  chan []string
}

func (f *lateFolder) Published(_ context.Context, owners []connectors.Owner) ([]connectors.Published, error) {
	if f.listings++; f.listings != 20 || len(owners) != 1 || owners[0].Run != "old" {
		return nil, nil
	}
	return []connectors.Published{{Names: []string{"late.csv"}}}, nil
}

func (f *lateFolder) Remove(_ context.Context, names []string) error {
	f.removed <- names
	return nil
}

func TestStrayFileIsRemovedAndReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		folder := &lateFolder{removed: make(chan []string)}
		p := &publisher{
			sinks: map[string]connectors.Sink{"out": folder},
			clock: clock.Real(),
			log:   slog.New(slog.NewTextHandler(&log, nil)),
			begun: map[string]bool{},
		}
		ctx, cancel := context.WithCancel(t.Context())
		p.start(ctx, &pb.Manifest{Groups: []*pb.Group{{}}, Job: "job", Run: "new", OldRuns: []string{"old"}, Swept: true})
		names := <-folder.removed
		cancel()
		p.wg.Wait()
		if len(names) != 1 || !strings.Contains(log.String(), "late.csv") {
			t.Errorf("removed %q and logged %q, want late.csv in both", names, log.String())
		}
	})
}
