package run

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/internal/control/savepoint"
	"github.com/sabot-stream/sabot/internal/coord"
)

// inside sends requests to a cluster's coordinator as savepoint.Live does, but without a
// connection.
type inside struct {
	c  *cluster
	co *process
}

func (k inside) do(f func(*coord.Machine, time.Time) error, done func(*pb.Manifest) bool) error {
	var refused error
	err := k.co.driver.Load().Do(k.c.ctx, func(m *coord.Machine, now time.Time) { refused = f(m, now) })
	if err != nil || refused != nil {
		return fmt.Errorf("%w, %w", err, refused)
	}
	k.c.wait(k.co, "the change to be committed", done)
	return nil
}

func (k inside) Create(_ context.Context, id, name string) error {
	return k.do(func(m *coord.Machine, now time.Time) error { return m.Savepoint(id, name, now) },
		func(r *pb.Manifest) bool {
			p := checkpoint.PinOf(r, id)
			return p != nil && p.Written
		})
}

func (k inside) Remove(_ context.Context, id string) error {
	return k.do(func(m *coord.Machine, now time.Time) error { return m.RemovePin(id, now) }, func(r *pb.Manifest) bool {
		return checkpoint.PinOf(r, id) == nil
	})
}

func (k inside) Clone(_ context.Context, of, id, job string) error {
	return k.do(func(m *coord.Machine, now time.Time) error { return m.PinClone(of, id, job, now) },
		func(r *pb.Manifest) bool { return checkpoint.PinOf(r, id) != nil })
}

// withSavepoint runs the job on a cluster to its end. Midway it creates the savepoint "mid",
// changes the number of partitions, and clones the savepoint as job "copy".
func withSavepoint(t *testing.T, l *ledger) (*cluster, checkpoint.Store) {
	c := newCluster(t, func() *sabot.Job { return rawMeterJob(l, metering{}) })
	c.opt.Rate = 8000
	s := checkpoint.Store{Bucket: c.bucket, Paths: checkpoint.NewPaths("meters"), Clock: clock.Real()}
	for i := range 2 {
		c.worker(fmt.Sprint("worker-", i))
	}
	co := c.coordinator()
	c.wait(co, "a third of the input", func(r *pb.Manifest) bool {
		return checkpoint.RowsRead(r) > meterSplits*meterRows/3
	})
	k := inside{c, co}
	if err := k.Create(c.ctx, "s1", "mid"); err != nil {
		t.Fatal(err)
	}
	c.rescaleTo(co, 5)
	if _, err := savepoint.Clone(c.ctx, k, s, "mid", "copy"); err != nil {
		t.Fatal(err)
	}
	<-co.ended
	if co.err != nil || !co.res.Finished {
		t.Fatalf("the coordinator ended with %+v, %v", co.res, co.err)
	}
	c.wg.Wait()
	l.check()
	return c, s
}

// forget removes the outputs that a restored job publishes again.
func (l *ledger) forget(rep checkpoint.Repeated) {
	maps.DeleteFunc(l.raw, func(s string, _ []measure) bool { return publishedAgain(rep, l.ids[s]) })
	maps.DeleteFunc(l.minutes, func(s string, _ []byMeter) bool { return publishedAgain(rep, l.ids[s]) })
	maps.DeleteFunc(l.tens, func(s string, _ []byTen) bool { return publishedAgain(rep, l.ids[s]) })
}

// publishedAgain reports whether a restored job publishes the rows of an output again.
func publishedAgain(rep checkpoint.Repeated, id connectors.OutputID) bool {
	return id.Run == rep.Run &&
		(id.Number > rep.Above ||
			slices.ContainsFunc(rep.Open, func(o *pb.OutputKey) bool {
				return o.Sink == id.Sink && o.Range == id.Range && o.Number == id.Number
			}))
}

// A restored job produces the same output, once the outputs that the restore listed as repeated are
// removed. A savepoint outlives the end of the job.
func TestRestoreSavepoint(t *testing.T) {
	defer goleak.VerifyNone(t)
	l := newLedger(t)
	c, s := withSavepoint(t, l)
	manifest, rep, err := savepoint.Offline{Bucket: c.bucket, Job: "meters", Clock: clock.Real()}.Restore(c.ctx, "mid")
	if err != nil {
		t.Fatal(err)
	}
	if n := checkpoint.RowsRead(manifest); n == 0 || n >= meterSplits*meterRows {
		t.Fatalf("the savepoint has read %d rows, want a part of %d", n, meterSplits*meterRows)
	}
	l.forget(rep)
	opt := c.opt
	opt.Store, opt.Rate, opt.Partitions = c.bucket, 0, 0
	if res, err := Run(c.ctx, rawMeterJob(l, metering{}), opt); err != nil || !res.Finished {
		t.Fatalf("%+v, %v", res, err)
	}
	l.check()
	l.checkRaw()
	c.fsck()

	k := savepoint.Offline{Bucket: c.bucket, Job: "meters", Clock: clock.Real()}
	if _, err := savepoint.Remove(c.ctx, k, s, "mid"); err != nil {
		t.Fatal(err)
	}
	if _, err := savepoint.Remove(c.ctx, k, s, "mid"); sabot.KindOf(err) != sabot.Invalid {
		t.Errorf("remove a savepoint twice: %v, want an error of kind invalid", err)
	}
	for _, p := range c.manifest().Pins {
		if p.Kind != pb.PinKind_CLONE {
			t.Errorf("pin %v is left", p)
		}
	}
}

// A clone continues from the savepoint. Together with the output that the job had published by
// then, its output is complete. It never changes the original job, and does not need its objects
// once it has ended.
func TestCloneOfSavepoint(t *testing.T) {
	defer goleak.VerifyNone(t)
	l := newLedger(t)
	c, s := withSavepoint(t, l)
	pin, err := checkpoint.FindPin(c.manifest(), "mid")
	if err != nil {
		t.Fatal(err)
	}
	copied, err := s.ReadCopy(c.ctx, pin)
	if err != nil {
		t.Fatal(err)
	}
	_, rep, err := checkpoint.Restored(c.manifest(), copied, pin)
	if err != nil {
		t.Fatal(err)
	}
	k := savepoint.Offline{Bucket: c.bucket, Job: "meters", Clock: clock.Real()}
	if len(pin.Objects) > 0 { // otherwise all state was inline, and the clone borrows nothing
		if _, err := savepoint.Remove(c.ctx, k, s, c.clonePin()); sabot.KindOf(err) != sabot.Invalid {
			t.Errorf("remove the pin of a clone that has not run: %v, want an error of kind invalid", err)
		}
	}
	if _, err := savepoint.Remove(c.ctx, k, s, "mid"); err != nil { // the clone's own pin keeps its objects
		t.Fatal(err)
	}
	opt := c.opt
	opt.Store, opt.Rate, opt.Partitions, opt.As = c.bucket, 0, 0, "copy"
	before := listing(t, c)
	clone := newLedger(t)
	if res, err := Run(c.ctx, rawMeterJob(clone, metering{}), opt); err != nil || !res.Finished {
		t.Fatalf("%+v, %v", res, err)
	}
	if after := listing(t, c); after != before {
		t.Error("the clone has changed the folder of the original job")
	}
	l.forget(rep)
	maps.Copy(clone.raw, l.raw)
	maps.Copy(clone.minutes, l.minutes)
	maps.Copy(clone.tens, l.tens)
	clone.check()
	clone.checkRaw()
	c.fsck()
	if rep, err := checkpoint.Fsck(c.ctx, c.bucket, "copy"); err != nil || !rep.OK() {
		t.Errorf("fsck of the clone: %+v, %v", rep, err)
	}
	if _, err := savepoint.Remove(c.ctx, k, s, c.clonePin()); err != nil {
		t.Errorf("remove the pin of a finished clone: %v", err)
	}
	if rep, err := checkpoint.Fsck(c.ctx, c.bucket, "meters"); err != nil || rep.RetainedBytes != 0 {
		t.Errorf("with no pins left: %+v, %v", rep, err)
	}
}

func (c *cluster) clonePin() string {
	for _, p := range c.manifest().Pins {
		if p.Kind == pb.PinKind_CLONE {
			return p.Id
		}
	}
	return ""
}

// listing returns the objects in the job's folder with their sizes.
func listing(t *testing.T, c *cluster) (text string) {
	for o, err := range c.bucket.List(c.ctx, "meters/") {
		if err != nil {
			t.Fatal(err)
		}
		text += fmt.Sprintln(o.Key, o.Size)
	}
	return text
}
