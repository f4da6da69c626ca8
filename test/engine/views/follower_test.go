package views_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/savepoint"
	"github.com/sabot-stream/sabot/internal/testutil/tap"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/run"
	. "github.com/sabot-stream/sabot/view"
)

// followedViews are the views of a producer. The last one has a row for each input row.
var followedViews = []string{"counts", "sizes", "words"}

// producer is a job whose views change only when a test lets it run.
type producer struct {
	*rig
	history time.Duration
}

func newProducer(t *testing.T, history time.Duration) *producer {
	p := &producer{newRig(t, 1000), history}
	p.opt.Store, p.opt.UntilIdle, p.opt.Partitions, p.opt.RetainEvery = p.bucket, true, 3, 0
	return p
}

// read processes more rows, and then deletes all packs that the newest checkpoint does not need.
func (p *producer) read(rows int64) {
	p.t.Helper()
	p.limit.Add(rows)
	job := sabot.NewJob("seen")
	in := job.Source("in", tap.New("tap", p.rows, &p.limit, 20))
	counts := in.KeyBy("user").Aggregate("counts", sabot.Count().As("n"))
	counts.View("counts").History(p.history)
	counts.Select(sabot.Col("n")).View("sizes").History(p.history)
	in.Select(sabot.Col("word"), sabot.Col("up")).View("words", "word").History(p.history)
	if _, err := run.Run(p.t.Context(), job, p.opt); err != nil {
		p.t.Fatal(err)
	}
	needed := p.manifest().Objects
	p.deletePacks(func(key string) bool {
		return !slices.ContainsFunc(needed, func(o *pb.Object) bool { return o.Key == key })
	})
}

func (p *producer) deletePacks(selected func(key string) bool) {
	for o, err := range p.bucket.List(p.t.Context(), "seen/packs/") {
		if err == nil && selected(o.Key) {
			err = p.bucket.Delete(p.t.Context(), o.Key)
		}
		if err != nil {
			p.t.Fatal(err)
		}
	}
}

// bag has the copies of each row.
type bag map[string]int

// expected returns the rows of followedViews after n input rows.
func (p *producer) expected(n int) []bag {
	want, counts := []bag{{}, {}, {}}, map[string]int{}
	for _, r := range p.rows[:n] {
		counts[r.User]++
		want[2][fmt.Sprint(r.Word, " ", r.Up)]++
	}
	for user, n := range counts {
		want[0][fmt.Sprint(user, " ", n)]++
		want[1][fmt.Sprint(n)]++
	}
	return want
}

func (b bag) add(rows arrow.RecordBatch, signs []int8) error {
	for i := 0; rows != nil && i < int(rows.NumRows()); i++ {
		var values []string
		for _, c := range rows.Columns() {
			values = append(values, Text(c, i))
		}
		row, sign := strings.Join(values, " "), 1
		if signs != nil {
			sign = int(signs[i])
		}
		if b[row] += sign; b[row] < 0 {
			return fmt.Errorf("the row %q is deleted, but was never delivered", row)
		}
		if b[row] == 0 {
			delete(b, row)
		}
	}
	return nil
}

func (b bag) size() (rows int) {
	for _, copies := range b {
		rows += copies
	}
	return rows
}

// replica applies the steps of a follower, and checks its rows at each whole checkpoint.
type replica struct {
	*producer
	follower *Follower
	views    []bag
	gaps     []Gap
	wholes   []uint64
}

func newReplica(p *producer, maxRows int) *replica {
	r := &replica{producer: p, views: []bag{{}, {}, {}}}
	r.restart(maxRows)
	return r
}

// restart replaces the follower with one that knows only the stored cursors.
func (r *replica) restart(maxRows int) {
	v := r.view()
	var followed []Followed
	for i, name := range followedViews {
		m, err := v.Find(name)
		if err != nil {
			r.t.Fatal(err)
		}
		followed = append(followed, Followed{Name: name, Columns: m.Schema.Fields()})
		if r.follower == nil {
			continue
		}
		stored, err := json.Marshal(r.follower.Cursor(i))
		if err := errors.Join(err, json.Unmarshal(stored, &followed[i].From)); err != nil {
			r.t.Fatal(err)
		}
	}
	r.follower = NewFollower(v, followed, maxRows)
	r.t.Cleanup(r.follower.Close)
}

// step reports whether there was one.
func (r *replica) step() bool {
	r.t.Helper()
	step, err := r.follower.Next(r.t.Context())
	if err == nil && step != nil {
		err = r.views[step.View].add(step.Rows, step.Signs)
	}
	if err != nil {
		r.t.Fatal(err)
	}
	if step != nil && step.Gap != NoGap {
		r.gaps = append(r.gaps, step.Gap)
		clear(r.views[step.View])
	}
	checkpoint, whole := r.follower.Whole()
	if want := r.expected(r.views[2].size()); whole && !slices.EqualFunc(r.views, want, maps.Equal) {
		r.t.Fatalf("at checkpoint %d, the rows are %v, want %v", checkpoint, r.views, want)
	}
	if whole {
		r.wholes = append(r.wholes, checkpoint)
	}
	return step != nil
}

// catchUp reads the newest checkpoint, and returns the gaps on the way.
func (r *replica) catchUp() []Gap {
	r.t.Helper()
	r.gaps, r.wholes = nil, nil
	r.follower.MoveTo(r.view())
	for r.step() {
	}
	if _, whole := r.follower.Whole(); !whole || r.views[2].size() != int(r.limit.Load()) {
		r.t.Fatalf("the follower ends with %d of %d rows; whole: %t", r.views[2].size(), r.limit.Load(), whole)
	}
	return slices.Compact(r.gaps)
}

// Between any two steps, the producer may go on, compact and delete, and the follower may restart.
func TestFollowerSeesWholeCheckpoints(t *testing.T) {
	tier.Integration(t)
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(seed, 0))
			p := newProducer(t, []time.Duration{time.Hour, time.Hour, time.Hour, 0}[seed])
			p.read(150)
			r := newReplica(p, 2)
			for p.limit.Load() < 350 {
				switch n := random.IntN(20); {
				case n < 2 || !r.step():
					p.read(1 + random.Int64N(8))
				case n < 4:
					r.restart(1 + random.IntN(9))
				case n < 5:
					r.follower.MoveTo(p.view())
				}
			}
			gaps := slices.Concat(r.gaps, r.catchUp())
			if p.history > 0 && slices.ContainsFunc(gaps, func(g Gap) bool { return g != Interrupted }) {
				t.Errorf("despite the history, there were gaps: %v", gaps)
			}
		})
	}
}

func TestFollowerDeliversEachCheckpoint(t *testing.T) {
	p := newProducer(t, time.Hour)
	p.read(10)
	r := newReplica(p, 100)
	r.catchUp()
	const commits = 20 // enough for a merge
	for range commits {
		p.read(1)
	}
	if gaps := r.catchUp(); gaps != nil || len(slices.Compact(r.wholes)) < commits {
		t.Errorf("got the gaps %v and the checkpoints %v, want %d checkpoints", gaps, r.wholes, commits)
	}
	if pieces := len(p.manifest().ViewLogs[0].Pieces); pieces >= commits {
		t.Errorf("the log has %d pieces, so none were merged", pieces)
	}
}

func TestFollowerReportsGaps(t *testing.T) {
	restore := func(p *producer) {
		offline := savepoint.Offline{Bucket: p.bucket, Job: "seen", Clock: clock.Real()}
		if _, _, err := offline.Restore(p.t.Context(), "early"); err != nil {
			p.t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		change func(*producer)
		want   []Gap
	}{
		"a longer history": {func(p *producer) { p.history *= 2 }, nil},
		"a repartitioning": {func(p *producer) { p.repartition(5); p.opt.Partitions = 5 }, nil},
		"no history":       {func(p *producer) { p.history = 0 }, []Gap{Unlogged}},
		"a short history":  {func(p *producer) { p.history = 1; p.read(1); p.read(1) }, []Gap{Expired}},
		"a restore":        {restore, []Gap{Replaced}},
		"a fresh start":    {func(p *producer) { p.opt.Fresh = true }, []Gap{Replaced}},
	} {
		t.Run(name, func(t *testing.T) {
			p := newProducer(t, time.Hour)
			p.read(20)
			p.savepoint("early")
			p.read(20)
			r := newReplica(p, 100)
			r.catchUp()
			c.change(p)
			p.read(20)
			if got := r.catchUp(); !slices.Equal(got, c.want) {
				t.Errorf("got the gaps %v, want %v", got, c.want)
			}
		})
	}
}

func TestFollowerReportsDamage(t *testing.T) {
	p := newProducer(t, time.Hour)
	p.read(20)
	r := newReplica(p, 100)
	r.catchUp()
	p.read(20)
	p.deletePacks(func(string) bool { return true })
	r.follower.MoveTo(p.view())
	if _, err := r.follower.Next(t.Context()); !base.IsDamaged(err) || errors.Is(err, objstore.ErrNotFound) {
		t.Errorf("got %v, want damage", err)
	}
}
