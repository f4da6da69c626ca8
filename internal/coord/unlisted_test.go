package coord

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors/silence"
)

func TestASourceThatCannotBeListedHasAnOutageAndNoLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewDriver(Options{}, nil)
		r := newLiveRig(t)
		r.m.set.ListingOutages = d.listings.outages
		source := r.m.manifest.Sources[0]
		for _, s := range source.Splits {
			s.Ended = true
		}
		expect := func(cause string, lag int64) {
			t.Helper()
			status := r.m.Status(time.Now())
			stuck := status.Why().Stuck
			i := slices.IndexFunc(stuck, func(finding string) bool { return strings.HasPrefix(finding, "source ") })
			if (i >= 0) != (cause != "") || (i >= 0 && !strings.Contains(stuck[i], cause)) {
				t.Errorf("the findings are %q, want the outage %q", stuck, cause)
			}
			if got, ok := LagOf(status.Splits)[source.Name]; !ok || got.Rows != lag {
				t.Errorf("the lag is %v, want %d rows", got, lag)
			}
		}
		list := func(do func(context.Context) error) {
			x := Discovery{Sources: []string{source.Name}}
			x.List = func(ctx context.Context, _ *pb.Manifest, _ bool) ([]checkpoint.Listing, error) {
				return nil, do(ctx)
			}
			_, _ = d.listOnce(t.Context(), x, nil, false)
		}
		list(func(ctx context.Context) error {
			<-time.After(time.Minute)
			expect("", 0) // a long listing is no outage
			defer silence.Begin(ctx, "s3://logs").End()
			<-time.After(15 * time.Second)
			expect("s3://logs is not answering", -1)
			return errors.New("connection refused")
		})
		expect("connection refused", -1)
		list(func(context.Context) error { return nil })
		expect("", 0)
	})
}
