// Package work guards performance by counting work, because elapsed time varies too much.
//
// The counts must not depend on the machine or its load. Each job therefore runs on one core, in
// virtual time and with a rate limit. Virtual time advances only when all goroutines wait, so a
// batch passes through all stages before the next one is read, and checkpoints fall between the
// same batches in every run.
package work

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/sabot-stream/sabot/internal/base/workcount"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

var update = flag.Bool("update", false, "record the counts in "+goldenPath)

const (
	goldenPath = "testdata/work.golden"
	tolerance  = 0.1
)

// counts holds a number for each of countNames. Stored bytes are all bytes written to the bucket.
type counts [4]int64

var countNames = [...]string{"allocated bytes", "merged rows", "stored bytes", "requests"}

// A workload runs a job with the given options, and calls measure once, for the part that counts.
type workload struct {
	name string
	run  func(t *testing.T, o run.Options, measure func(part func()))
}

func TestWork(t *testing.T) {
	tier.Full(t) // make test-work runs it on every change
	all := workloads(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	recorded := readGolden(t)
	isWarm := false
	for _, w := range all {
		t.Run(w.name, func(t *testing.T) {
			if !isWarm {
				w.count(t) // the first job of a process also allocates the caches of libraries
				isWarm = true
			}
			got := w.count(t)
			t.Log(got)
			if *update {
				recorded[w.name] = got
			}
			// Less work fails too. Otherwise, a later change could undo the gain unnoticed.
			for i, want := range recorded[w.name] {
				if change := float64(got[i]-want) / float64(max(1, want)); max(change, -change) > tolerance {
					t.Errorf("%s: got %d, want %d (%+.0f %%); if that is intended, run make test-work ARGS=-update",
						countNames[i], got[i], want, 100*change)
				}
			}
		})
	}
	if *update && !t.Failed() {
		writeGolden(t, all, recorded)
	}
}

func (w workload) count(t *testing.T) (c counts) {
	// Collections empty each sync.Pool, so their timing would affect the allocations. It takes two
	// to drop the buffers of the previous workload.
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	runtime.GC()
	runtime.GC()
	t.Chdir(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		bucket := fault.Wrap(mem.New(), nil)
		// This rate allows full batches. It is not round, so that no read coincides with a
		// checkpoint.
		o := run.Options{Store: bucket, Lanes: 1, Rate: 820_003, CacheSize: -1, FailOnBadRecord: true}
		w.run(t, o, func(part func()) { c = countDuring(bucket, part) })
	})
	return c
}

func countDuring(bucket *fault.Bucket, part func()) counts {
	earlierCalls := len(bucket.Calls())
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	merged := workcount.MergedRows.Measure(part)
	runtime.ReadMemStats(&after)

	calls := bucket.Calls()[earlierCalls:]
	var stored int64
	for _, c := range calls {
		if c.Op == fault.Put || c.Op == fault.PutIf {
			stored += c.Bytes
		}
	}
	return counts{int64(after.TotalAlloc - before.TotalAlloc), merged, stored, int64(len(calls))}
}

func readGolden(t *testing.T) map[string]counts {
	text, err := os.ReadFile(goldenPath)
	if err != nil {
		t.Fatal(err)
	}
	recorded := map[string]counts{}
	_, rows, _ := strings.Cut(string(text), "\n")
	for row := range strings.Lines(rows) {
		var name string
		var c counts
		if _, err := fmt.Sscan(row, &name, &c[0], &c[1], &c[2], &c[3]); err != nil {
			t.Fatalf("%s: read %q: %v", goldenPath, row, err)
		}
		recorded[name] = c
	}
	return recorded
}

func writeGolden(t *testing.T, all []workload, recorded map[string]counts) {
	const row = "%-20s %15v %13v %14v %10v\n"
	text := fmt.Appendf(nil, row, "workload", countNames[0], countNames[1], countNames[2], countNames[3])
	for _, w := range all {
		c := recorded[w.name]
		text = fmt.Appendf(text, row, w.name, c[0], c[1], c[2], c[3])
	}
	if err := os.WriteFile(goldenPath, text, 0o644); err != nil {
		t.Fatal(err)
	}
}
