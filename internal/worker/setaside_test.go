package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"golang.org/x/sync/semaphore"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/rows/schemacodec"
	"github.com/sabot-stream/sabot/internal/worker/lane"
)

// scriptedTable is the sink of a mirrored table.
type scriptedTable struct {
	publish func(context.Context) error // nil: it succeeds
	isDown  bool                        // Inspect fails
}

func (scriptedTable) Capabilities() connectors.SinkCapabilities {
	return connectors.SinkCapabilities{Ordered: true}
}

func (s scriptedTable) Publish(ctx context.Context, _ connectors.Output) error {
	if s.publish == nil {
		return nil
	}
	return s.publish(ctx)
}

func (s scriptedTable) Inspect(context.Context, connectors.InspectRequest) (connectors.Inspection, error) {
	if s.isDown {
		return connectors.Inspection{}, errLocked
	}
	return connectors.Inspection{}, nil
}

var errLocked = base.WithKind(base.Retry, errors.New("lock timeout"))

func after(d time.Duration, err error) func(context.Context) error {
	return func(ctx context.Context) error { return errors.Join(clock.Real().Sleep(ctx, d), err) }
}

// publishTables gives each table an output, and returns the error that ends the term within some time, if any.
func publishTables(t *testing.T, tables map[string]scriptedTable, congested []string, within time.Duration) error {
	ctx, cancel := context.WithCancel(t.Context())
	failure := make(chan error, 1)
	p := &publisher{sinks: map[string]connectors.Sink{}, mirrors: map[string]string{}, mirrorMemory: maxMirrorMemory,
		clock: clock.Real(), log: slog.New(slog.DiscardHandler), storage: &storage{retries: &retryTracker{}},
		queues: map[string]*semaphore.Weighted{}, begun: map[string]bool{}, known: map[outputKey]bool{},
		refused: map[string]refusals{}, health: map[string]*sinkHealth{}, notify: func() {},
		sections: sectionReader{cache: newSectionCache(0)}, fail: func(err error) { failure <- err }}
	manifest := &pb.Manifest{Congested: congested}
	schema := schemacodec.Encode(arrow.NewSchema([]arrow.Field{{Name: "id", Type: arrow.PrimitiveTypes.Int64}}, nil))
	for name, table := range tables {
		p.sinks[name], p.mirrors[name] = table, "shop"
		manifest.Outputs = append(manifest.Outputs,
			&pb.Output{Sink: name, Range: checkpoint.JobRange, Number: 1, Closed: true, Schema: schema})
	}
	p.ordered = orderedOf(p.sinks)
	defer p.wg.Wait()
	defer cancel()
	p.start(ctx, manifest)
	select {
	case err := <-failure:
		return err
	case <-time.After(within):
		return nil
	}
}

func TestOnlyAStuckTableIsSetAside(t *testing.T) {
	locked, hangs := after(2*time.Second, errLocked), after(24*time.Hour, nil)
	for name, c := range map[string]struct {
		publish           func(context.Context) error
		hasRoom, isOutage bool
		within            time.Duration
		want              string
	}{
		"locked":               {publish: locked, within: 30 * time.Second, want: "lock timeout"},
		"hanging":              {publish: hangs, within: hangPatience + 5*time.Second, want: "has not ended"},
		"slow":                 {publish: after(time.Minute, nil), within: time.Hour},
		"with a small backlog": {publish: locked, hasRoom: true, within: time.Hour},
		"in an outage of all":  {publish: locked, isOutage: true, within: time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			congested := []string{"a"}
			if c.hasRoom {
				congested = nil
			}
			tables := map[string]scriptedTable{"a": {publish: c.publish}, "b": {isDown: c.isOutage}}
			err := publishTables(t, tables, congested, c.within)
			got := lane.RejectionsOf(err)
			isRejected := len(got) == 1 && got[0].Operator == "a" && strings.Contains(got[0].Error, c.want)
			if isRejected != (c.want != "") || isRejected != (err != nil) {
				t.Errorf("%s: the term ends with %v, and the rejections %v", name, err, got)
			}
		})
	}
}

func TestRejectedTablesEndOneTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tables := map[string]scriptedTable{"good": {}}
		for i := range 30 {
			tables[fmt.Sprint("t", i)] = scriptedTable{publish: after(time.Duration(i)*time.Second/2, errFenceDenied)}
		}
		if got := lane.RejectionsOf(publishTables(t, tables, nil, 17*time.Second)); len(got) != 30 {
			t.Errorf("the term ends with %d rejections, want 30", len(got))
		}
	})
}

func TestLockedTablesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var waiting, excess atomic.Int32
		tables, began := map[string]scriptedTable{}, time.Now()
		for i := range 10 {
			tables[fmt.Sprint("t", i)] = scriptedTable{publish: func(ctx context.Context) error {
				defer waiting.Add(-1)
				if waiting.Add(1) > maxStragglers && time.Since(began) > 0 {
					excess.Add(1)
				}
				return after(2*time.Second, errLocked)(ctx)
			}}
		}
		if err := publishTables(t, tables, nil, time.Minute); err != nil || excess.Load() > 0 {
			t.Errorf("%d retries have exceeded the limit, and the error is %v", excess.Load(), err)
		}
	})
}
