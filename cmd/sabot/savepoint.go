package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/savepoint"
)

type savepointCmd struct {
	Create  savepointCreateCmd  `cmd:"" help:"Keep a job's latest checkpoint until the savepoint is removed."`
	Ls      savepointLsCmd      `cmd:"" help:"List savepoints, retained checkpoints, and checkpoints that clones depend on."`
	Restore savepointRestoreCmd `cmd:"" help:"Reset a stopped job to a savepoint or retained checkpoint, or clone a job with --to."`
	Rm      savepointRmCmd      `cmd:"" help:"Remove a savepoint, a retained checkpoint, or a checkpoint that a clone no longer needs."`
}

// editor opens the bucket and returns an editor for the job's pins. Edits go through the
// coordinator if one was given or runs the whole job on this machine,
// and otherwise directly to the bucket. The caller must close the store's bucket.
func (t liveTarget) editor(ctx context.Context) (savepoint.PinEditor, checkpoint.Store, error) {
	c, err := t.locate(ctx)
	if err != nil {
		return nil, checkpoint.Store{}, err
	}
	bucket, job, err := t.open(ctx)
	if err != nil {
		return nil, checkpoint.Store{}, err
	}
	s := checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths(job), Clock: clock.Real()}
	if len(c.Coordinator) > 0 {
		c.job = job
		return savepoint.Live{Call: c.call, Clock: clock.Real()}, s, nil
	}
	return savepoint.Offline{Bucket: bucket, Job: job, Clock: clock.Real()}, s, nil
}

// savepointName returns name, or the current time if name is empty.
func savepointName(name string) string {
	return cmp.Or(name, time.Now().UTC().Format("20060102-150405.000"))
}

type savepointCreateCmd struct {
	liveTarget `embed:""`
	Name       string `arg:"" optional:"" help:"Name of the savepoint (default: the current time)."`
}

func (c savepointCreateCmd) Run(ctx context.Context, w io.Writer) error {
	c.allow(ctx, &c.Name)
	k, s, err := c.editor(ctx)
	if err != nil {
		return err
	}
	defer s.Bucket.Close()
	name, id := savepointName(c.Name), clock.Real().Random(8)
	if err := k.Create(ctx, id, name); err != nil {
		return err
	}
	manifest, _, err := s.Read(ctx)
	if err != nil {
		return err
	}
	epoch := checkpoint.PinOf(manifest, id).GetEpoch()
	fmt.Fprintf(w, "Savepoint %s keeps checkpoint %d of job %s.\n", name, epoch, s.Paths.Job())
	return nil
}

type savepointLsCmd struct {
	target `embed:""`
	JSON   bool `help:"Print JSON."`
	Verify bool `help:"Verify the checksums of all state. By default, only the first 256 MiB are read, and the other objects need only have the right size."`
}

// pinRow is a pin in the output of savepoint ls.
type pinRow struct {
	ID         string `json:"id"`
	Kind       string `json:"kind"`
	Name       string `json:"name"`
	Checkpoint uint64 `json:"checkpoint"`
	Created    string `json:"created"`
	Bytes      int64  `json:"bytes"` // total size of its objects
	Written    bool   `json:"written"`

	Damaged []checkpoint.BadObject `json:"damaged,omitempty"`
}

func (c savepointLsCmd) Run(ctx context.Context, w io.Writer) error {
	return c.list(ctx, w, savepoint.QuickCheck)
}

// list prints the savepoints. Without --verify, it verifies the checksums of at most budget bytes.
func (c savepointLsCmd) list(ctx context.Context, w io.Writer, budget int64) error {
	bucket, job, err := c.open(ctx)
	if err != nil {
		return err
	}
	defer bucket.Close()
	store := checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths(job), Clock: clock.Real()}
	head, err := store.ReadHead(ctx)
	if err != nil {
		return err
	}
	if c.Verify {
		budget = checkpoint.Unlimited
	}
	verifier := checkpoint.NewVerifier(store, budget)
	damaged, err := savepoint.DamagedPins(ctx, store, verifier, head)
	if err != nil {
		return err
	}
	// A nil slice would be printed as null in JSON.
	rows := []pinRow{}
	for _, p := range head.Manifest.Pins {
		r := pinRow{
			ID:         p.Id,
			Kind:       checkpoint.KindName(p.Kind),
			Name:       p.Name,
			Checkpoint: p.Epoch,
			Created:    checkpoint.Instant(p.CreatedUs),
			Written:    p.Written,
			Damaged:    damaged[p.Id],
		}
		for _, o := range p.Objects {
			r.Bytes += head.Manifest.Objects[o].Size
		}
		rows = append(rows, r)
	}
	if c.JSON {
		return printJSON(w, rows)
	}
	t := newTable(w)
	t.AppendHeader(table.Row{"id", "kind", "name", "checkpoint", "created", "bytes", "usable"})
	for _, r := range rows {
		usable := "yes"
		// A clone's pin only protects objects, although it is marked as written. Other pins can be
		// restored once their copy of the manifest exists.
		switch {
		case r.Kind == checkpoint.KindName(pb.PinKind_CLONE):
			usable = "-"
		case !r.Written:
			usable = "not yet"
		case len(r.Damaged) > 0:
			usable = "damaged"
		}
		t.AppendRow(table.Row{r.ID, r.Kind, r.Name, r.Checkpoint, r.Created, r.Bytes, usable})
	}
	t.Render()
	for _, p := range head.Manifest.Pins {
		if bad := damaged[p.Id]; len(bad) > 0 {
			fmt.Fprintf(w, "The %s is damaged: %s.\n", savepoint.Label(p), checkpoint.DescribeBad(bad))
		}
	}
	if head.Lost != nil {
		fmt.Fprintf(w, "%s %s, so this list comes from its copies.\n", head.Lost.Key, head.Lost.Reason)
	}
	if verifier.Skipped() {
		fmt.Fprintln(w, "Some checksums were not verified. Add --verify to read all state.")
	}
	if head.Lost != nil || len(damaged) > 0 {
		fmt.Fprintln(w, "Run sabot recover.")
	}
	return nil
}

type savepointRmCmd struct {
	liveTarget `embed:""`
	Name       string `arg:"" optional:"" needed:"" help:"Name of the savepoint, or an id listed by sabot savepoint ls."`
}

func (c savepointRmCmd) Run(ctx context.Context, w io.Writer) error {
	if err := c.require("name", &c.Name); err != nil {
		return err
	}
	k, s, err := c.editor(ctx)
	if err != nil {
		return err
	}
	defer s.Bucket.Close()
	p, err := savepoint.Remove(ctx, k, s, c.Name)
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "Removed %s %s of checkpoint %d.\n", checkpoint.KindName(p.Kind),
		strings.TrimSpace(p.Name+" "+p.Id), p.Epoch)
	return nil
}

type savepointRestoreCmd struct {
	liveTarget `embed:""`
	Name       string `arg:"" optional:"" help:"Name of the savepoint, or an id listed by sabot savepoint ls. With --to, the default is the latest checkpoint."`
	To         string `help:"Create a clone with this name, without copying state. The original job is unchanged, and may be running." placeholder:"NAME" env:"-"`
}

// Run resets a job to a savepoint, or creates a new job from it.
func (c savepointRestoreCmd) Run(ctx context.Context, w io.Writer) error {
	if c.To != "" {
		c.allow(ctx, &c.Name)
	} else if err := c.require("name", &c.Name); err != nil {
		return err
	}
	if c.Name == "" {
		return c.cloneLatest(ctx, w)
	}
	k, s, err := c.editor(ctx)
	if err != nil {
		return err
	}
	defer s.Bucket.Close()
	// A clone does not rewind the original job, so it is allowed while that job runs.
	if c.To != "" {
		return createClone(ctx, w, k, s, c.Name, c.To)
	}
	o, ok := k.(savepoint.Offline)
	if !ok {
		return sabot.WithKind(sabot.Invalid, fmt.Errorf("job %s is running: stop it first (sabot stop), "+
			"or create a new job from the savepoint with --to", s.Paths.Job()))
	}
	manifest, rep, err := o.Restore(ctx, c.Name)
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "Job %s will resume from %s, with %d rows read, when it is started.\n", manifest.Job, c.Name,
		checkpoint.RowsRead(manifest))
	// A restore does not withdraw published outputs, so warn about the duplicates.
	fmt.Fprintf(w, "Output that run %s has published since will be published again: numbers above %d", rep.Run,
		rep.Above)
	for _, o := range rep.Open {
		fmt.Fprintf(w, ", and number %d of %s %s", o.Number, o.Sink, o.Range)
	}
	fmt.Fprintln(w, ". An Iceberg table gets no duplicates: the next start rolls it back.")
	for _, sink := range manifest.Rewound {
		if checkpoint.ResultOf(manifest, sink).GetComplete() {
			fmt.Fprintf(w, "The next start replaces all rows in the destination of sink %q with the restored result. "+
				"To keep other rows there, start with --existing-output=adopt.\n", sink)
		}
	}
	return nil
}

// createClone creates a job from a pin of another job.
func createClone(ctx context.Context, w io.Writer, k savepoint.PinEditor, s checkpoint.Store, pin, job string) error {
	manifest, err := savepoint.Clone(ctx, k, s, pin, job)
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "Created job %s from %s of job %s, with %d rows read. Start it with --as %s.\n",
		job, pin, s.Paths.Job(), checkpoint.RowsRead(manifest), job)
	return nil
}

// cloneLatest clones the latest checkpoint. A temporary savepoint protects it from garbage
// collection.
func (c savepointRestoreCmd) cloneLatest(ctx context.Context, w io.Writer) error {
	k, s, err := c.editor(ctx)
	if err != nil {
		return err
	}
	defer s.Bucket.Close()
	id := clock.Real().Random(8)
	if err := k.Create(ctx, id, "clone-"+id); err != nil {
		return err
	}
	err = createClone(ctx, w, k, s, id, c.To)
	if rmErr := k.Remove(ctx, id); rmErr != nil {
		fmt.Fprintf(w, "Savepoint clone-%s could not be removed and is no longer needed: %v\n", id, rmErr)
	}
	return err
}
