package micro

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// units lists the names and units of all figures, in order.
var units = [][2]string{
	{"table.upsert.int64.1k", "ns/row"}, {"table.upsert.string.1k", "ns/row"}, {"table.upsert.int64.1M", "ns/row"},
	{"table.upsert.string.1M", "ns/row"}, {"state.multiget.memory", "ns/key"}, {"state.multiget.folder", "ns/key"},
	{"handle.value.300", "ns/row"}, {"handle.value.100k", "ns/row"}, {"handle.map.300", "ns/row"},
	{"timers.fire.1M", "ns/timer"}, {"watermark.combine", "ns/call"}, {"watermark.window", "ns/call"},
	{"scatter.2", "ns/row"}, {"scatter.8", "ns/row"}, {"rowkey.int64", "ns/key"}, {"rowkey.string", "ns/key"},
	{"kernel.select", "ns/row"}, {"kernel.filter", "ns/row"}, {"kernel.product", "ns/row"},
	{"segment.encode.none", "ns/row"}, {"segment.decode.none", "ns/row"}, {"segment.encode.lz4", "ns/row"},
	{"segment.decode.lz4", "ns/row"}, {"segment.encode.zstd", "ns/row"}, {"segment.decode.zstd", "ns/row"},
	{"cut.1M.stall", "ms"}, {"cut.1M.total", "ms"}, {"compaction", "MB/s"}, {"resume.first-lookup", "ms"},
	{"pipeline.window", "krows/s"}, {"pipeline.window.cpu", "ns/row"}, {"pipeline.interval-join", "ns/row"},
	{"latency.immediate.p50", "ms"},
	{"latency.immediate.p99", "ms"}, {"latency.immediate.p999", "ms"}, {"latency.committed.p50", "ms"},
	{"latency.committed.p99", "ms"}, {"latency.committed.p999", "ms"},
}

// The quick form prints all figures with plausible values. Their size does not matter.
func TestQuick(t *testing.T) {
	tier.Full(t)
	var out bytes.Buffer
	if err := Run(context.Background(), Options{Quick: true, JSON: true, Figures: &out}); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	if len(lines) != len(units) {
		t.Fatalf("%d figures, want %d:\n%s", len(lines), len(units), out.String())
	}
	for i, line := range lines {
		var f Figure
		d := json.NewDecoder(strings.NewReader(line))
		d.DisallowUnknownFields()
		if err := d.Decode(&f); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		if got := [2]string{f.Name, f.Unit}; got != units[i] {
			t.Errorf("figure %d is %v, want %v", i, got, units[i])
		}
		for _, v := range []float64{f.Value, f.Baseline, f.Ratio} {
			if !(v > 0) || math.IsInf(v, 0) {
				t.Errorf("%s: all numbers must be positive", line)
			}
		}
		want := f.Baseline / f.Value
		if strings.HasSuffix(f.Unit, "/s") {
			want = f.Value / f.Baseline
		}
		if math.Abs(f.Ratio-want) > 1e-9*want {
			t.Errorf("%s: want ratio %g", line, want)
		}
	}
}

// counting returns a work whose sides only count their rounds, and report that Sabot takes twice as
// long.
func counting(name string, opened, ours, theirs *int) Benchmark {
	return Benchmark{Name: name, Units: []Unit{{Suffix: ".a", Name: "ms"}, {Suffix: ".b", Name: "rows/s", HigherIsBetter: true}},
		Open: func(bool) (*Comparison, error) {
			*opened++
			return &Comparison{
				Sabot: func(context.Context) ([]float64, error) {
					*ours++
					return []float64{2, 2}, expect("rounds", *ours, *theirs+1)
				},
				Baseline: func(context.Context) ([]float64, error) {
					*theirs++
					return []float64{1, 1}, expect("rounds", *theirs, *ours)
				},
			}, nil
		}}
}

// Works that are not selected are not even opened. The sides of the others run in turn.
func TestOnly(t *testing.T) {
	tier.Integration(t)
	var out bytes.Buffer
	var opened, ours, theirs, no int
	benchmarks := []Benchmark{counting("x", &no, &no, &no), counting("y", &opened, &ours, &theirs)}
	if err := Measure(context.Background(), benchmarks, Options{Only: []string{"y.b"}, Figures: &out}); err != nil {
		t.Fatal(err)
	}
	if no != 0 || opened != 1 || ours <= minRounds || theirs != ours {
		t.Errorf("x ran %d times; y was opened %d times and ran %d and %d times, want 0, 1 and %d or more", no, opened,
			ours, theirs, minRounds+1)
	}
	const want = "NAME                           UNIT              SABOT     BASELINE    RATIO\n" +
		"y.b                            rows/s                2            1     2.00\n"
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", out.String(), want)
	}
	err := Measure(context.Background(), benchmarks, Options{Only: []string{"z"}, Figures: &out})
	if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), "x.a, x.b, y.a, y.b") {
		t.Errorf("unknown prefix: %v", err)
	}
}

// If a side fails, the measurement ends, and the race is closed.
func TestFailure(t *testing.T) {
	tier.Integration(t)
	closed := false
	broken := errors.New("broken")
	work := nsPer("x", "row", func(bool) (*Comparison, error) {
		return &Comparison{Sabot: func(context.Context) ([]float64, error) { return nil, broken },
			Close: func() error { closed = true; return nil }}, nil
	})
	if err := Measure(context.Background(), []Benchmark{work}, Options{}); !errors.Is(err, broken) ||
		!strings.Contains(err.Error(), "measure x") || !closed {
		t.Errorf("got %v, closed: %v", err, closed)
	}
}
