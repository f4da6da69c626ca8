package cluster

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/datagen"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

var (
	stateMB = flag.Int64("state", 400, "megabytes of state in TestLargeState")
	updates = flag.Float64("updates", 1.25, "updates for each key in TestLargeState")
)

const (
	workerMemory = 1 << 30
	wideValue    = 32_000 // bytes; wide rows need little CPU time for their size
	asJob        = "job"  // as the first argument, it makes the test binary run the job
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == asJob {
		os.Args = os.Args[1:]
		run.Main(func(p Params) *sabot.Job {
			job := sabot.NewJob("bench")
			p.latestRows(job, gatedSource{p.source(), filepath.Join(p.Samples, gateFile)})
			return job
		})
		return
	}
	m.Run()
}

// gateFile contains the number of rows that each split may read. A fixed rate would overload a slow
// machine, and the input could end before the last step.
const gateFile = "gate"

type gatedSource struct {
	datagen.Source
	gate string
}

func (s gatedSource) Open(ctx context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	req.MaxRows = 32
	reader, err := s.Source.Open(ctx, req)
	return &gatedReader{reader, s.gate, req.Position}, err
}

type gatedReader struct {
	connectors.Reader
	gate string
	at   connectors.Position // starts with the number of rows
}

func (r *gatedReader) Read(ctx context.Context) (connectors.Chunk, error) {
	allowed, _ := os.ReadFile(r.gate) // it is missing at first
	if leadingNumber(string(r.at)) >= leadingNumber(string(allowed)) {
		return connectors.Chunk{After: r.at}, nil
	}
	chunk, err := r.Reader.Read(ctx)
	r.at = cmp.Or(chunk.After, r.at)
	return chunk, err
}

func leadingNumber(text string) (n int64) {
	_, _ = fmt.Sscanf(text, "%d", &n) // an empty text stands for 0
	return n
}

// A cluster on the model of S3 goes from two workers to four and to one, while processes are killed and
// its state is read and overwritten. TMPDIR needs room for three times the state.
func TestLargeState(t *testing.T) {
	tier.Full(t)
	duckDB := servertest.DuckDB(t)
	p := Params{Keys: *stateMB * 1e6 / wideValue / splits * splits, Value: wideValue}
	p.Rows = p.Keys + int64(float64(p.Keys)**updates)
	b := &Bench{opt: Options{Program: []string{os.Args[0], asJob}}, dir: t.TempDir()}
	c, err := b.cluster("large", time.Second, fmt.Sprint("--rows=", p.Rows), fmt.Sprint("--keys=", p.Keys),
		fmt.Sprint("--value=", p.Value), "--pace=1000000")
	if err != nil {
		t.Fatal(err)
	}
	defer c.close()
	// With few partitions, each is too large for one compaction. Retained checkpoints would hide garbage.
	c.env = []string{"SABOT_PARTITIONS=4", "SABOT_RETAIN=0", "SABOT_LANES=2", "SABOT_CACHE_SIZE=256MiB",
		fmt.Sprintf("SABOT_MEMORY=%dMiB", workerMemory>>20)}
	r := &largeRun{t: t, p: p, began: time.Now()}
	r.watch, err = c.launch(t.Context(), 1, 2)
	r.must(err)
	defer r.close()

	tenth := (p.Rows - p.Keys) / 10
	r.reach(p.Keys/2, 2)
	r.replaceWorker()
	r.reach(p.Keys+tenth, 2)
	r.must(c.workers(2))
	r.reach(p.Keys+3*tenth, 4)
	r.replaceWorker()
	r.reach(p.Keys+4*tenth, 4)
	c.kill("coordinator-0")
	r.must(c.coordinator(0))
	r.reach(p.Keys+6*tenth, 4)
	for _, name := range c.names("worker")[1:] {
		c.end(name, syscall.SIGTERM)
	}
	r.reach(p.Keys+8*tenth, 1)
	r.replaceWorker()
	r.reach(p.Keys+9*tenth, 1)
	r.allow(2 * p.Rows)
	_, err = r.until(t.Context(), "the end", func(m *pb.Manifest) bool { return m.FinishedUs != 0 })
	r.must(err)

	r.compareWith(duckDB)
	t.Logf("peak of stored over live bytes: %.2f; peak RSS of a worker: %d MiB", r.peakSpace, r.peakRSS>>20)
	if r.peakSpace > 2 || r.peakRSS > workerMemory {
		t.Errorf("want at most 2, and %d MiB", workerMemory>>20)
	}
}

// largeRun follows the job of TestLargeState.
type largeRun struct {
	*watch
	t         *testing.T
	p         Params
	began     time.Time
	peakSpace float64 // all bytes in the bucket, over the bytes of one value for each key
	peakRSS   int64
}

func (r *largeRun) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *largeRun) replaceWorker() {
	r.c.kill(r.c.names("worker")[0])
	r.must(r.c.workers(1))
}

func (r *largeRun) allow(rows int64) {
	r.must(os.WriteFile(filepath.Join(r.c.samples(), gateFile), fmt.Append(nil, rows/splits+1), 0o644))
}

// reach measures after each commit, until the job has read some rows and has this many workers. The
// input stays ahead of the commits by 2 % of the keys.
func (r *largeRun) reach(rows int64, workers int) {
	r.t.Helper()
	var manifest *pb.Manifest
	for {
		_, err := r.until(r.t.Context(), "a commit", func(m *pb.Manifest) bool { return m != manifest })
		r.must(err)
		manifest = r.last()
		read := checkpoint.RowsRead(manifest)
		r.allow(min(read, rows) + r.p.Keys/50)
		stored, err := r.c.stored(r.t.Context())
		r.must(err)
		space := stored.bytes / float64(r.p.Keys*wideValue)
		r.peakSpace = max(r.peakSpace, space)
		for _, name := range r.c.names("worker") {
			r.peakRSS = max(r.peakRSS, r.c.procs[name].PeakRSS())
		}
		if read >= rows && len(manifest.Groups) == workers {
			r.t.Logf("%v: %d rows, %d workers, stored over live %.2f (peak %.2f), peak RSS %d MiB",
				time.Since(r.began).Round(time.Second), read, workers, space, r.peakSpace, r.peakRSS>>20)
			return
		}
	}
}

// countDifferences counts the rows that are missing from the job's result, or should not be in it. An
// output that was published twice counts once.
const countDifferences = `
WITH want AS (
  SELECT id, row_number() OVER w, lag(digest, 1, 0) OVER w FROM 'input.csv' WINDOW w AS (PARTITION BY k ORDER BY id)
), got AS (SELECT id, nth, previous FROM (SELECT DISTINCT * FROM 'output.csv'))
SELECT count(*) FROM ((FROM want EXCEPT ALL FROM got) UNION ALL (FROM got EXCEPT ALL FROM want))`

func (r *largeRun) compareWith(duckDB string) {
	input, value := []byte("id,k,digest\n"), make([]byte, wideValue)
	for row := range r.p.Rows {
		fill(value, row)
		input = fmt.Appendf(input, "%d,%d,%d\n", row, row%r.p.Keys, digest(string(value)))
	}
	output := []byte("output,id,nth,previous\n")
	r.must(samples(r.c.samples(), func(s sample) {
		output = fmt.Appendf(output, "%q,%d,%d,%d\n", s.output, s.row[0], s.row[2], s.row[3])
	}))
	r.must(os.WriteFile(filepath.Join(r.c.dir, "input.csv"), input, 0o644))
	r.must(os.WriteFile(filepath.Join(r.c.dir, "output.csv"), output, 0o644))
	cmd := exec.CommandContext(r.t.Context(), duckDB, "-csv", "-noheader", "-c", countDifferences)
	cmd.Dir = r.c.dir
	if out, err := cmd.CombinedOutput(); err != nil || strings.TrimSpace(string(out)) != "0" {
		r.t.Errorf("rows that differ from DuckDB's: %s (%v)", out, err)
	}
}
