package rollout

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestWaitingRowsKeepTheirColumns(t *testing.T) {
	r := newRig(t, job("z: {from: in, select: [n]}", hourly))
	r.run("a,1,0,1")
	r.edit("[n]", "[n, k]")
	r.run("a,2,0,1")
	r.edit("int32", "float64")
	r.run("a,2.5,0,1")
	r.edit("float64", "int32", "[n, k]", "[n]")
	r.run("a,3,0,1")
	r.drain()
	r.expect("out", "1 2,a 2.5,a 3")
}

func TestSourceAndSinkComeAndGo(t *testing.T) {
	r := newRig(t, job("z: {from: in, select: [n]}", hourly))
	r.run("a,1,0,1")
	first := r.Text
	r.edit("sources:\n", "sources:\n"+source("more"), "from: in", "from: [in, more]",
		"sinks:\n", "sinks:\n  copy: {from: z, file: {url: DIR/copy, format: csv, roll_age: 1h}}\n")
	second := r.Text
	r.add("more", "a,2,0,1")
	r.run()
	r.Text = first
	r.run("a,3,0,1")
	r.expect("copy", "2")
	r.Text = second
	r.add("more", "a,4,0,1")
	r.run()
	// Without any file sink, the waiting rows stay in the bucket.
	r.Text = "job: j\n" + job("z: {from: in, select: [n]}", "stdout: {}")
	if waiting := r.run().Waiting; len(waiting) != 2 || !waiting[0].Removed {
		t.Errorf("waiting: %v", waiting)
	}
	r.Text = second
	r.run()
	r.expect("out", "1 2 3 4")
	r.expect("copy", "4")
}

func TestShortRunsShareAnOutput(t *testing.T) {
	tier.Integration(t)
	r, want := newRig(t, job("z: {from: in, select: [n]}", hourly)), ""
	for i := range int64(40) {
		want += fmt.Sprint(i, " ")
		if waiting := r.run(fmt.Sprintf("a,%d,0,1", i)).Waiting; len(waiting) != 1 || waiting[0].Rows != i+1 {
			t.Fatalf("run %d: waiting: %v", i, waiting)
		}
	}
	if packs, _ := filepath.Glob(r.Dir + "/bucket/j/packs/*"); len(packs) > 16 {
		t.Errorf("%d packs: sections were not merged", len(packs))
	}
	r.edit("1h", "5s") // due within the grace period
	r.run()
	if len(r.Published("out")) != 1 {
		t.Errorf("an idle run has published %v, want one file", r.Published("out"))
	}
	r.expect("out", want)
}

func TestRollBytesClosesAnOutput(t *testing.T) {
	r := newRig(t, job("z: {from: in, select: [n]}", hourly))
	r.edit("1h", "1h, roll_bytes: 2000")
	r.run("a,1,0,1")
	r.expect("out", "")
	r.run(slices.Repeat([]string{"a,1,0,1"}, 1000)...)
	r.expect("out", strings.Repeat("1 ", 1001))
}
