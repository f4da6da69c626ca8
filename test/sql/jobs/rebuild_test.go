package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// step changes the tables, runs the job and checks its views.
func (w *warehouse) step(r *rand.Rand) {
	w.Helper()
	w.changeRandomly(r, 20)
	w.play()
	w.check()
}

// expectState checks the number of arrangements and of ordinary joins.
func (w *warehouse) expectState(arrangements, joins int) {
	w.Helper()
	shared, private := w.tables(plan.KindArrange), w.tables(plan.KindJoin)
	if len(shared) != arrangements || len(private) != 2*joins {
		w.Fatalf("the job has the arrangements %q and the join tables %q, want %d and %d", shared, private,
			arrangements, 2*joins)
	}
}

// rebuild is a step with --rebuild.
func (w *warehouse) rebuild(r *rand.Rand, views ...string) {
	w.Helper()
	w.options.Rebuild = views
	w.step(r)
	w.options.Rebuild = nil
}

func TestARebuiltViewMovesToNewerArrangements(t *testing.T) {
	tier.Integration(t)
	for _, facts := range []string{"f", "log"} {
		t.Run(facts, func(t *testing.T) {
			w, r := newWarehouse(t), rand.New(rand.NewPCG(4, 0))
			from := " from " + facts + " t join d on d.a = t.a" // by itself, such a join is private
			w.views["first"] = "select t.v, d.s" + from
			w.views["reader"] = "select s, max(v) v from first group by 1"
			w.views["unrelated"] = "select e.v from e join g on g.a = e.a"
			w.step(r)
			before := w.tables(plan.KindJoin)

			w.views["second"] = "select t.v + 1 v" + from
			w.step(r)
			w.expectState(2, 2)
			w.rebuild(r, "first")
			w.expectState(2, 1)
			if after := w.tables(plan.KindJoin); !slices.Contains(before, after[0]) {
				t.Errorf("the unrelated view had one of the tables %q, and has %q", before, after)
			}

			// The arrangement of the facts lacks this column, so a wider one joins it, and later replaces it.
			w.views["third"] = "select t.c" + from
			w.step(r)
			w.expectState(3, 1)
			w.rebuild(r, "first", "second")
			if facts == "log" { // Views that read other columns of a stream reject other records.
				w.expectState(3, 1)
			} else {
				w.expectState(2, 1)
			}
		})
	}
}

// A rule that comes back stands for a better optimizer.
func TestAnUnchangedViewKeepsItsOperators(t *testing.T) {
	w, r := newWarehouse(t), rand.New(rand.NewPCG(5, 0))
	w.views["first"] = "select f.v from f join d on d.id = f.a"
	w.views["second"] = "select d.v from f join d on d.id = f.a"
	w.options.DisableRules = []string{plan.SharedIndexRule}
	w.step(r)
	w.options.DisableRules = nil
	views := w.tables(plan.KindView)
	w.views["third"] = "select f.v, d.v w from f join d on d.id = f.a"
	w.step(r)
	w.expectState(1, 2)
	for _, name := range views {
		if !slices.Contains(w.tables(plan.KindView), name) {
			t.Errorf("the view %s has started over", name)
		}
	}
	w.rebuild(r, "first", "second")
	w.expectState(1, 0)
}

// The job is stopped after each few commits of the build. The input does not change meanwhile.
func TestARebuiltViewIsWholeAtEveryStop(t *testing.T) {
	tier.Integration(t)
	w, r := newWarehouse(t), rand.New(rand.NewPCG(6, 0))
	const from = " from log join d on d.a = log.a"
	w.views["first"] = "select log.id, d.s" + from
	for range 6 {
		w.changeRandomly(r, 100)
	}
	w.play()
	want := w.ask("select * from shop.first")

	w.views["second"] = "select log.id" + from
	options := w.options
	options.Rebuild = []string{"first"}
	options.UntilIdle, options.Rate, options.Checkpoint = false, 500, 5*time.Millisecond
	for stops := 0; stops == 0 || w.manifest().Build != nil; stops++ {
		options.Lanes = 1 + stops%3
		ctx, stop := context.WithCancel(t.Context())
		stopped, read := make(chan error), checkpoint.RowsRead(w.manifest())
		go func() {
			_, err := run.Run(ctx, sqljob.Parse("shop.sql", w.script(), nil), options)
			stopped <- err
		}()
		tier.Wait(t, fmt.Sprint("progress before stop ", stops), func() bool {
			if got := w.ask("select * from shop.first"); got != want {
				t.Errorf("the view has\n%s\nwant\n%s", got, want)
			}
			m := w.manifest()
			return len(w.tables(plan.KindArrange)) > 0 && (m.Build == nil || checkpoint.RowsRead(m) > read)
		})
		stop()
		if err := <-stopped; !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		options.Rebuild = nil
	}
	w.step(r)
	w.expectState(2, 0)
}
