package edits

import (
	"slices"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/savepoint"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/internal/testutil/tap"
	"github.com/sabot-stream/sabot/run"
)

// Rows that the jobs read before the change, and in total.
const (
	half = 333
	all  = 700
)

// hours returns a job that sums readings by key and hour, with the further operators that more adds
// to its graph.
func (r *changeRig) hours(more ...func(rows *sabot.Stream, keyed *sabot.Keyed)) *sabot.Job {
	return r.job(func(rows *sabot.Stream) {
		keyed := rows.KeyBy("key")
		keyed.Window(sabot.Tumbling(time.Hour)).Aggregate("hourly", sabot.Sum("v").As("sum")).
			Sink("hours", keeping[total](r, "hours"))
		for _, f := range more {
			f(rows, keyed)
		}
	})
}

// job returns a job that reads the readings and passes them to then.
func (r *changeRig) job(then func(rows *sabot.Stream)) *sabot.Job {
	job := sabot.NewJob("change")
	then(job.Source("in", r.source(), sabot.EventTime("at")))
	return job
}

// byTens adds an aggregate by the other key, in windows of ten minutes.
func (r *changeRig) byTens(rows *sabot.Stream, _ *sabot.Keyed) {
	rows.Select(sabot.Col("at"), sabot.Col("by").As("key"), sabot.Col("v")).KeyBy("key").
		Window(sabot.Tumbling(10*time.Minute)).
		Aggregate("tens", sabot.Sum("v").As("sum")).Sink("ten-minutes", keeping[total](r, "tens"))
}

// allHours returns the hourly windows over all rows.
func allHours() []total { return totals(readings(all), byKey, time.Hour, time.Time{}, time.Time{}) }

// readUntil returns the watermark at the time of the change.
func readUntil() time.Time { return readings(all)[half-1].At }

// A window does not add the values of two formulas.
func TestChangedMap(t *testing.T) {
	defer goleak.VerifyNone(t)
	r := newChangeRig(t, all)
	build := func(factor int64) *sabot.Job {
		return r.job(func(rows *sabot.Stream) {
			if factor != 1 {
				rows = rows.Select(sabot.Col("at"), sabot.Col("key"), sabot.Col("v").Mul(factor).As("v"))
			}
			rows.KeyBy("key").Window(sabot.Tumbling(time.Hour)).Aggregate("hourly", sabot.Sum("v").As("sum")).
				Sink("hours", keeping[total](r, "hours"))
		})
	}
	r.until(half, build(1))
	r.refused(build(10), startup.LossHelp,
		`dropped: "hourly", windows: none of its aggregates is computed as before; it starts empty (up to N rows)`)
	r.end(build(1))
	published(r, "hours", allHours())
}

// A new operator sees only the rows read after the change. The others keep their state, even if
// their stages are renumbered.
func TestNewOperator(t *testing.T) {
	r := newChangeRig(t, all)
	r.until(half, r.hours())
	r.end(r.job(func(rows *sabot.Stream) { // ahead of the operator that is kept
		r.byTens(rows, nil)
		rows.KeyBy("key").Window(sabot.Tumbling(time.Hour)).Aggregate("hourly", sabot.Sum("v").As("sum")).
			Sink("hours", keeping[total](r, "hours"))
	}))
	published(r, "hours", allHours())
	published(r, "tens", totals(readings(all)[half:], byBy, 10*time.Minute, readUntil(), time.Time{}))
	if !slices.Contains(r.notices, `  new: "tens": it starts empty and sees only rows from now on`) {
		t.Errorf("the start says %q", r.notices)
	}
}

// A changed graph raises the term and the group's generation, so that a process with the old graph
// can no longer commit. The order of operators in the program does not matter.
func TestReorderedOperators(t *testing.T) {
	r := newChangeRig(t, all)
	r.until(half, r.hours(r.byTens))
	before := r.manifest()
	r.end(r.job(func(rows *sabot.Stream) {
		r.byTens(rows, nil)
		rows.KeyBy("key").Window(sabot.Tumbling(time.Hour)).Aggregate("hourly", sabot.Sum("v").As("sum")).
			Sink("hours", keeping[total](r, "hours"))
	}))
	published(r, "hours", allHours())
	published(r, "tens", totals(readings(all), byBy, 10*time.Minute, time.Time{}, time.Time{}))
	after := r.manifest()
	if after.Term != before.Term+1 || after.Generation != before.Generation+1 || after.Run != before.Run {
		t.Errorf("term %d, generation %d, run %s after term %d, generation %d, run %s", after.Term, after.Generation,
			after.Run, before.Term, before.Generation, before.Run)
	}
}

// If a stage is split in two, or two stages are merged, partitions, watermarks and references move
// with the tables.
func TestDividedStage(t *testing.T) {
	r := newChangeRig(t, all)
	build := func(divided bool) *sabot.Job {
		return r.job(func(rows *sabot.Stream) {
			rows = rows.KeyBy("v").Stream() // The first shuffle is never shared.
			first := rows.KeyBy("key")
			second := first
			if divided {
				second = rows.KeyBy("key")
			}
			first.Window(sabot.Tumbling(time.Hour)).Aggregate("hourly", sabot.Sum("v").As("sum")).
				Sink("hours", keeping[total](r, "hours"))
			second.Window(sabot.Tumbling(2*time.Hour)).Aggregate("two-hourly", sabot.Sum("v").As("sum")).
				Sink("two-hours", keeping[total](r, "two hours"))
		})
	}
	r.until(200, build(false))
	before := len(r.manifest().Stages)
	r.until(400, build(true))
	if n := len(r.manifest().Stages); n != before+1 {
		t.Fatalf("%d stages, want %d", n, before+1)
	}
	r.until(600, build(false))
	r.end(build(true))
	published(r, "hours", allHours())
	published(r, "two hours", totals(readings(all), byKey, 2*time.Hour, time.Time{}, time.Time{}))
}

// Removing an operator drops its state, which the user must allow. Its published output stays.
func TestRemovedOperator(t *testing.T) {
	r := newChangeRig(t, all)
	r.until(half, r.hours(r.byTens))
	r.drain(r.hours(r.byTens))
	r.refused(r.hours(), startup.LossHelp, `dropped: "tens", windows: the operator was removed (up to N rows)`)
	r.end(r.hours(), lossy)
	published(r, "hours", allHours())
	published(r, "tens", totals(readings(all)[:half], byBy, 10*time.Minute, time.Time{}, readUntil()))
}

// A renamed operator keeps its state, because it still computes the same rows.
func TestRenamedOperator(t *testing.T) {
	r := newChangeRig(t, all)
	build := func(name string) *sabot.Job {
		return r.job(func(rows *sabot.Stream) {
			rows.KeyBy("key").Window(sabot.Tumbling(time.Hour)).Aggregate(name, sabot.Sum("v").As("sum")).
				Sink("hours", keeping[total](r, "hours"))
		})
	}
	r.until(half, build("hourly"))
	r.end(build("each-hour"))
	published(r, "hours", allHours())
}

// If the key of an operator changes, its state is dropped.
func TestChangedKey(t *testing.T) {
	r := newChangeRig(t, all)
	build := func(key string) *sabot.Job {
		return r.job(func(rows *sabot.Stream) {
			rows.KeyBy(key).Window(sabot.Tumbling(time.Hour)).Aggregate("hourly", sabot.Sum("v").As("sum")).
				Select(sabot.Col(key).As("key"), sabot.Col("window_start"), sabot.Col("window_end"), sabot.Col("sum")).
				Sink("hours", keeping[total](r, "hours"))
		})
	}
	r.until(half, r.hours())
	r.refused(build("by"), startup.LossHelp,
		`dropped: "hourly", windows: its key was key bigint and is by bigint; it starts empty (up to N rows)`)
	r.end(build("by"), lossy)
	published(r, "hours", append(totals(readings(all)[:half], byKey, time.Hour, time.Time{}, readUntil()),
		totals(readings(all)[half:], byBy, time.Hour, readUntil(), time.Time{})...))
}

// Aggregates may be added, moved and removed, but not redefined.
func TestChangedAggregates(t *testing.T) {
	r := newChangeRig(t, all)
	build := func(aggs ...sabot.Agg) *sabot.Job {
		return r.job(func(rows *sabot.Stream) {
			rows.KeyBy("key").Window(sabot.Tumbling(time.Hour)).Aggregate("hourly", aggs...).
				Sink("hours", keeping[total](r, "hours"))
		})
	}
	sum, most, n := sabot.Sum("v").As("sum"), sabot.Max("v").As("most"), sabot.Count().As("n")
	r.until(half, build(sum, most))
	r.refused(build(sum, n.As("most")), startup.LossHelp,
		`dropped: "hourly", aggregate most: it has another definition, so its values are lost (up to N rows)`)
	r.until(half+50, build(n, most, sum))
	r.end(build(sabot.Sum("v").As("sum")))
	published(r, "hours", allHours())
}

// A new source is read from its beginning. A source that reads another input loses its positions.
func TestChangedSources(t *testing.T) {
	r := newChangeRig(t, all)
	other := tap.New("other", readings(all)[half:], &r.limit, 3)
	build := func(with bool, place string) *sabot.Job {
		job := sabot.NewJob("change")
		rows := job.Source("in", tap.New(place, r.rows, &r.limit, 3), sabot.EventTime("at"))
		if with {
			rows = rows.Union(job.Source("more", other, sabot.EventTime("at")))
		}
		rows.KeyBy("key").Window(sabot.Tumbling(time.Hour)).Aggregate("hourly", sabot.Sum("v").As("sum")).
			Sink("hours", keeping[total](r, "hours"))
		return job
	}
	r.until(half, build(false, "tap"))
	r.until(half+20, build(true, "tap"))
	r.refused(build(true, "elsewhere"), startup.LossHelp,
		`dropped: "in": its input was tap and is elsewhere: the old positions are dropped, and the new input is read from the beginning`)
	r.end(build(true, "tap"))
	twice := append(readings(all), readings(all)[half:]...)
	published(r, "hours", totals(twice, byKey, time.Hour, time.Time{}, time.Time{}))
}

// A new sink receives the rows from the change on. If the destination of a sink changes, its
// pending outputs must be published to the old one first.
func TestChangedSinks(t *testing.T) {
	r := newChangeRig(t, all)
	build := func(place string, more bool) *sabot.Job {
		return r.job(func(rows *sabot.Stream) {
			w := rows.KeyBy("key").Window(sabot.Tumbling(time.Hour)).Aggregate("hourly", sabot.Sum("v").As("sum"))
			w.Sink("hours", &keeper[total]{r, "hours " + place, place})
			if more {
				w.Sink("copy", keeping[total](r, "copy"))
			}
		})
	}
	r.until(half, build("here", false))
	r.refused(build("there", false), startup.DrainHelp,
		`drain first: "hours": 2 outputs must be published to here before it publishes to there`)
	r.drain(build("here", false))
	r.until(half+100, build("there", true))
	r.end(build("there", true))
	published(r, "hours here", totals(readings(all), byKey, time.Hour, time.Time{}, readUntil()))
	published(r, "hours there", totals(readings(all), byKey, time.Hour, readUntil(), time.Time{}))
	published(r, "copy", totals(readings(all), byKey, time.Hour, readUntil(), time.Time{}))
}

// Only the graph that wrote a checkpoint can drain it, and a finished job cannot be changed.
func TestRefusedChanges(t *testing.T) {
	r := newChangeRig(t, all)
	r.until(half, r.hours())
	_, err := run.Run(t.Context(), r.hours(r.byTens), r.options([]func(*run.Options){func(o *run.Options) { o.Drain = true }}))
	if sabot.KindOf(err) != sabot.Invalid {
		t.Errorf("drain with another graph: %v, want an error of kind invalid", err)
	}
	r.end(r.hours())
	r.refused(r.hours(r.byTens), startup.UndoHelp,
		"refused: the job: it has finished, and there is no new input; use --fresh to start it again from the beginning")
}

// After a restore or a clone, a changed graph follows the same rules as after a stop.
func TestChangedAfterRestore(t *testing.T) {
	r := newChangeRig(t, all)
	r.until(half, r.hours())
	off := savepoint.Offline{Bucket: r.bucket, Job: "change", Clock: clock.Real()}
	if err := off.Create(t.Context(), "s1", "mid"); err != nil {
		t.Fatal(err)
	}
	if _, err := savepoint.Clone(t.Context(), off, *r.store("change"), "mid", "twin"); err != nil {
		t.Fatal(err)
	}
	r.end(r.hours(r.byTens))
	published(r, "hours", allHours())
	first := r.kept
	r.kept = map[string]map[string]any{}
	if _, _, err := off.Restore(t.Context(), "mid"); err != nil {
		t.Fatal(err)
	}
	r.end(r.hours(r.byTens))
	published(r, "tens", totals(readings(all)[half:], byBy, 10*time.Minute, readUntil(), time.Time{}))
	published(r, "hours", allHours()) // these windows were open in the savepoint

	r.kept = map[string]map[string]any{}
	as := func(o *run.Options) { o.As = "twin" }
	r.end(r.hours(r.byTens), as)
	published(r, "tens", totals(readings(all)[half:], byBy, 10*time.Minute, readUntil(), time.Time{}))
	r.kept = first
}

// If the size of a window changes, its state is dropped.
func TestChangedWindow(t *testing.T) {
	r := newChangeRig(t, all)
	build := func(size time.Duration) *sabot.Job {
		return r.job(func(rows *sabot.Stream) {
			rows.KeyBy("key").Window(sabot.Tumbling(size)).Aggregate("hourly", sabot.Sum("v").As("sum")).
				Sink("hours", keeping[total](r, "hours"))
		})
	}
	r.until(half, build(time.Hour))
	r.refused(build(2*time.Hour), startup.LossHelp,
		`dropped: "hourly", windows: its size was 1h0m0s and is 2h0m0s, its slide was 1h0m0s and is 2h0m0s; it starts empty (up to N rows)`)
	r.end(build(2*time.Hour), lossy)
	published(r, "hours", append(totals(readings(all)[:half], byKey, time.Hour, time.Time{}, readUntil()),
		totals(readings(all)[half:], byKey, 2*time.Hour, readUntil(), time.Time{})...))
}
