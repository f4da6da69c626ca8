package conntest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// changingJob runs a job from a source to a sink in this process, with its bucket in memory.
type changingJob struct {
	t          *testing.T
	source     connectors.Source
	sink       connectors.Sink
	result     func() []Row
	options    []sabot.SourceOption
	columns    []string
	aggregates bool // the sink gets a changing result
	bucket     objstore.Bucket

	silenceLimit time.Duration // 0: the usual one

	cancel context.CancelFunc
	ended  chan struct{} // closed when the current run has set err
	err    error
	term   uint64 // of the manifest before the current run
}

const changingJobName = "conntest"

func newChangingJob(t *testing.T, source connectors.Source, sink connectors.Sink, result func() []Row) *changingJob {
	j := &changingJob{t: t, source: source, sink: sink, result: result, columns: []string{"k", "v"}, bucket: mem.New()}
	t.Cleanup(func() {
		if j.cancel != nil {
			j.cancel()
			<-j.ended
		}
	})
	return j
}

func (j *changingJob) start(o run.Options) {
	job := sabot.NewJob(changingJobName)
	rows := job.Source("in", j.source, j.options...)
	if j.aggregates {
		rows = rows.KeyBy("k").Aggregate("sums", sabot.Sum("v").As("v"))
	}
	var columns []sabot.Expr
	for _, name := range j.columns {
		columns = append(columns, sabot.Col(name))
	}
	rows.Select(columns...).Sink("out", j.sink)

	o.Store, o.Checkpoint, o.Lanes, o.Partitions = j.bucket, 20*time.Millisecond, 1, 4
	j.term = j.manifest().GetTerm()
	ctx, cancel := context.WithCancel(silence.WithLimit(context.Background(), j.silenceLimit))
	j.cancel, j.ended = cancel, make(chan struct{})
	go func() {
		defer close(j.ended)
		_, j.err = run.Run(ctx, job, o)
	}()
}

// manifest returns the committed manifest, or nil.
func (j *changingJob) manifest() *pb.Manifest {
	store := checkpoint.Store{Bucket: j.bucket, Paths: checkpoint.NewPaths(changingJobName)}
	manifest, _, err := store.Find(context.Background())
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		j.t.Fatal(err)
	}
	return manifest
}

// awaitPublished waits until a checkpoint has recorded that all outputs are published.
func (j *changingJob) awaitPublished() {
	j.t.Helper()
	tier.Wait(j.t, "a checkpoint without waiting outputs", func() bool {
		j.mustRun()
		return len(j.manifest().GetOutputs()) == 0
	})
}

// awaitStart waits until the current run has passed the checks of its start.
func (j *changingJob) awaitStart() {
	j.t.Helper()
	tier.Wait(j.t, "the first commit", func() bool {
		j.mustRun()
		return j.manifest().GetTerm() > j.term
	})
}

// stop ends the current run with a final checkpoint.
func (j *changingJob) stop() {
	j.t.Helper()
	j.cancel()
	<-j.ended
	if !errors.Is(j.err, context.Canceled) {
		j.t.Fatalf("the job has ended with: %v", j.err)
	}
}

func (j *changingJob) hasEnded() bool {
	select {
	case <-j.ended:
		return true
	default:
		return false
	}
}

func (j *changingJob) mustRun() {
	j.t.Helper()
	if j.hasEnded() {
		j.t.Fatalf("the job has ended with: %v", j.err)
	}
}

func (j *changingJob) sorted() []Row {
	return slices.SortedFunc(slices.Values(j.result()), func(a, b Row) int { return cmp.Compare(a.K, b.K) })
}

func (j *changingJob) describe() string { return fmt.Sprintf("the rows are %v", j.sorted()) }

// await waits until the result has the given rows, or the job stops for a change, which it returns.
func (j *changingJob) await(want []Row) *connectors.ChangeError {
	j.t.Helper()
	tier.Wait(j.t, fmt.Sprintf("the rows %v, or an error", want), func() bool {
		return j.hasEnded() || slices.Equal(j.sorted(), want)
	}, j.describe)
	if !j.hasEnded() {
		return nil
	}
	// The errors of a worker reach the coordinator as text.
	for kind := connectors.Replaced; kind <= connectors.Retyped; kind++ {
		if change := (&connectors.ChangeError{Kind: kind}); j.err != nil && strings.Contains(j.err.Error(), change.Error()) {
			return change
		}
	}
	j.t.Fatalf("the job has ended without a ChangeError: %v", j.err)
	return nil
}

func (j *changingJob) mustReach(want []Row) {
	j.t.Helper()
	if j.await(want) != nil {
		j.t.Fatalf("the job has ended with: %v", j.err)
	}
}

// mustReachKeys is like mustReach, but ignores the values.
func (j *changingJob) mustReachKeys(want []Row) {
	j.t.Helper()
	tier.Wait(j.t, fmt.Sprintf("the keys of %v", want), func() bool {
		j.mustRun()
		return slices.EqualFunc(j.sorted(), want, func(a, b Row) bool { return a.K == b.K })
	}, j.describe)
}

// checkKind checks that the error describes what has happened. A system may be unable to tell a restored
// table from a replaced one, or a column with another type from another column.
func (j *changingJob) checkKind(got *connectors.ChangeError, c change) {
	j.t.Helper()
	if got.Kind.ConcernsColumn() != c.kind.ConcernsColumn() {
		j.t.Fatalf("after a %s, the job has ended with: %v", c.name, j.err)
	}
}

// advises checks that the last error names the remedy that the suite is about to apply.
func (j *changingJob) advises(remedy string) {
	j.t.Helper()
	if !strings.Contains(j.err.Error(), remedy) {
		j.t.Fatalf("the error does not say %q: %v", remedy, j.err)
	}
}
