package published

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan/mirror"
)

// silentDatabase counts its connections, and never answers.
type silentDatabase struct {
	connectors.Database
	connectors.CaptureSource
	connections atomic.Int32
}

func (d *silentDatabase) Mirrored(connectors.MirroredTable) connectors.CaptureSource { return d }
func (d *silentDatabase) Current() connectors.Current                                { return connectors.Current{Source: d} }

func (d *silentDatabase) Describe(ctx context.Context, _ connectors.DescribeRequest) (
	*arrow.Schema, []connectors.Split, error) {
	d.connections.Add(1)
	<-ctx.Done()
	return nil, nil, ctx.Err()
}

func TestDirectReadsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, reads, began := &silentDatabase{}, NewDirectReads(), time.Now()
		table := DirectTable{Mirror: &mirror.Mirror{From: db}}
		ended := make(chan error)
		for range maxDirectReads + 1 {
			go func() { ended <- reads.Read(t.Context(), connectors.Env{}, table, nil, nil) }()
		}
		synctest.Wait()
		if n := db.connections.Load(); n != maxDirectReads {
			t.Errorf("the database has %d connections, want %d", n, maxDirectReads)
		}
		for range maxDirectReads + 1 {
			if err := <-ended; !errors.Is(err, ErrTooSlow) {
				t.Errorf("a read has ended with %v", err)
			}
		}
		if took := time.Since(began); took != 2*MaxDirectTime {
			t.Errorf("two turns have taken %v", took)
		}
	})
}
