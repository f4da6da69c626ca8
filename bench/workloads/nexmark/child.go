package nexmark

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/bench/harness/process"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/examples/nexmark/queries"
	nexmarksql "github.com/sabot-stream/sabot/examples/nexmark/sql"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/base/memlimit"
	"github.com/sabot-stream/sabot/internal/storage/metered"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/run"
)

// request specifies the query that a child process runs. With --base, the child may be an older
// build, so the fields of request and figures must keep their names in JSON.
type request struct {
	queries.Params
	Bucket     string
	Cores      int
	Checkpoint time.Duration
	Memory     int64  // limit in bytes; 0: the default
	Profile    string // file for a CPU profile; empty: none
	SQL        bool   // run the SQL version
	Reading    bool   // only read the columns that the query uses
}

// figures are the results of a measured query.
type figures struct {
	Seconds     float64              `json:"seconds"`
	Checkpoints uint64               `json:"checkpoints"`
	Stall       float64              `json:"longest_stall_ms"`  // longest synchronous snapshot phase
	State       int64                `json:"state_bytes"`       // size of the largest checkpoint
	Memory      int64                `json:"peak_memory_bytes"` // of the process
	Requests    map[metered.Op]int64 `json:"requests"`          // excludes sources and sinks
}

// RunMeasured is the entry point of the child process. It runs the JSON request in arg and writes
// the figures to w as JSON.
func RunMeasured(ctx context.Context, arg string, w io.Writer) error {
	var m request
	if err := json.Unmarshal([]byte(arg), &m); err != nil {
		return fmt.Errorf("decode the query: %w", err)
	}
	runtime.GOMAXPROCS(m.Cores)
	var f figures
	err := process.Profiled(m.Profile, func() (err error) {
		if m.Reading {
			return m.read(ctx)
		}
		f, err = m.run(ctx)
		return err
	})
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(f)
}

func (m request) run(ctx context.Context) (f figures, err error) {
	plain, err := bucketurl.Open(ctx, m.Bucket)
	if err != nil {
		return f, err
	}
	defer func() { err = errors.Join(err, plain.Close()) }()
	began := time.Now()
	seen := &observed{requests: map[metered.Op]int64{}}
	job := queries.Job
	if m.SQL {
		job = nexmarksql.Job
	}
	res, err := run.Run(ctx, job(m.Params), run.Options{
		Memory:          cmp.Or(m.Memory, memlimit.Default()),
		Store:           commitObserver{metered.Wrap(plain, clock.Real(), seen.request, nil), seen},
		Bucket:          m.Bucket,
		Checkpoint:      m.Checkpoint,
		FailOnBadRecord: true,
		OnSnapshot:      seen.phase,
	})
	if err != nil {
		return f, fmt.Errorf("run %s: %w", m.Query, err)
	}
	seen.mu.Lock()
	defer seen.mu.Unlock()
	return figures{
		Seconds:     time.Since(began).Seconds(),
		Checkpoints: res.Epoch,
		Stall:       float64(seen.stall) / float64(time.Millisecond),
		State:       seen.state,
		Memory:      process.PeakRSS(),
		Requests:    seen.requests,
	}, nil
}

// observed collects figures while a job runs. It is safe for concurrent use.
type observed struct {
	mu       sync.Mutex
	requests map[metered.Op]int64
	stall    time.Duration
	state    int64
}

func (o *observed) request(c metered.Call) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.requests[c.Op]++
}

// phase is the run.Options.OnSnapshot callback.
func (o *observed) phase(name string, took time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if name == "freeze" {
		o.stall = max(o.stall, took)
	}
}

// commitObserver wraps a bucket to record the state size at each commit.
type commitObserver struct {
	objstore.Bucket
	seen *observed
}

// Unwrap returns the underlying bucket.
func (r commitObserver) Unwrap() objstore.Bucket { return r.Bucket }

// PutPieces implements objstore.PieceWriter.
func (r commitObserver) PutPieces(ctx context.Context, key string, body objstore.Pieces) error {
	return objstore.PutPieces(ctx, r.Bucket, key, body)
}

// PutIf implements objstore.Bucket.
func (r commitObserver) PutIf(ctx context.Context, key string, body []byte,
	expected objstore.Version) (objstore.Version, error) {
	return r.PutPiecesIf(ctx, key, objstore.Pieces{body}, expected)
}

// PutPiecesIf implements objstore.PieceWriter.
func (r commitObserver) PutPiecesIf(
	ctx context.Context, key string, body objstore.Pieces, expected objstore.Version,
) (objstore.Version, error) {
	version, err := objstore.PutPiecesIf(ctx, r.Bucket, key, body, expected)
	if err != nil || !strings.HasSuffix(key, "/CURRENT") {
		return version, err
	}
	if manifest, err := checkpoint.DecodeManifest(body.Join()); err == nil { // the job itself reports a damaged manifest
		r.seen.mu.Lock()
		defer r.seen.mu.Unlock()
		r.seen.state = max(r.seen.state, checkpoint.Summarize(manifest).Bytes)
	}
	return version, nil
}
