package savepoint

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

// Action is what a recovery does with the job's state.
type Action int

// The actions, from the least to the most drastic.
const (
	Keep      Action = iota // the last checkpoint is intact
	GoBack                  // restore an earlier manifest
	StartOver               // discard the state, and read all sources again
)

// Diagnosis describes the damage to a job, and how to recover from it.
type Diagnosis struct {
	checkpoint.Head
	Bad    []checkpoint.BadObject            // objects that the job needs to resume, including CURRENT
	Pins   map[string][]checkpoint.BadObject // damaged pins by id; the recovery removes them
	Plan   []checkpoint.BadObject            // damaged copies of a plan that is known; the recovery replaces them
	Action Action
	Target *pb.Manifest // the manifest to go back to; nil for other actions
	Pin    *pb.Pin      // its pin; nil for BACKUP

	fromStart bool
	verifier  *checkpoint.Verifier
}

// Intact reports whether there is nothing to recover from.
func (d *Diagnosis) Intact() bool { return d.Action == Keep && len(d.Pins) == 0 && len(d.Plan) == 0 }

// Diagnose verifies all state of a job, and finds its newest intact manifest. With fromStart, it
// chooses StartOver regardless. It changes nothing, and is safe while the job runs.
func (o Offline) Diagnose(ctx context.Context, fromStart bool) (*Diagnosis, error) {
	s := store(o.Bucket, o.Job, o.Clock)
	return diagnose(ctx, s, checkpoint.NewVerifier(s, checkpoint.Unlimited), fromStart)
}

func diagnose(ctx context.Context, s checkpoint.Store, verifier *checkpoint.Verifier,
	fromStart bool) (d *Diagnosis, err error) {
	d = &Diagnosis{fromStart: fromStart, verifier: verifier}
	if d.Head, err = s.ReadHead(ctx); err != nil {
		return nil, err
	}
	if d.Lost != nil {
		d.Bad = []checkpoint.BadObject{*d.Lost}
	} else if d.Bad, err = damageOf(ctx, s, verifier, d.Manifest); err != nil {
		return nil, err
	} else if err := d.checkPlan(ctx, s); err != nil {
		return nil, err
	}
	if d.Pins, err = DamagedPins(ctx, s, verifier, d.Head); err != nil {
		return nil, err
	}
	switch {
	case fromStart:
		d.Action = StartOver
	case len(d.Bad) > 0:
		err = d.findTarget(ctx, s)
	}
	return d, err
}

// checkPlan adds the damaged objects of the definition that CURRENT names.
func (d *Diagnosis) checkPlan(ctx context.Context, s checkpoint.Store) error {
	bad, err := s.CheckDefinition(ctx, d.Manifest)
	if err != nil {
		return err
	}
	if !d.PlanLost {
		d.Plan, err = s.StillNeeded(ctx, bad)
		return err
	}
	if len(bad) == 0 {
		return base.WithKind(base.Retry, fmt.Errorf("job %s has changed meanwhile: run the command again", s.Paths.Job()))
	}
	d.Bad = append(bad, d.Bad...)
	return nil
}

// damageOf returns the damaged objects of CURRENT, even if the job is running.
func damageOf(ctx context.Context, s checkpoint.Store, verifier *checkpoint.Verifier,
	manifest *pb.Manifest) ([]checkpoint.BadObject, error) {
	bad, err := verifier.Check(ctx, manifest)
	if err != nil {
		return nil, err
	}
	return s.StillNeeded(ctx, bad)
}

// DamagedPins returns the damaged objects of each savepoint and retained checkpoint that has any, by
// the id of its pin. It is safe while the job runs.
func DamagedPins(ctx context.Context, s checkpoint.Store, verifier *checkpoint.Verifier,
	head checkpoint.Head) (map[string][]checkpoint.BadObject, error) {
	damaged := map[string][]checkpoint.BadObject{}
	for _, p := range slices.Backward(head.Manifest.Pins) { // the newest first, in case the budget runs out
		if !p.Written || p.Kind == pb.PinKind_CLONE {
			continue
		}
		_, bad, err := verifier.CheckPin(ctx, p)
		if err == nil && head.Lost == nil {
			bad, err = s.StillNeeded(ctx, bad)
		}
		if err != nil {
			return nil, err
		}
		if len(bad) > 0 {
			damaged[p.Id] = bad
		}
	}
	return damaged, nil
}

// findTarget chooses the newest intact manifest that the job can go back to, or else StartOver.
func (d *Diagnosis) findTarget(ctx context.Context, s checkpoint.Store) error {
	d.Action = StartOver
	consider := func(manifest *pb.Manifest, pin *pb.Pin) {
		// The outputs of another run were removed, and a manifest that starts over has no state.
		restorable := manifest.Run == d.Manifest.Run && !manifest.Recovery.GetFromStart()
		if restorable && (d.Target == nil || checkpoint.CompareCommits(manifest, d.Target) > 0) {
			d.Action, d.Target, d.Pin = GoBack, manifest, pin
		}
	}
	for _, p := range d.Manifest.Pins {
		if !p.Written || p.Kind == pb.PinKind_CLONE || p.Abandoned || d.Pins[p.Id] != nil {
			continue
		}
		copied, err := s.ReadCopy(ctx, p)
		if err != nil {
			return err
		}
		consider(copied, p)
	}
	backup, err := s.ReadBackup(ctx)
	if backup == nil {
		return err
	}
	bad, err := d.verifier.Check(ctx, backup)
	if len(bad) == 0 && err == nil {
		consider(backup, nil)
	}
	return err
}

// Next returns the manifest that the recovery commits, and the outputs that a job which goes back
// will publish again.
func (d *Diagnosis) Next(now time.Time) (next *pb.Manifest, repeated checkpoint.Repeated, err error) {
	switch d.Action {
	case Keep:
		next = checkpoint.TakeOver(d.Manifest)
		next.Damage = nil
		if len(d.Plan) > 0 {
			next.Definition = nil // the commit writes it again
		}
	case StartOver:
		next = checkpoint.Emptied(d.Manifest, now)
	case GoBack:
		pin := d.Pin
		if pin == nil {
			pin = &pb.Pin{Epoch: d.Target.Epoch}
		}
		if next, repeated, err = checkpoint.Restored(d.Manifest, d.Target, pin); err != nil {
			return nil, repeated, err
		}
		next.Recovery = &pb.Recovery{}
		// BACKUP may be the first manifest of the run. A run that has not begun may be replaced, along
		// with its outputs.
		next.Checkpointed = true
	}
	checkpoint.DropPins(next, func(p *pb.Pin) bool { return d.Pins[p.Id] != nil })
	return next, repeated, nil
}

// Recover carries out a diagnosis that the user has confirmed. The job must be stopped. If it has
// changed so that the diagnosis no longer holds, Recover changes nothing and returns a Retry error.
func (o Offline) Recover(ctx context.Context, confirmed *Diagnosis) error {
	err := o.lock(ctx, func(s checkpoint.Store) error {
		// The verifier remembers the objects that it has read, so this costs little.
		d, err := diagnose(ctx, s, confirmed.verifier, confirmed.fromStart)
		if err != nil {
			return err
		}
		if d.Action != confirmed.Action || d.Target.GetNonce() != confirmed.Target.GetNonce() ||
			len(d.Pins) != len(confirmed.Pins) {
			return base.WithKind(base.Retry, fmt.Errorf("job %s has changed meanwhile: run the command again", o.Job))
		}
		if d.Action != StartOver {
			if err := checkNoStartOver(ctx, s, d.Manifest); err != nil {
				return err
			}
		}
		next, _, err := d.Next(o.Clock.Now())
		if err != nil {
			return err
		}
		t := &term{s, d.Manifest, d.Version}
		return t.commit(ctx, next)
	})
	if held, ok := errors.AsType[*objstore.HeldError](err); ok {
		return base.WithKind(base.Fenced, fmt.Errorf("job %s: %w; stop the job first", o.Job, held))
	}
	return err
}
