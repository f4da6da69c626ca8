package conntest

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

// Destination is the initially empty target of a sink under test.
type Destination struct {
	Open    func() connectors.Sink                // returns a new sink for this destination
	Outputs func() map[string]string              // returns the visible outputs: content by name
	Put     func(name, content string)            // adds a foreign object; nil if that is impossible
	Foreign func(id connectors.OutputID) []string // returns foreign names that resemble the output's
}

// Sink checks that a sink publishes rows idempotently. Open returns an empty destination at each
// call. Bad maps a description of a misconfiguration to a sink that Check must refuse.
func Sink(t *testing.T, open func(t *testing.T) Destination, rows arrow.RecordBatch, bad map[string]connectors.Sink) {
	t.Helper()
	t.Run("capabilities", func(t *testing.T) {
		for _, conflict := range sinkConflicts(open(t).Open()) {
			t.Error(conflict)
		}
	})
	t.Run("same id again", func(t *testing.T) { sameID(t, open(t), rows) })
	t.Run("same id at the same time", func(t *testing.T) { sameIDConcurrently(t, open(t), rows) })
	t.Run("other ids", func(t *testing.T) { otherIDs(t, open(t), rows) })
	t.Run("in order", func(t *testing.T) { inOrder(t, open(t), rows) })
	t.Run("canceled context", func(t *testing.T) { publishCanceled(t, open(t), rows) })
	t.Run("extreme values", func(t *testing.T) { extremeValues(t, open(t), rows.Schema()) })
	t.Run("remove runs", func(t *testing.T) { removeRuns(t, open(t), rows) })
	t.Run("owners", func(t *testing.T) { owners(t, open(t), rows) })
	t.Run("check", func(t *testing.T) { check(t, open(t), rows.Schema(), bad) })
}

func firstID() connectors.OutputID {
	return connectors.OutputID{Job: "job", Run: "r1x", Sink: "out", Range: "2.80000000", Number: 7}
}

func publish(t *testing.T, s connectors.Sink, id connectors.OutputID, rows ...arrow.RecordBatch) {
	t.Helper()
	if err := s.Publish(t.Context(), connectors.NewOutput(id, rows...)); err != nil {
		t.Fatalf("Publish %s: %v", id, err)
	}
}

func sameID(t *testing.T, d Destination, rows arrow.RecordBatch) {
	publish(t, d.Open(), firstID(), rows)
	once := d.Outputs()
	if len(once) != 1 {
		t.Fatalf("one id published: outputs are %v, want one", names(once))
	}
	publish(t, d.Open(), firstID(), rows)
	if diff := cmp.Diff(once, d.Outputs()); diff != "" {
		t.Errorf("the same id published again: outputs (-want +got):\n%s", diff)
	}
	half := rows.NumRows() / 2
	a, b := rows.NewSlice(0, half), rows.NewSlice(half, rows.NumRows())
	defer a.Release()
	defer b.Release()
	publish(t, d.Open(), firstID(), a, b)
	if diff := cmp.Diff(once, d.Outputs()); diff != "" {
		t.Errorf("the same id published again, in two batches: outputs (-want +got):\n%s", diff)
	}
}

func sameIDConcurrently(t *testing.T, d Destination, rows arrow.RecordBatch) {
	var all sync.WaitGroup
	errs := make([]error, 4)
	for i := range errs {
		all.Go(func() {
			// Concurrent publishers may fence each other. Retry with backoff, as the engine does.
			for try := range 20 {
				errs[i] = d.Open().Publish(t.Context(), connectors.NewOutput(firstID(), rows))
				if errs[i] == nil || sabot.KindOf(errs[i]) == sabot.Invalid {
					return
				}
				time.Sleep(time.Duration(i+1) * time.Duration(try+1) * 5 * time.Millisecond)
			}
		})
	}
	all.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Errorf("Publish of one id, four times at once: %v", err)
	}
	if got := d.Outputs(); len(got) != 1 {
		t.Errorf("one id published four times at once: outputs are %v, want one", names(got))
	}
}

func otherIDs(t *testing.T, d Destination, rows arrow.RecordBatch) {
	ids := []connectors.OutputID{firstID()}
	for _, change := range []func(*connectors.OutputID){
		func(o *connectors.OutputID) { o.Job = "job2" },
		func(o *connectors.OutputID) { o.Run = "r2x" },
		func(o *connectors.OutputID) { o.Sink = "out2" },
		func(o *connectors.OutputID) { o.Range = "2.00000000" },
		func(o *connectors.OutputID) { o.Number = 8 },
	} {
		id := firstID()
		change(&id)
		ids = append(ids, id)
	}
	for i, id := range ids {
		publish(t, d.Open(), id, rows)
		if got := d.Outputs(); len(got) != i+1 {
			t.Fatalf("%s published after %v: outputs are %v, want %d", id, ids[:i], names(got), i+1)
		}
	}
}

// inOrder publishes a range's outputs in order, and then repeats earlier outputs, like a zombie
// process.
func inOrder(t *testing.T, d Destination, rows arrow.RecordBatch) {
	id := firstID()
	for ; id.Number < 12; id.Number++ {
		publish(t, d.Open(), id, rows)
	}
	want := d.Outputs()
	if len(want) != 5 {
		t.Fatalf("five outputs published: outputs are %v", names(want))
	}
	for id.Number = 11; id.Number >= firstID().Number; id.Number-- {
		publish(t, d.Open(), id, rows)
	}
	if diff := cmp.Diff(want, d.Outputs()); diff != "" {
		t.Errorf("the last five outputs published again: outputs (-want +got):\n%s", diff)
	}
}

func publishCanceled(t *testing.T, d Destination, rows arrow.RecordBatch) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := d.Open().Publish(ctx, connectors.NewOutput(firstID(), rows)); err == nil {
		t.Error("Publish with a canceled context: no error")
	}
}

// removeRuns publishes outputs of several jobs, sinks and runs next to foreign objects, and removes
// two runs of one job.
func removeRuns(t *testing.T, d Destination, rows arrow.RecordBatch) {
	s, ok := d.Open().(connectors.OwnedSink)
	if !ok {
		return
	}
	want := map[string]string{}
	stays := func(do func()) {
		before := d.Outputs()
		do()
		for name, body := range d.Outputs() {
			if _, there := before[name]; !there {
				want[name] = body
			}
		}
	}
	goes := 0
	// The names are prefixes of each other, to catch sinks that match by prefix.
	for _, job := range []string{"job", "job2", "jo"} {
		for _, sink := range []string{"out", "out-2", "ou"} {
			for _, run := range []string{"r1x", "r2x", "r3x", "r1"} {
				id := connectors.OutputID{Job: job, Run: run, Sink: sink, Range: "s001", Number: 12}
				if job == "job" && (run == "r1x" || run == "r2x") {
					publish(t, d.Open(), id, rows)
					goes++
					continue
				}
				stays(func() { publish(t, d.Open(), id, rows) })
			}
		}
	}
	// Foreign objects with similar names must survive as well.
	if d.Put != nil {
		id := firstID()
		for _, name := range d.Foreign(id) {
			stays(func() { d.Put(name, "foreign") })
		}
	}
	runs := []connectors.Owner{{Job: "job", Run: "r1x"}, {Job: "job", Run: "r2x"}}
	found, err := s.Published(t.Context(), runs)
	if err != nil {
		t.Fatalf("Published: %v", err)
	}
	var outputs []string
	for _, p := range found {
		outputs = append(outputs, p.Names...)
	}
	if len(outputs) != goes {
		t.Errorf("Published lists %d outputs, want %d", len(outputs), goes)
	}
	if err := s.Remove(t.Context(), outputs); err != nil {
		t.Fatalf("Remove: %v", err)
	}
	if diff := cmp.Diff(want, d.Outputs()); diff != "" {
		t.Errorf("objects after Remove (-want +got):\n%s", diff)
	}
	if again, err := s.Published(t.Context(), runs); len(again) != 0 || err != nil {
		t.Errorf("Published after Remove: %v, error %v, want nothing", again, err)
	}
}

// owners checks the transfer of a destination from one run to another.
func owners(t *testing.T, d Destination, rows arrow.RecordBatch) {
	s, ok := d.Open().(connectors.OwnedSink)
	if !ok {
		return
	}
	id := firstID()
	first := []connectors.Owner{{Job: id.Job, Run: id.Run, State: "bucket", Since: time.Unix(1, 0).UTC()}}
	second := []connectors.Owner{{Job: "another", Run: "r9x"}}
	recorded := func(want []connectors.Owner) (version string) {
		t.Helper()
		got, version, err := s.Owners(t.Context())
		if diff := cmp.Diff(want, got); diff != "" || err != nil || (version == "") != (want == nil) {
			t.Fatalf("version %q, error %v, owners (-want +got):\n%s", version, err, diff)
		}
		return version
	}
	set := func(to []connectors.Owner, version string) {
		t.Helper()
		if err := s.SetOwners(t.Context(), to, version); err != nil {
			t.Fatalf("SetOwners: %v", err)
		}
	}
	// The owner record must be updated by compare-and-swap, and be invisible to consumers.
	none := recorded(nil)
	set(first, none)
	if err := s.SetOwners(t.Context(), second, none); sabot.KindOf(err) != sabot.Retry {
		t.Errorf("SetOwners of an old version: error %v, want one of kind %s", err, sabot.Retry)
	}
	version := recorded(first)
	if got := d.Outputs(); len(got) > 0 {
		t.Errorf("a consumer sees the record: %v", names(got))
	}
	publish(t, s, id, rows)
	found, err := s.Published(t.Context(), first)
	if err != nil || len(found) != 1 || found[0].Sink != id.Sink || len(found[0].Names) != 1 || found[0].Bytes == 0 {
		t.Fatalf("Published returns %+v, error %v, want the one output", found, err)
	}
	// After the transfer, the previous owner is fenced, and its outputs can be removed.
	set(second, version)
	id.Number++
	if err := s.Publish(t.Context(), connectors.NewOutput(id, rows)); sabot.KindOf(err) != sabot.Invalid {
		t.Errorf("Publish of a run that is no longer an owner: error %v, want one of kind %s", err, sabot.Invalid)
	}
	if err := s.Remove(t.Context(), found[0].Names); err != nil {
		t.Fatalf("Remove: %v", err)
	}
	if got := d.Outputs(); len(got) > 0 {
		t.Errorf("after Remove the destination shows %v, want nothing", names(got))
	}
}

func check(t *testing.T, d Destination, schema *arrow.Schema, bad map[string]connectors.Sink) {
	if c, ok := d.Open().(connectors.Inspector); ok {
		if _, err := c.Inspect(t.Context(), connectors.InspectRequest{Env: env(), Schema: schema}); err != nil {
			t.Errorf("Inspect of a good destination: %v", err)
		}
	}
	if got := d.Outputs(); len(got) != 0 {
		t.Errorf("after Inspect the destination shows %v, want nothing", names(got))
	}
	for what, s := range bad {
		c, ok := s.(connectors.Inspector)
		if !ok {
			t.Errorf("%s: %T is not a connectors.Inspector", what, s)
			continue
		}
		if _, err := c.Inspect(t.Context(), connectors.InspectRequest{Env: env(), Schema: schema}); err == nil {
			t.Errorf("Inspect with %s: no error", what)
		} else if k := sabot.KindOf(err); k != sabot.Invalid {
			t.Errorf("Inspect with %s: kind is %s, want %s: %v", what, k, sabot.Invalid, err)
		}
	}
}

func names(m map[string]string) []string { return slices.Sorted(maps.Keys(m)) }
