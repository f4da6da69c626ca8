package clusters

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/view"
)

// followViews follows the views of a viewJob, and compares them with the oracle whenever it has
// caught up. The returned function waits for a last comparison.
func followViews(t *testing.T, bucket objstore.Bucket, source runtest.Metering, poll time.Duration) (stop func()) {
	polling, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		v, err := view.Open(t.Context(), bucket, "meters")
		for errors.Is(err, objstore.ErrNotFound) && clock.Real().Sleep(polling, poll) == nil {
			v, err = view.Open(t.Context(), bucket, "meters")
		}
		if err == nil {
			defer v.Close()
		}
		for err == nil && checkpoint.HasUnfinishedResults(v.Manifest()) && clock.Real().Sleep(polling, poll) == nil {
			err = v.Refresh(t.Context())
		}
		if err == nil {
			err = followUntil(t.Context(), v, source, func() bool { return clock.Real().Sleep(polling, poll) != nil })
		}
		done <- err
	}()
	return func() {
		cancel()
		if err := <-done; err != nil && t.Context().Err() == nil {
			t.Error(err)
		}
	}
}

func followUntil(ctx context.Context, v *view.View, source runtest.Metering, isLastPoll func() bool) error {
	var followed []view.Followed
	var got []map[string]int
	for _, name := range []string{"counts", "sizes", "rows"} {
		m, err := v.Find(name)
		if err != nil {
			return err
		}
		followed = append(followed, view.Followed{Name: name, Columns: m.Schema.Fields()})
		got = append(got, map[string]int{})
	}
	f := view.NewFollower(v, followed, 100)
	defer f.Close()
	for last := false; ; {
		step, err := f.Next(ctx)
		if err != nil {
			return err
		}
		if step != nil {
			runtest.ApplyStep(got[step.View], step)
			continue
		}
		want := viewOracle(source, f.View().Manifest())
		for i, view := range followed {
			if !maps.Equal(got[i], want[view.Name]) {
				return fmt.Errorf("at checkpoint %d, the follower has wrong rows of %s", f.View().Epoch(), view.Name)
			}
		}
		if last {
			return nil
		}
		last = isLastPoll()
		newest, err := f.View().Newest(ctx)
		if err != nil {
			return err
		}
		f.MoveTo(newest)
	}
}
