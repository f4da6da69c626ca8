package losses

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/internal/storage/deadletter"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// total is a row of the windows, and of the timers that imitate them.
type total struct {
	Shop      string
	WindowEnd time.Time
	N, Sum    int64
}

func (t total) String() string {
	return fmt.Sprint(t.Shop, " ", t.WindowEnd.UTC(), " ", t.N, " ", t.Sum)
}

// pair is a row of the join.
type pair struct {
	Ordered int64
	Paid    *int64
}

func (p pair) String() string {
	if p.Paid == nil {
		return fmt.Sprint(p.Ordered, " is unpaid")
	}
	return fmt.Sprint(p.Ordered, " is paid by ", *p.Paid)
}

// results has the published rows of a job, by sink and output.
type results struct {
	mu      sync.Mutex
	outputs map[string]map[string][]string
}

func sinkOf[T fmt.Stringer](r *results, name string) connectors.Sink {
	return callback.Committed(func(_ context.Context, id connectors.OutputID, rows []T) error {
		var texts []string
		for _, row := range rows {
			texts = append(texts, row.String())
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.outputs == nil {
			r.outputs = map[string]map[string][]string{"windows": {}, "timers": {}, "pairs": {}}
		}
		r.outputs[name][id.String()] = texts
		return nil
	})
}

func (r *results) rows(name string) []string {
	return slices.Sorted(slices.Values(slices.Concat(slices.Collect(maps.Values(r.outputs[name]))...)))
}

func endOfMinute(at time.Time) time.Time { return at.Truncate(time.Minute).Add(time.Minute) }

// job sets nothing but the delay of its watermarks, unless a control passes options.
func (r *results) job(tables [2]table, options []sabot.TimeOption) *sabot.Job {
	job := sabot.NewJob("meters")
	at := sabot.EventTime("at", append(options, sabot.MaxDelay(delay))...)
	orders, payments := job.Source("orders", tables[0].source(), at), job.Source("payments", tables[1].source(), at)
	orders.KeyBy("shop").Window(sabot.Tumbling(time.Minute)).
		Aggregate("windows", sabot.Count().As("n"), sabot.Sum("id").As("sum")).Sink("windows-out", sinkOf[total](r, "windows"))
	sabot.Process(orders.KeyBy("shop"), "timers", func(p *sabot.Proc[string, event, total]) {
		n, ids := sabot.NewValue[int64](p, "n"), sabot.NewValue[int64](p, "ids")
		add := func(to *sabot.Value[int64], x int64) int64 {
			sum, _ := to.Get()
			to.Put(sum + x)
			return sum + x
		}
		end := p.Timer("end", sabot.ByEventTime, func(at time.Time) error {
			p.Emit(total{p.Key(), endOfMinute(at), add(n, 0), add(ids, 0)})
			n.Clear()
			ids.Clear()
			return nil
		})
		p.OnRow(func(e event) error {
			add(n, 1)
			add(ids, e.ID)
			end.Set(endOfMinute(e.At).Add(-time.Millisecond))
			return nil
		})
	}, sabot.InTimeOrder()).Sink("timers-out", sinkOf[total](r, "timers"))
	orders.KeyBy("ref").LeftJoin("pairs", payments.KeyBy("ref"), sabot.Within(10*time.Minute),
		sabot.Columns(sabot.Col("orders.id").As("ordered"), sabot.Col("payments.id").As("paid"))).
		Sink("pairs-out", sinkOf[pair](r, "pairs"))
	return job
}

// judge adds a fault for each record that is in neither the results nor the dead letters, and for each row that is late
// although it has kept its delay.
func (h *history) judge() {
	manifest := h.cluster.Manifest()
	if manifest == nil {
		h.Fatalf("the job has never started: %q", h.faults)
	}
	late, bad := map[string]map[int64]bool{"windows": {}, "timers": {}, "pairs": {}}, map[string]int{}
	err := deadletter.Store{Bucket: h.cluster.Bucket, Manifest: manifest}.Each(h.Context(), func(e deadletter.Entry) bool {
		number, isRow := e.Columns["id"].(json.Number)
		if !isRow {
			bad[e.Operator]++
			return true
		}
		id, _ := number.Int64()
		late[e.Operator][id] = true
		if !h.mayBeLate[id] {
			h.fault("row %d has kept its delay, but for %q %s", id, e.Operator, e.Reason)
		}
		if e.Split != h.splits[id] || e.Row == nil {
			h.fault("row %d is in split %q, but its dead letter says %q", id, h.splits[id], e.Origin())
		}
		return true
	})
	if err != nil {
		h.Fatal(err)
	}
	for i, name := range []string{"orders", "payments"} {
		src, good := checkpoint.SourceOf(manifest, name), h.rowsOf(i, nil)
		read := src.PastRows
		for _, s := range src.Splits {
			read += s.Rows
		}
		if all := len(h.delivered[i]); read != int64(all) || bad[name] != all-len(good) {
			h.fault("%s has %d records, %d of them good, but the job has read %d and rejected %d", name, all, len(good), read, bad[name])
		}
	}
	want := map[string][]string{
		"windows": totalsOf(h.rowsOf(0, late["windows"]), h.closed),
		"timers":  totalsOf(h.rowsOf(0, late["timers"]), h.closed),
		"pairs":   pairsOf(h.rowsOf(0, late["pairs"]), h.rowsOf(1, late["pairs"]), h.closed),
	}
	for name, rows := range want {
		if diff := cmp.Diff(rows, h.results.rows(name)); diff != "" {
			h.fault("%s differs from the batch query (-want +got):\n%.600s", name, diff)
		}
	}
}

// rowsOf returns the good records of a table, except for some dead letters.
func (h *history) rowsOf(table int, dead map[int64]bool) []record {
	return slices.DeleteFunc(slices.Clone(h.delivered[table]), func(x record) bool { return x.isBad || dead[x.ID] })
}

func totalsOf(orders []record, before time.Time) (rows []string) {
	totals := map[total]total{}
	for _, x := range orders {
		key := (total{Shop: x.Shop, WindowEnd: endOfMinute(x.At)})
		if x.At.Before(before) {
			totals[key] = total{key.Shop, key.WindowEnd, totals[key].N + 1, totals[key].Sum + x.ID}
		}
	}
	for _, t := range totals {
		rows = append(rows, t.String())
	}
	return slices.Sorted(slices.Values(rows))
}

func pairsOf(orders, payments []record, before time.Time) (rows []string) {
	paidBy := map[int64]*int64{}
	for _, x := range payments {
		paidBy[x.Ref] = &x.ID
	}
	for _, x := range orders {
		if x.At.Before(before) {
			rows = append(rows, pair{x.ID, paidBy[x.ID]}.String())
		}
	}
	return slices.Sorted(slices.Values(rows))
}

// verdict plays a history, and returns its faults with its steps, or "".
func verdict(t *testing.T, seed uint64, options ...sabot.TimeOption) (text string) {
	runtest.InVirtualTime(t, func(t *testing.T) {
		h := newHistory(t, seed, options...)
		h.play()
		h.judge()
		if h.faults != nil {
			text = strings.Join(slices.Concat(h.faults[:min(5, len(h.faults))], h.steps), "\n")
		}
	})
	return text
}

func TestEveryRecordIsAccountedFor(t *testing.T) {
	for i := range tier.Scale[uint64](25, 500) {
		seed := *runtest.FirstSeed + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			if text := verdict(t, seed); text != "" {
				t.Errorf("repeat with -plan %d\n%s", seed, text)
			}
		})
	}
}

// Each option gives up one of the defaults, so the judge must find a fault.
func TestJudgeNoticesUnsafeSettings(t *testing.T) {
	for name, option := range map[string]sabot.TimeOption{
		"stored rows and stray times advance the watermark": sabot.Ordered(),
		"the watermark does not wait for a silent split":    sabot.IdleAfter(500 * time.Millisecond),
		"late rows are only counted":                        sabot.DropLate(),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(25) {
				if verdict(t, seed, option) != "" {
					return
				}
			}
			t.Error("the judge has found no fault")
		})
	}
}
