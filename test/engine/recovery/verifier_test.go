package recovery

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors/tick"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/control/savepoint"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// verifiedJob counts ticks. It has a savepoint, whose copy a test can remove without stopping the job.
type verifiedJob struct {
	*testing.T
	inner  *mem.Bucket
	bucket *fault.Bucket // records the job's requests
	store  checkpoint.Store
	every  time.Duration
}

func newVerifiedJob(t *testing.T, every time.Duration) *verifiedJob {
	j := &verifiedJob{T: t, inner: mem.New(), every: every}
	j.store = checkpoint.Store{Bucket: j.inner, Paths: checkpoint.NewPaths("j"), Clock: clock.Real()}
	_, err := run.Run(t.Context(), j.job(), run.Options{Store: j.inner, UntilIdle: true, Lanes: 1, Partitions: 1})
	offline := savepoint.Offline{Bucket: j.inner, Job: "j", Clock: clock.Real()}
	if err := errors.Join(err, offline.Create(t.Context(), "s", "saved")); err != nil {
		t.Fatal(err)
	}
	j.bucket = fault.Wrap(j.inner, nil)
	return j
}

func (j *verifiedJob) job() *sabot.Job {
	job := sabot.NewJob("j")
	job.Source("ticks", tick.Source{Every: j.every}).KeyBy("at").
		Aggregate("counts", sabot.Count().As("n")).View("counts")
	return job
}

func (j *verifiedJob) manifest() *pb.Manifest {
	manifest, _, err := j.store.Read(j.Context())
	if err != nil {
		j.Fatal(err)
	}
	return manifest
}

// loseCopy deletes the savepoint's copy, and returns a function that puts it back.
func (j *verifiedJob) loseCopy() (repair func()) {
	key := j.store.Paths.Copy(checkpoint.PinOf(j.manifest(), "s"))
	body, _, err := j.inner.Get(j.Context(), key)
	if err := errors.Join(err, j.inner.Delete(j.Context(), key)); err != nil {
		j.Fatal(err)
	}
	return func() {
		if err := j.inner.Put(j.Context(), key, body); err != nil {
			j.Fatal(err)
		}
	}
}

// start runs the job until the test ends.
func (j *verifiedJob) start() {
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() {
		_, err := run.Run(ctx, j.job(), run.Options{Store: j.bucket, Lanes: 1, RetainEvery: 7 * time.Second})
		ended <- err
	}()
	j.Cleanup(func() {
		stop()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			j.Errorf("the job has ended with %v", err)
		}
	})
	synctest.Wait()
}

// requests counts the listings and all requests from the given call on, except for pulses.
func (j *verifiedJob) requests(from int) (lists, all int) {
	for _, c := range j.bucket.Calls()[from:] {
		if c.Key == j.store.Paths.Pulse() {
			continue
		}
		all++
		if c.Op == fault.List {
			lists++
		}
	}
	return lists, all
}

// The job compacts its state and rotates retained checkpoints while it verifies them.
func TestBusyJobVerifiesItsObjects(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		j := newVerifiedJob(t, time.Second)
		j.start()
		from := len(j.bucket.Calls())
		for range 200 {
			time.Sleep(time.Second)
			if damage := j.manifest().Damage; damage != nil {
				t.Fatalf("a false alarm: %v", damage)
			}
		}
		if lists, all := j.requests(from); lists == 0 || 100*lists > all {
			t.Errorf("%d of %d requests verify objects, want some, and at most 1%%", lists, all)
		}

		repair := j.loseCopy()
		time.Sleep(time.Minute)
		problems := strings.Join(health.Assess(j.manifest(), time.Now()).Problems, "\n")
		if !strings.Contains(problems, "j/copies/") || !strings.Contains(problems, "sabot recover") {
			t.Errorf("the job's problems are %q, want the copy and the remedy", problems)
		}
		repair()
		time.Sleep(2 * time.Minute)
		if damage := j.manifest().Damage; damage != nil {
			t.Errorf("after the repair: %v", damage)
		}
	})
}

func TestIdleJobVerifiesItsObjectsHourly(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		j := newVerifiedJob(t, 1000*time.Hour)
		j.start()
		time.Sleep(90 * time.Second) // between two reads of REQUESTS
		from := len(j.bucket.Calls())
		time.Sleep(time.Hour)
		if lists, all := j.requests(from); lists != 1 || all != 1+60 {
			t.Errorf("got the requests %v, want one listing and 60 reads of REQUESTS", j.bucket.Calls()[from:])
		}
		j.loseCopy()
		time.Sleep(time.Hour)
		if j.manifest().Damage.GetObjects() != 1 {
			t.Errorf("got the damage %v, want one object", j.manifest().Damage)
		}
	})
}

func TestIdleInvocationsVerifyTheirObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newVerifiedJob(t, 1000*time.Hour)
		j.loseCopy()
		invocations, reported := 0, 0
		for reported < 2 && invocations < 250 { // later invocations must keep the alarm raised
			res, err := run.Invoke(t.Context(), j.job(), run.Options{Store: j.bucket, Lanes: 1})
			if err != nil {
				t.Fatal(err)
			}
			invocations++
			reported += int(res.DamagedObjects)
			time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute)))
		}
		if lists, all := j.requests(0); reported < 2 || 100*lists > all {
			t.Errorf("%d invocations have reported damage %d times, with %d listings in %d requests", invocations,
				reported, lists, all)
		}
	})
}
