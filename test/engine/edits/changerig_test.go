package edits

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/clock"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tap"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// reading is a row of the source: one per minute, in order of time.
type reading struct {
	At      time.Time
	Key, By int64
	V       int64
}

// readings returns the first n rows.
func readings(n int) []reading {
	out := make([]reading, n)
	for i := range out {
		out[i] = reading{
			At:  time.Unix(1_700_000_000, 0).UTC().Add(time.Duration(i) * time.Minute),
			Key: int64(i*7%5 + i%3),
			By:  int64(i % 4),
			V:   int64(i*i%101 + 1),
		}
	}
	return out
}

// changeRig runs a job several times on one bucket, each time with another graph.
type changeRig struct {
	t       *testing.T
	bucket  objstore.Bucket
	rows    []reading
	limit   atomic.Int64
	opt     run.Options
	notices []string // printed by the last start

	mu   sync.Mutex
	kept map[string]map[string]any // rows by sink and output
}

func newChangeRig(t *testing.T, rows int) *changeRig {
	r := &changeRig{t: t, bucket: mem.New(), rows: readings(rows), kept: map[string]map[string]any{}}
	r.opt = run.Options{Checkpoint: 2 * time.Millisecond, Lanes: 2, Log: slog.New(slog.DiscardHandler),
		Notice: func(s string) { r.notices = append(r.notices, s) }}
	return r
}

// source returns the input of the job.
func (r *changeRig) source() connectors.Source { return tap.New("tap", r.rows, &r.limit, 3) }

// keeper is a committed sink that stores its outputs in the rig.
type keeper[T any] struct {
	rig   *changeRig
	name  string
	place string
}

func keeping[T any](r *changeRig, name string) connectors.Sink { return &keeper[T]{r, name, "here"} }

func (s *keeper[T]) Capabilities() connectors.SinkCapabilities {
	return connectors.SinkCapabilities{Location: s.place}
}

func (s *keeper[T]) Publish(_ context.Context, out connectors.Output) error {
	rec, err := out.Collect()
	if err != nil {
		return err
	}
	defer rec.Release()
	rows, err := sabot.Rows[T](rec)
	if err != nil {
		return sabot.Permanent(err)
	}
	s.rig.mu.Lock()
	defer s.rig.mu.Unlock()
	if s.rig.kept[s.name] == nil {
		s.rig.kept[s.name] = map[string]any{}
	}
	if old, ok := s.rig.kept[s.name][out.ID.String()]; ok && !reflect.DeepEqual(old, any(rows)) {
		s.rig.t.Errorf("output %s was published twice with different rows", out.ID)
	}
	s.rig.kept[s.name][out.ID.String()] = rows
	return nil
}

func (r *changeRig) store(job string) *checkpoint.Store {
	return &checkpoint.Store{Bucket: r.bucket, Paths: checkpoint.NewPaths(job), Clock: clock.Real(),
		Log: slog.New(slog.DiscardHandler)}
}

func (r *changeRig) manifest() *pb.Manifest {
	r.t.Helper()
	manifest, _, err := r.store("change").Read(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	return manifest
}

var errEnough = errors.New("the wanted rows are committed")

// until runs a job until n rows of each split are committed, and then stops it.
func (r *changeRig) until(n int, job *sabot.Job, opts ...func(*run.Options)) {
	r.t.Helper()
	r.limit.Store(int64(n))
	ctx, cancel := context.WithCancelCause(r.t.Context())
	defer cancel(nil)
	opt := r.options(opts)
	ended := make(chan error, 1)
	go func() {
		_, err := run.Run(ctx, job, opt)
		ended <- err
	}()
	tier.Wait(r.t, fmt.Sprint(n, " rows"), func() bool {
		manifest, _, err := r.store(cmp.Or(opt.As, "change")).Read(ctx)
		return len(ended) > 0 || (err == nil && enough(manifest, int64(n)))
	})
	cancel(errEnough)
	if err := <-ended; !errors.Is(err, errEnough) {
		r.t.Fatalf("the job ended with %v before %d rows were read", err, n)
	}
}

func enough(manifest *pb.Manifest, n int64) bool {
	for _, s := range checkpoint.Splits(manifest) {
		if s.Rows < n {
			return false
		}
	}
	return true
}

func (r *changeRig) options(opts []func(*run.Options)) run.Options {
	opt := r.opt
	opt.Store = r.bucket
	for _, f := range opts {
		f(&opt)
	}
	r.notices = nil
	return opt
}

// end runs a job to its end and checks the bucket.
func (r *changeRig) end(job *sabot.Job, opts ...func(*run.Options)) run.Result {
	r.t.Helper()
	r.limit.Store(int64(len(r.rows)))
	res, err := run.Run(r.t.Context(), job, r.options(opts))
	if err != nil || !res.Finished {
		r.t.Fatalf("the job ended with %+v, %v", res, err)
	}
	if rep, err := checkpoint.Fsck(r.t.Context(), r.bucket, res.Job); err != nil || !rep.OK() {
		r.t.Errorf("fsck: %+v, %v", rep, err)
	}
	return res
}

// drain publishes everything that the job has committed, without reading more input.
func (r *changeRig) drain(job *sabot.Job, opts ...func(*run.Options)) {
	r.t.Helper()
	before := r.manifest()
	res, err := run.Run(r.t.Context(), job, r.options(append(opts, func(o *run.Options) { o.Drain = true })))
	if err != nil || res.Finished {
		r.t.Fatalf("the drain ended with %+v, %v", res, err)
	}
	after := r.manifest()
	if len(after.Outputs)+len(after.DeadSections) > 0 ||
		checkpoint.RowsRead(after) != checkpoint.RowsRead(before) {
		r.t.Fatalf("after the drain: %d rows read (%d before), outputs %v, dead letters %v",
			checkpoint.RowsRead(after), checkpoint.RowsRead(before),
			after.Outputs, after.DeadSections)
	}
}

var shapes = regexp.MustCompile(`struct [0-9a-f]{8}`)

var stored = regexp.MustCompile(`up to \d+ rows`)

// refused starts a job and checks that it is refused with these lines, followed by help.
func (r *changeRig) refused(job *sabot.Job, help string, lines ...string) {
	r.t.Helper()
	before := r.manifest()
	ctx, cancel := context.WithTimeout(r.t.Context(), 20*time.Second) // if accepted, it would wait for rows
	defer cancel()
	_, err := run.Run(ctx, job, r.options(nil))
	if sabot.KindOf(err) != sabot.Invalid {
		r.t.Fatalf("the job ended with %v, want it to be refused", err)
	}
	want := append([]string{`job "change" cannot resume from its last checkpoint in bucket .sabot:`}, lines...)
	text := shapes.ReplaceAllString(err.Error(), "struct S")
	got := strings.Split(stored.ReplaceAllString(text, "up to N rows"), "\n") // depends on the timing of checkpoints
	for i := range got {
		got[i] = strings.TrimPrefix(got[i], "  ")
	}
	if diff := gocmp.Diff(append(want, help), got); diff != "" {
		r.t.Errorf("refused (-want +got):\n%s", diff)
	}
	if after := r.manifest(); after.Nonce != before.Nonce {
		r.t.Error("a refused start has changed the manifest")
	}
}

func lossy(o *run.Options) { o.AllowStateLoss = true }

// published compares the output of a sink with want, in any order. An empty want is an error,
// because it would prove nothing.
func published[T any](r *changeRig, sink string, want []T) {
	r.t.Helper()
	var got []T
	for _, rows := range r.kept[sink] {
		got = append(got, rows.([]T)...)
	}
	order := func(a, b T) int { return cmp.Compare(fmt.Sprintf("%+v", a), fmt.Sprintf("%+v", b)) }
	want = slices.Clone(want)
	slices.SortFunc(got, order)
	slices.SortFunc(want, order)
	if diff := gocmp.Diff(want, got); diff != "" {
		r.t.Errorf("sink %q (-want +got):\n%s", sink, diff)
	}
	if len(want) == 0 {
		r.t.Errorf("sink %q: the expected output is empty, so the test proves nothing", sink)
	}
}

// total is the result of a window.
type total struct {
	Key                    int64
	WindowStart, WindowEnd time.Time
	Sum                    int64
}

// totals returns the sums by key and window, for windows that end later than after and no later
// than by. A zero time means unbounded.
func totals(rows []reading, key func(reading) int64, size time.Duration, after, by time.Time) (out []total) {
	byWindow := map[total]int64{}
	for _, x := range rows {
		start := x.At.Truncate(size)
		byWindow[total{Key: key(x), WindowStart: start, WindowEnd: start.Add(size)}] += x.V
	}
	for w, sum := range byWindow {
		if (after.IsZero() || w.WindowEnd.After(after)) && (by.IsZero() || !w.WindowEnd.After(by)) {
			w.Sum = sum
			out = append(out, w)
		}
	}
	return out
}

func byKey(x reading) int64 { return x.Key }

func byBy(x reading) int64 { return x.By }
