package lane

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

func TestTimeStandsStillUntilTheBarrier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		snapshots, triggered := newSnapshotter(false, clock.Real(), nil), time.Now()
		stopping := &node{op: struct {
			operator.Operator
			operator.SnapshotTicker
		}{}}
		snapshots.trigger(2, false)
		time.Sleep(time.Hour)
		if now, stopped := stopping.now(snapshots, 1); !stopped || !now.Equal(triggered) {
			t.Errorf("before the barrier, the time is %s, want %s", now, triggered)
		}
		if now, stopped := stopping.now(snapshots, 2); stopped || !now.Equal(time.Now()) {
			t.Errorf("after the barrier, the time is %s, want %s", now, time.Now())
		}
		if now, stopped := new(node).now(snapshots, 1); stopped || !now.Equal(time.Now()) {
			t.Errorf("another operator has the time %s, want %s", now, time.Now())
		}
	})
}
