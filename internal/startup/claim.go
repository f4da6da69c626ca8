package startup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/startup/ownership"
)

// claimant is a run that is about to publish to a destination.
type claimant struct {
	self       connectors.Owner
	earlier    []string // previous runs of the job in the same bucket; the run replaces their outputs
	isNew      bool     // the run is new and has published nothing
	startsOver bool     // the run was started with --fresh, and deletes the outputs of orphans
	existing   string   // RefuseExisting, AdoptExisting or ReplaceExisting
}

// isSelf reports whether o is this run or one of its predecessors.
func (c claimant) isSelf(o connectors.Owner) bool {
	return o.Job == c.self.Job && (o.Run == c.self.Run || slices.Contains(c.earlier, o.Run))
}

// isOrphan reports whether o is a run of the same job whose state was deleted from this bucket.
func (c claimant) isOrphan(o connectors.Owner) bool {
	return !c.isSelf(o) && o.Job == c.self.Job && (o.State == c.self.State || o.State == "")
}

// verdict is the outcome of a claim.
type verdict struct {
	settled bool                   // the run is already an owner
	owners  []connectors.Owner     // the owners to record
	remove  []connectors.Published // outputs to delete before the run starts
	refused []conflict             // owners that block the run; empty if the claim is granted
}

// conflict is another run that owns a destination, with any outputs that it has published.
type conflict struct {
	connectors.Owner
	outputs []connectors.Published
}

// decide resolves a claim, given the destination's owners and all their outputs. It does no I/O.
//
// A resumed run keeps its claim, and --fresh passes the claim on to the job's new run. Any other
// run would duplicate rows in the destination, so the user must choose a policy first.
func (c claimant) decide(owners []connectors.Owner, held []connectors.Published) verdict {
	var v verdict
	known := slices.ContainsFunc(owners, c.isSelf)
	for _, o := range owners {
		outputs := slices.DeleteFunc(slices.Clone(held), func(p connectors.Published) bool {
			return p.Owner.Job != o.Job || p.Owner.Run != o.Run
		})
		switch {
		case o.Job == c.self.Job && o.Run == c.self.Run:
			continue // recorded again below
		case c.isSelf(o):
			v.owners = append(v.owners, o) // its outputs are deleted once the new run is committed
		case c.isOrphan(o) && len(outputs) == 0:
			// The orphan has left nothing behind, so drop its record.
		case c.isOrphan(o) && c.startsOver, c.isNew && c.existing == ReplaceExisting:
			v.remove = append(v.remove, outputs...)
		case known || c.existing == AdoptExisting:
			v.owners = append(v.owners, o)
		default:
			v.refused = append(v.refused, conflict{o, outputs})
		}
	}
	v.owners = append(v.owners, c.self)
	return v
}

// newClaimant returns the claimant for manifest's run. old is the last committed manifest, or nil.
func newClaimant(env *Env, intent Intent, old, manifest *pb.Manifest) claimant {
	c := claimant{
		self: connectors.Owner{
			Job:   manifest.Job,
			Run:   manifest.Run,
			State: ownership.Home(env.Bucket),
			Since: env.Clock.Now().UTC().Truncate(time.Second),
		},
		isNew: old == nil || old.Run != manifest.Run || old.Cloned,
		// Invocations may overlap, and to the slower one, the other's new run looks like an orphan.
		startsOver: intent.StartOver && !intent.repairs.deletesOutput(),
		existing:   intent.Existing,
	}
	if host, err := os.Hostname(); err == nil && !strings.Contains(c.self.State, "://") {
		c.self.State += " on " + host
	}
	if old != nil {
		c.earlier = append(slices.Clone(old.OldRuns), old.Run)
	}
	return c
}

// claim registers the run as an owner of all its destinations before the first commit. It asks the
// user once to confirm every deletion: the given deletions, replaced outputs, and the outputs that
// --fresh deletes after the commit.
func claim(ctx context.Context, env *Env, intent Intent, p *plan.Plan, old, manifest *pb.Manifest,
	deletions []removal, confirmed func(context.Context) error) error {
	c := newClaimant(env, intent, old, manifest)
	var refused []error
	if intent.StartOver && old != nil {
		files, err := published(ctx, env, p, old)
		if err != nil {
			return err
		}
		deletions = append(files, deletions...)
	}
	// Examine all destinations before changing any, so that nothing is deleted if a claim fails or
	// the user declines.
	var todo []destination
	all := destinations(p, env.Job.DeadLetters)
	verdicts, errs := make([]verdict, len(all)), make([]error, len(all))
	forEach(len(all), func(i int) { verdicts[i], _, errs[i] = c.examine(ctx, all[i]) })
	for i, d := range all {
		v, err := verdicts[i], errs[i]
		if v.settled || c.canDefer(env, d, err) {
			continue
		}
		todo = append(todo, d)
		switch {
		case err != nil:
			refused = append(refused, fmt.Errorf("sink %q: %w", d.sink, err))
		case len(v.refused) > 0:
			refused = append(refused, fmt.Errorf("sink %q: %w", d.sink, c.conflictError(d.Place(), v.refused)))
		case len(v.remove) > 0:
			deletions = append(deletions, removal{place: d.Place(), outputs: v.remove})
		}
	}
	if err := errors.Join(refused...); err != nil {
		return err
	}
	if err := confirm(ctx, env, intent, lostByStartingOver(ctx, env, intent, p, old), deletions); err != nil {
		return err
	}
	// The caller may replace a table now. The new one has no owners yet, so the claim must follow.
	if err := confirmed(ctx); err != nil {
		return err
	}
	for _, d := range todo {
		if err := c.acquire(ctx, env, d); err != nil && !c.canDefer(env, d, err) {
			return fmt.Errorf("sink %q: %w", d.sink, err)
		}
	}
	return nil
}

// canDefer reports whether a failed ownership check can wait until the next start. A resumed run
// may process rows while its destination is unreachable, but a new run must know the owners.
func (c claimant) canDefer(env *Env, d destination, err error) bool {
	if k := base.KindOf(err); err == nil || c.isNew || k == base.Invalid || k == base.Corrupt {
		return false
	}
	env.Log.Warn("resuming without checking the owners of the output", "sink", d.sink, "error", err)
	return true
}

// examine reads a destination's owner record and resolves the claim without changing anything.
func (c claimant) examine(ctx context.Context, d destination) (v verdict, version string, err error) {
	owners, version, err := d.Owners(ctx)
	if err != nil {
		return v, "", err
	}
	var held []connectors.Published
	switch {
	case version == "":
		// There is no record: the destination is empty, or its record was deleted. Infer the owners
		// from file names. A resumed run is an owner even if it has not published yet.
		if held, err = d.published(ctx, nil); err != nil {
			return v, "", err
		}
		for _, p := range held {
			if !slices.Contains(owners, p.Owner) {
				owners = append(owners, p.Owner)
			}
		}
		if !c.isNew && !slices.ContainsFunc(owners, c.isSelf) {
			owners = append(owners, c.self)
		}
	case c.isNew || !slices.ContainsFunc(owners, c.isSelf):
		if held, err = d.published(ctx, owners); err != nil {
			return v, "", err
		}
	default:
		return verdict{settled: true}, version, nil
	}
	return c.decide(owners, held), version, nil
}

// claimAttempts limits the compare-and-swap attempts on an owner record.
const claimAttempts = 10

// acquire deletes the outputs that the claim replaces, then compare-and-swaps the owner record.
func (c claimant) acquire(ctx context.Context, env *Env, d destination) error {
	for attempt := 1; ; attempt++ {
		v, version, err := c.examine(ctx, d)
		if err != nil || v.settled {
			return err
		}
		if len(v.refused) > 0 { // another run has claimed the destination in the meantime
			return c.conflictError(d.Place(), v.refused)
		}
		for _, p := range v.remove {
			if err := d.remove(ctx, p.Names); err != nil {
				return err
			}
		}
		err = d.SetOwners(ctx, v.owners, version)
		if err == nil && len(v.remove) > 0 {
			return c.removeLate(ctx, d, v.remove)
		}
		if err == nil || base.KindOf(err) == base.Invalid || attempt == claimAttempts {
			return err
		}
		if err := env.Clock.Sleep(ctx, time.Duration(attempt)*100*time.Millisecond); err != nil {
			return context.Cause(ctx)
		}
	}
}

// removeLate deletes any outputs that the replaced runs published between our listing and the swap
// of the owner record, which fenced them.
func (c claimant) removeLate(ctx context.Context, d destination, replaced []connectors.Published) error {
	owners := make([]connectors.Owner, len(replaced))
	for i, p := range replaced {
		owners[i] = p.Owner
	}
	late, err := d.published(ctx, owners)
	if err != nil {
		return err
	}
	for _, p := range late {
		if err := d.remove(ctx, p.Names); err != nil {
			return err
		}
	}
	return nil
}

// conflictError lists a destination's other owners and the possible remedies.
func (c claimant) conflictError(place string, conflicts []conflict) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%s belongs to another run, and this run would add its rows to the existing output:", place)
	for _, o := range conflicts {
		fmt.Fprintf(&b, "\n  run %s of job %q", o.Run, o.Job)
		switch {
		case c.isOrphan(o.Owner) && o.State != "":
			fmt.Fprintf(&b, ", whose state is no longer in %s", o.State)
		case o.State != "":
			fmt.Fprintf(&b, ", whose state is in %s", o.State)
		}
		if len(o.outputs) > 0 { // a table with a key lists none
			b.WriteString(": " + formatOutputs(o.outputs))
		}
	}
	var ways []string
	if c.isNew { // a resumed run may have pending outputs for this destination
		ways = append(ways, "give the sink another destination")
	}
	if o := conflicts[0]; o.Job == c.self.Job && o.State != "" && !c.isOrphan(o.Owner) {
		ways = append(ways, "resume that run by setting --bucket to its bucket")
	}
	hasOutputs := slices.ContainsFunc(conflicts, func(o conflict) bool { return len(o.outputs) > 0 })
	switch {
	case c.isNew && hasOutputs:
		ways = append(ways, "keep these outputs with --existing-output=adopt",
			"delete them with --existing-output=replace")
	case c.isNew:
		ways = append(ways, "share the destination with --existing-output=adopt",
			"take it over with --existing-output=replace")
	default:
		ways = append(ways, "keep these outputs with --existing-output=adopt (this run's earlier outputs may be gone)",
			"start over and delete them with --fresh --existing-output=replace")
	}
	b.WriteString("\nYou can " + strings.Join(ways[:len(ways)-1], ", ") + ", or " + ways[len(ways)-1])
	return base.WithKind(base.Invalid, errors.New(b.String()))
}
