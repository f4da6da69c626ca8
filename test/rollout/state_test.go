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
// rolls back, unless a stored value no longer fits.
func TestStateSurvivesChanges(t *testing.T) {
	tier.Integration(t)
	const (
		bounds = "; z: {from: w, drop: [window_start, window_end]}"
		all    = "aggregate: {a: sum(n), b: max(n), c: count(distinct n), d: 'arg_max(m, n)', e: avg(n)}}"
	)
	float, decimal := []string{"int32", "float64"}, []string{"int32", "'decimal(12, 2)'"}
	for name, c := range map[string]struct {
		operators, sink string
		edit            []string
		rows, want      string
	}{
		"window gains and reorders": {"w: {from: in, key_by: [k], window: {tumbling: 10m}, " +
			"aggregate: {a: sum(n), b: min(n)}}" + bounds, files,
			[]string{"a: sum(n), b: min(n)", "c: count(), b: min(n), d: max(m), a: sum(n)"},
			"a,4,5,4 x,0,0,30", "a,1,1,5,7 b,0,5,,5"},
		"session drops": {"w: {from: in, key_by: [k], window: {session: 5m}, " +
			"aggregate: {a: sum(m + 1), b: sum(n * 2)}}" + bounds, files,
			[]string{"a: sum(m + 1), ", ""}, "a,4,5,4 x,0,0,30", "a,14 b,10"},
		"window widens": {"w: {from: in, key_by: [k], window: {tumbling: 10m}, " + all + bounds, files,
			decimal, "a,2,5,4 a,0.5,5,4 x,0,0,30", "a,5.50,2.00,3,20,1.3750000000000000 b,5.00,5.00,1,30,5.0000000000000000"},
		"groups widen": {"z: {from: in, key_by: [k], " + all, changes,
			float, "a,2,5,4 a,3,5,4", "a,3,2,2,20,1.5- a,8,3,3,5,2+"},
		"key widens": {"w: {from: in, key_by: [n], window: {session: 5m}, " +
			"aggregate: {a: sum(m)}}" + bounds, files,
			decimal, "a,2,5,4 a,5,1,4 x,0,0,30", "1.00,10 2.00,25 5.00,31"},
		"groups become numeric": {"z: {from: in, key_by: [k], aggregate: {a: sum(n), b: max(n), " +
			"c: count(distinct n), d: 'arg_max(m, n)'}}", changes,
			[]string{"int32", "numeric"}, "a,2.0,5,4 a,10.00,5,4", "a,3,2,2,20- a,15.00,10.00,3,5+"},
		"changelog becomes numeric": {latest + "z: {from: d, aggregate: {a: sum(n), b: max(n)}}", changes,
			[]string{"int32", "numeric"}, "b,-1.0,5,4", "7,5- 1.0,2+"},
		"key becomes numeric": {"z: {from: in, key_by: [n], aggregate: {a: sum(m)}}", changes,
			[]string{"int32", "numeric"}, "a,2.00,5,4", "2,20- 2,25+"},
		"key becomes varchar": {"z: {from: in, key_by: [k], aggregate: {a: max(k), b: count()}}", changes,
			[]string{"k: string", "k: character varying"}, "a,2,5,4", "a,a,2- a,a,3+"},
		"key keeps its hash": {"z: {from: in, key_by: [n], aggregate: {a: sum(m)}}", changes,
			[]string{"int32", "int64"}, "a,2,5,4", "2,20- 2,25+"},
		"distinct gains a filter": {"z: {from: in, key_by: [k], aggregate: {a: count(distinct n)}}", changes,
			[]string{"{a:", "{b: count(distinct n) filter (where m > 0), a:"}, "a,2,5,4", "a,0,2- a,1,2+"},
		"changelog is backfilled": {latest + "z: {from: d, aggregate: {a: sum(n)}}", changes,
			[]string{"{a:", "{c: count(), b: min(n), a:"}, "a,9,5,4", "2,2,7- 2,5,14+"},
		"groups are backfilled": {"g: {from: in, key_by: [k], aggregate: {t: sum(n)}}; " +
			"z: {from: g, aggregate: {a: max(t)}}", changes,
			[]string{"{a:", "{b: sum(t), a:"}, "a,9,5,4", "8,5- 17,12+"},
		"changelog gains a column": {latest + "z: {from: d, aggregate: {a: min(n)}}", changes,
			[]string{"{a:", "{b: max(m), a:", "int32", "float64"}, "a,9,4,4", ",2- 4,5+"},
		"top of groups": {"g: {from: in, key_by: [k], aggregate: {t: sum(n)}}; " +
			"z: {from: g, top: {n: 1, by: [t desc]}}", changes,
			[]string{"{t:", "{c: count(), u: max(m), t:", "int32", "float64"}, "b,-4,7,4", "b,0,,5- a,0,,3+"},
		"nested field": {latest + "p: {from: d, top: {n: 1, by: [n desc]}}; z: {from: p, select: [k, s.y]}", changes,
			[]string{"s.y", "s.y, s.x"}, "b,6,7,4", "b,30,- b,7,6+"},
		"join": {"l: {from: in, filter: n < 9}; r: {from: in, filter: n = 9}; " +
			"z: {join: [l, r], on: {k: k}, select: {a: l.n}}", files,
			[]string{"a: l.n", "a: l.n, b: l.m", "int32", "'decimal(12, 2)'"}, "a,3,7,4 a,9,0,4", "1.00, 2.00, 3.00,7"},
		"changing join": {latest + "g: {from: in, key_by: [k], aggregate: {t: count()}}; " +
			"z: {join: [d, g], on: {k: k}, select: {a: d.n, t: g.t}}", changes,
			[]string{"a: d.n", "a: d.n, b: d.m", "int32", "float64"}, "a,3,7,0", "2,,2- 2,,3+"},
		"over": {"o: {from: in, key_by: [k], over: {}, aggregate: {t: sum(n)}}; z: {from: o, select: [k, t]}", files,
			[]string{"[k, t]", "[k, t, m]", "int32", "float64"}, "a,4,7,4 x,0,0,30", "b,5, a,7,7"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, job(c.operators, c.sink))
			r.run("a,1,10,1", "a,2,20,2", "b,5,30,3")
			for _, name := range r.outputs("out") {
				r.must(os.Remove(name))
			}
			first := r.text
			r.edit(c.edit...)
			r.run(strings.Fields(c.rows)...)
			r.expect("out", c.want)
			r.text = first
			r.run("a,1,1,40", "b,1,1,40")
		})
	}
}

func TestInexactConversionWritesNothing(t *testing.T) {
	r := newRig(t, job("z: {from: in, key_by: [k], aggregate: {a: max(m)}}", changes))
	r.run("a,1,9007199254740993,1")
	stored := func() string {
		manifest, errRead := os.ReadFile(r.dir + "/bucket/j/CURRENT")
		packs, err := filepath.Glob(r.dir + "/bucket/j/packs/*")
		r.must(errors.Join(errRead, err))
		return fmt.Sprint(manifest, packs)
	}
	before := stored()
	r.edit("m: int64", "m: float64")
	_, err := r.start(run.Options{UntilIdle: true, TakeOver: true})
	if !strings.Contains(fmt.Sprint(err), "9007199254740993 cannot be represented exactly") || stored() != before {
		t.Fatalf("got %v, want a refusal that leaves the bucket unchanged", err)
	}
	r.edit("m: float64", "m: int64")
	r.run("a,1,1,2")
	r.expect("out", "a,9007199254740993+")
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

// The state spans several segments, and its keys move between partitions.
func TestLargeStateIsConverted(t *testing.T) {
	tier.Full(t)
	r := newRig(t, job("g: {from: in, key_by: [n], aggregate: {a: sum(m)}}; "+
		"z: {from: g, filter: a >= 3}", changes))
	var rows, some []string
	var want strings.Builder
	for i := range 500_000 {
		rows = append(rows, fmt.Sprintf("a,%d,1,1", i))
		if i%97 == 0 {
			some = append(some, rows[i])
			fmt.Fprintf(&want, "%d.00,2,3+ ", i)
		}
	}
	r.run(rows...)
	r.edit("{a:", "{c: count(), a:")
	r.run(some...)
	r.edit("int32", "'decimal(12, 2)'")
	r.add("in", some...)
	_, err := r.start(run.Options{Memory: 512 << 20})
	r.must(err)
	r.expect("out", want.String())
}
