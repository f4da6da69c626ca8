package losses

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/run"
)

// A history has several rounds, each of which delivers the next span of event time in a few waves. A partition or a
// table may thus be a whole span behind the others. Between two waves, the job runs briefly or not at all.
const (
	delay     = 5 * time.Second
	roundSpan = 40 * time.Minute
	waves     = 3
	parts     = 3 // of each table
)

var beginning = time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)

// delivery is some records for one part of a table.
type delivery struct {
	table, part int
	records     []record
}

type history struct {
	*testing.T
	*rand.Rand
	cluster *runtest.Cluster
	tables  [2]table // orders and payments
	results results

	lastID    int64
	closed    time.Time // the results for earlier rows are final at the end
	delivered [2][]record
	splits    map[int64]string // by id
	mayBeLate map[int64]bool   // the rows that break the declared delay
	hasStray  [2]bool          // by table
	faults    []string
	steps     []string
}

func newHistory(t *testing.T, seed uint64, options ...sabot.TimeOption) *history {
	h := &history{T: t, Rand: rand.New(rand.NewPCG(seed, 125))}
	h.splits, h.mayBeLate = map[int64]string{}, map[int64]bool{}
	for i := range h.tables {
		h.tables[i] = &topic{partitions: make([][]record, parts), chunkRows: 1 + h.IntN(30)}
		if h.IntN(3) == 0 {
			h.tables[i] = &folder{path: t.TempDir()}
		}
	}
	h.cluster = runtest.NewCluster(t, func() *sabot.Job { return h.results.job(h.tables, options) })
	h.cluster.Ctx = t.Context() // A history lasts for days.
	h.cluster.Opt = run.Options{Store: h.cluster.Bucket, Log: h.cluster.Opt.Log, Lanes: 1 + h.IntN(2), Partitions: 4}
	return h
}

func (h *history) fault(format string, args ...any) {
	h.faults = append(h.faults, fmt.Sprintf(format, args...))
}

func (h *history) note(format string, args ...any) {
	h.steps = append(h.steps, time.Now().Format(time.TimeOnly+" ")+fmt.Sprintf(format, args...))
}

func (h *history) newEvent(at time.Time) record {
	h.lastID++
	return record{event: event{At: at, ID: h.lastID, Ref: h.lastID, Shop: fmt.Sprint("s", h.IntN(3))}}
}

// play delivers the whole input, and lets the job close all windows that it covers.
func (h *history) play() {
	rounds := 2 + h.IntN(3)
	for round := range rounds {
		isLive := h.IntN(4) == 0
		deliveries := h.round(round, isLive)
		if isLive {
			h.deliverLive(deliveries)
		} else {
			h.deliverBetweenRuns(deliveries)
		}
		if h.IntN(4) == 0 { // All splits are quiet for longer than the idle timeout.
			h.runFor(150*time.Second, h.cluster.Opt)
		}
	}
	end := beginning.Add(time.Duration(rounds+1) * roundSpan)
	h.closed = end.Add(-roundSpan)
	for table := range h.tables {
		for part := range parts {
			h.deliver(delivery{table, part, []record{h.newEvent(end)}})
		}
	}
	h.catchUp()
}

// round returns the records of a round, by wave.
func (h *history) round(round int, isLive bool) (byWave [waves][]delivery) {
	var records [2][parts][]record
	from := beginning.Add(time.Duration(round) * roundSpan)
	for i := range 60 + h.IntN(60) {
		order := h.newEvent(from.Add(time.Duration(h.Int64N(int64((roundSpan-2*time.Minute)/time.Second))) * time.Second))
		payment := h.newEvent(order.At.Add(time.Duration(h.IntN(120)) * time.Second))
		payment.Ref = order.ID
		part := min(h.IntN(2*parts), parts-1) // The last partition has most rows.
		if i < 4*parts {
			part = i % parts
		}
		records[0][part] = append(records[0][part], order)
		if i < 4*parts || h.IntN(5) > 0 {
			records[1][part] = append(records[1][part], payment)
		}
	}
	for table, byPart := range records {
		_, isFolder := h.tables[table].(*folder)
		wave := h.IntN(waves)
		for part, own := range byPart {
			if !isFolder { // The files of a table share one watermark, so they arrive together.
				wave = h.IntN(waves)
			}
			own = h.arrange(own, isFolder || !isLive)
			own = h.withAccidents(own, round, table)
			byWave[wave] = append(byWave[wave], delivery{table, part, own})
		}
	}
	return byWave
}

// arrange orders records up to the declared delay. Those that are stored when the job finds them may have any order.
func (h *history) arrange(records []record, areStored bool) []record {
	sentAt := map[int64]time.Time{}
	for _, x := range records {
		sentAt[x.ID] = x.At.Add(time.Duration(h.Int64N(int64(delay))))
	}
	slices.SortFunc(records, func(a, b record) int { return sentAt[a.ID].Compare(sentAt[b.ID]) })
	if areStored && h.IntN(2) == 0 { // Each shop uploads its history.
		slices.SortStableFunc(records, func(a, b record) int { return cmp.Compare(a.Shop, b.Shop) })
	}
	return records
}

// withAccidents may add a stray time, a bad record or a very late row.
func (h *history) withAccidents(records []record, round, table int) []record {
	var added record
	switch x := h.IntN(16); {
	case x < 2 && round > 0 && !h.hasStray[table]:
		added = h.newEvent([]time.Time{time.Now(), beginning.AddDate(0, 1, 0)}[x])
		h.hasStray[table] = true
	case x == 2:
		added = record{isBad: true}
	case x < 5 && round > 1:
		added = h.newEvent(beginning.Add(time.Duration(h.IntN(600)) * time.Second))
		h.mayBeLate[added.ID] = true
	default:
		return records
	}
	return slices.Insert(records, h.IntN(len(records)+1), added)
}

func (h *history) deliver(deliveries ...delivery) {
	synctest.Wait() // A poll at the same instant would see only some of the files that arrive together.
	for _, d := range deliveries {
		split := h.tables[d.table].deliver(h.T, d.part, d.records)
		h.note("deliver %d records to split %s of table %d", len(d.records), split, d.table)
		h.delivered[d.table] = append(h.delivered[d.table], d.records...)
		for _, x := range d.records {
			h.splits[x.ID] = split
		}
	}
}

// deliverBetweenRuns follows each wave with a brief run of any kind, and with an outage.
func (h *history) deliverBetweenRuns(byWave [waves][]delivery) {
	for _, wave := range byWave {
		h.deliver(wave...)
		opt := h.cluster.Opt
		switch h.IntN(6) {
		case 0:
			h.catchUp()
		case 1:
			h.note("invoke")
			_, err := run.Invoke(h.Context(), h.cluster.Job(), opt)
			h.check(err)
		case 2: // The job is stopped before it has caught up.
			opt.Rate = 20
			h.runFor(1500*time.Millisecond, opt)
		case 3:
			h.inCluster(func() { time.Sleep(2 * time.Second) })
		case 4:
			h.runFor(2*time.Second, opt)
		}
		time.Sleep([]time.Duration{time.Second, 62 * time.Second, 5 * time.Hour}[h.IntN(3)])
	}
}

// deliverLive delivers the waves to a running job, within less than the idle timeout.
func (h *history) deliverLive(byWave [waves][]delivery) {
	h.catchUp()
	feed := func() {
		for _, wave := range byWave {
			time.Sleep(time.Duration(2+h.IntN(6)) * time.Second)
			h.deliver(wave...)
		}
		time.Sleep(3 * time.Second)
	}
	if h.IntN(2) == 0 {
		h.inCluster(feed)
	} else {
		h.while(feed, h.cluster.Opt)
	}
}

func (h *history) check(err error) {
	if err != nil && !errors.Is(err, context.Canceled) {
		h.fault("the job has stopped: %v", err)
	}
}

func (h *history) catchUp() {
	h.note("run until idle")
	opt := h.cluster.Opt
	opt.UntilIdle = true
	_, err := run.Run(h.Context(), h.cluster.Job(), opt)
	h.check(err)
}

func (h *history) runFor(d time.Duration, opt run.Options) { h.while(func() { time.Sleep(d) }, opt) }

// while runs the job in one process during a call, and then stops it.
func (h *history) while(f func(), opt run.Options) {
	h.note("run at the rate %v", opt.Rate)
	ctx, stop := context.WithCancel(h.Context())
	ended := make(chan error)
	go func() {
		_, err := run.Run(ctx, h.cluster.Job(), opt)
		ended <- err
	}()
	f()
	stop()
	h.check(<-ended)
}

// inCluster runs the job on two workers during a call, and then kills all processes.
func (h *history) inCluster(f func()) {
	h.note("run in a cluster")
	c := h.cluster
	coordinator := c.Coordinator()
	processes := []*runtest.Process{c.Worker("a"), c.Worker("b")}
	f()
	if !coordinator.Running() {
		h.fault("the cluster has stopped: %v", coordinator.Err)
	}
	for _, p := range append(processes, coordinator) {
		p.Kill()
	}
}
