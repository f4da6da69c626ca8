package merges

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/bench/harness/report"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// short returns options for a simulation of a second or two.
func short() Options {
	return Options{Snapshots: 300, Rows: 1500, Keys: 60_000, Partitions: 4, Lanes: 2, Throughput: 4e6, Seed: 1}
}

// Compaction keeps space, reads and writes within the promised bounds, and never reads an expired
// period.
func TestBounds(t *testing.T) {
	tier.Full(t)
	for _, w := range workloads(short()) {
		t.Run(w.name, func(t *testing.T) {
			r, err := Run(t.Context(), short(), w.name)
			if err != nil {
				t.Fatal(err)
			}
			if r.Space >= 1.6 || r.FanIn >= 20 || r.Written >= 15 || r.ExpiredRead > 0 {
				t.Errorf("%+v: want space < 1.6, fan-in < 20, written < 15, no reads of expired periods", r)
			}
			if r.Tasks == 0 || r.Live == 0 || r.Written <= 1 || r.Space <= 1 {
				t.Errorf("%+v: want compactions", r)
			}
		})
	}
}

// The same options give the same figures.
func TestSame(t *testing.T) {
	tier.Integration(t)
	o := short()
	o.Snapshots, o.Only = 60, []string{"zipf"}
	var out [2]string
	for i := range out {
		var b bytes.Buffer
		o.Figures = &b
		if err := Bench(t.Context(), o); err != nil {
			t.Fatal(err)
		}
		out[i] = b.String()
	}
	if out[0] != out[1] || !strings.Contains(out[0], "zipf: write amplification") {
		t.Errorf("first\n%s\nthen\n%s", out[0], out[1])
	}
}

func TestFiguresAsJSON(t *testing.T) {
	tier.Integration(t)
	var b bytes.Buffer
	o := short()
	o.Snapshots, o.Only, o.Figures, o.JSON = 40, []string{"uniform"}, &b, true
	if err := Bench(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(b.String()) {
		var f report.Figure
		if err := json.Unmarshal([]byte(line), &f); err != nil || f.Name == "" || f.Unit == "" {
			t.Errorf("%q: %v", line, err)
		}
	}
}

func TestOptionsAreChecked(t *testing.T) {
	tier.Integration(t)
	o := short()
	o.Snapshots, o.Lanes, o.Only = 3, 9, []string{"other"}
	err := Bench(t.Context(), o)
	for _, want := range []string{"3 snapshots", "9 lanes", `"other"`} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want it to name %s", err, want)
		}
	}
}
