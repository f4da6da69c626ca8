package rollout

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

// Each case reads three rows, changes the job, and expects the output for some more rows. It then
// rolls back, which may need the flag if a type becomes narrower.
func TestStateSurvivesChanges(t *testing.T) {
	tier.Integration(t)
	const bounds = "; z: {from: w, drop: [window_start, window_end]}"
	for name, c := range map[string]struct {
		operators, sink string
		edit            []string
		rows, want      string
	}{
		"window gains and reorders": {"w: {from: in, key_by: [k], window: {tumbling: 10m}, " +
			"aggregate: {a: sum(n), b: min(n)}}" + bounds, files,
			[]string{"a: sum(n), b: min(n)", "c: count(), b: min(n), d: max(m), a: sum(n)"},
			"a,4,5,4 x,0,0,30", "a,,1,,7 b,,5,,5"},
		"session drops": {"w: {from: in, key_by: [k], window: {session: 5m}, " +
			"aggregate: {a: sum(m + 1), b: sum(n * 2)}}" + bounds, files,
			[]string{"a: sum(m + 1), ", ""}, "a,4,5,4 x,0,0,30", "a,14 b,10"},
		"key keeps its hash": {"z: {from: in, key_by: [n], aggregate: {a: sum(m)}}", changes,
			[]string{"int32", "int64"}, "a,2,5,4", "2,20- 2,25+"},
		"distinct gains a filter": {"z: {from: in, key_by: [k], aggregate: {a: count(distinct n)}}", changes,
			[]string{"{a:", "{b: count(distinct n) filter (where m > 0), a:"}, "a,2,5,4", "a,0,2- a,1,2+"},
		"top of groups": {"g: {from: in, key_by: [k], aggregate: {t: sum(n)}}; " +
			"p: {from: g, top: {n: 1, by: [t desc]}}; z: {from: p, select: [k, t]}", changes,
			[]string{"g: {from: in,", "g: {from: in, filter: m > 5,"}, "b,-4,7,4 a,9,1,4", "b,5- a,3+"},
		"join drops a column": {"l: {from: in, filter: n < 9}; r: {from: in, filter: n = 9}; " +
			"z: {join: [l, r], on: {k: k}, select: {a: l.n, b: l.m}}", files,
			[]string{", b: l.m", ""}, "a,3,7,4 a,9,0,4", "1 2 3"},
		"changing join drops a column": {latest + "g: {from: in, key_by: [k], aggregate: {t: count()}}; " +
			"z: {join: [d, g], on: {k: k}, select: {a: d.n, b: d.m, t: g.t}}", changes,
			[]string{" b: d.m,", ""}, "a,3,7,4", "2,2- 3,3+"},
		"top drops a nested field": {latest + "p: {from: d, top: {n: 1, by: [n desc]}}; z: {from: p, select: [k, s.y, s.x]}",
			changes, []string{"s.y, s.x", "s.y"}, "b,6,7,4", "b,30- b,7+"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, job(c.operators, c.sink))
			r.run("a,1,10,1", "a,2,20,2", "b,5,30,3")
			for _, name := range r.Published("out") {
				r.Check(os.Remove(name))
			}
			first := r.Text
			r.edit(c.edit...)
			if name == "distinct gains a filter" { // the new aggregate lacks the earlier rows of its groups
				r.runWithConsent(strings.Fields(c.rows)...)
			} else {
				r.run(strings.Fields(c.rows)...)
			}
			r.expect("out", c.want)
			r.Text = first
			r.add("in", "a,1,1,40", "b,1,1,40")
			_, err := r.start(run.Options{AllowStateLoss: true})
			r.Check(err)
		})
	}
}

// State is never converted. A start that would need that is refused and writes nothing, and the flag lets the
// operator start empty.
func TestStateThatCannotContinueNeedsTheFlag(t *testing.T) {
	for name, c := range map[string]struct {
		operators, sink string
		edit            []string
		reason, want    string
	}{
		"another type": {"z: {from: in, key_by: [k], aggregate: {a: max(m)}}", changes,
			[]string{"m: int64", "m: float64"}, "max of m double precision", "a,7+"},
		"another stored column": {"l: {from: in, filter: n < 9}; r: {from: in, filter: n = 9}; " +
			"z: {join: [l, r], on: {k: k}, select: {a: l.n}}", files,
			[]string{"a: l.n", "a: l.n, b: l.m"}, "its values were", "3,7"},
		"another aggregate of a changelog": {latest + "z: {from: d, aggregate: {a: sum(n)}}", changes,
			[]string{"{a:", "{c: count(), a:"}, "a new aggregate would get retractions", ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, job(c.operators, c.sink))
			r.run("a,1,10,1")
			for _, name := range r.Published("out") {
				r.Check(os.Remove(name))
			}
			stored := func() string {
				manifest, errRead := os.ReadFile(r.Dir + "/bucket/j/CURRENT")
				packs, err := filepath.Glob(r.Dir + "/bucket/j/packs/*")
				r.Check(errors.Join(errRead, err))
				return fmt.Sprint(manifest, packs)
			}
			before := stored()
			r.edit(c.edit...)
			_, err := r.start(run.Options{UntilIdle: true, TakeOver: true})
			if err == nil || !strings.Contains(err.Error(), c.reason) {
				t.Fatalf("got %v, want a refusal because %s", err, c.reason)
			}
			if stored() != before {
				t.Fatal("the refused start has changed the bucket")
			}
			want := "1,1+" // a scan of the deduplication refills the aggregation
			if c.want != "" {
				r.add("in", "a,3,7,4", "a,9,0,4")
				want = c.want
			}
			_, err = r.start(run.Options{AllowStateLoss: true})
			r.Check(err)
			r.expect("out", want)
		})
	}
}

// Rows that lost under one collation are gone, so the state is of no use under another.
func TestChangedCollationIsRefused(t *testing.T) {
	tier.Integration(t)
	for name, operator := range map[string]string{"min": "aggregate: {a: min(k)}", "top": "top: {n: 1, by: [k]}"} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, job("z: {from: in, "+operator+"}", changes))
			r.run("a,1,1,1", "B,1,1,1")
			r.edit("k: string", `k: 'string collate "en-US-x-icu"'`)
			_, err := r.start(run.Options{UntilIdle: true, TakeOver: true})
			if !strings.Contains(fmt.Sprint(err), "en-US-x-icu") {
				t.Errorf("got %v, want a refusal that names the collation", err)
			}
		})
	}
}

func TestPostgresTableFollowsTheJob(t *testing.T) {
	tier.Integration(t)
	r := newRig(t, job("z: {from: in, key_by: [k], aggregate: {a: sum(n)}}", totals))
	db := newDatabase(r)
	r.run("a,1,10,1", "b,5,30,3")
	r.edit("int32", "float64", "{a:", "{c: count(), a:")
	db.exec("create view sums as select a from totals")
	if _, err := r.start(run.Options{}); !strings.Contains(fmt.Sprint(err), "is used by sums") {
		t.Errorf("got %v, want a refusal that names the view", err)
	}
	db.exec("drop view sums")
	r.run("a,0.5,1,4")
	r.edit("c: count(), ", "")
	r.run("c,2,1,5")
	db.expect("totals", "(a,1.5,2)(b,5,1)(c,2,)") // the first edit has rebuilt the table, so c counts all rows
}
