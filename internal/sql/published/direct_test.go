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
		users := []string{"ann", "ann", "ann", "ann", "bob", "cy"}
		for i, want := range []int32{1, 2, 3, 3, 4, 4} {
			go func() { ended <- reads.Read(t.Context(), connectors.Env{}, users[i], table, nil, nil) }()
			synctest.Wait()
			if n := db.connections.Load(); n != want {
				t.Errorf("the reads of %v have %d connections, want %d", users[:i+1], n, want)
			}
		}
		for range users {
			if err := <-ended; !errors.Is(err, ErrTooSlow) {
				t.Errorf("a read has ended with %v", err)
			}
		}
		if took := time.Since(began); took != 2*MaxDirectTime {
			t.Errorf("two turns have taken %v", took)
		}
	})
}
