package removal

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"

	"github.com/dustin/go-humanize/english"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/internal/startup/ownership"
)

// inventory lists what a job has in other systems.
type inventory struct {
	items []item
	kept  []string    // descriptions of what stays
	open  []io.Closer // the sinks
}

// item is something to remove.
type item struct {
	name   string
	remove func(context.Context) error // idempotent
	advice string                      // follows the error of remove
}

func (i *inventory) close() {
	for _, sink := range i.open {
		_ = sink.Close() // it has published nothing
	}
}

var errNoProgram = errors.New("only the job's name was given")

// findItems returns an error unless it can reach everything that must be removed, so that a missing
// password does not leave a job half removed.
func (c Command) findItems(ctx context.Context, manifest *pb.Manifest) (found inventory, err error) {
	if ownership.IsElsewhere(manifest.Instance, c.Home) && !c.Claim {
		found.kept = []string{fmt.Sprintf("all that the job has in other systems, which belongs to bucket %s; if you "+
			"have moved that bucket here, add --claim", manifest.Instance.Home)}
		return found, nil
	}
	env := connectors.Env{Job: manifest.Job, Run: manifest.Run, Instance: manifest.Instance.GetId(),
		Log: slog.New(slog.DiscardHandler), Now: c.Store.Clock.Now}
	p, unattached := c.attach(manifest)
	if unattached != nil && c.DeleteRows {
		return found, invalid("--delete-rows needs the job file that was last started, but %v. For SQL, sabot script "+
			"prints it", unattached)
	}
	err = c.addResources(ctx, &found, manifest, ownership.Needs(p, env))
	if unattached != nil {
		for _, n := range manifest.Described {
			if n.Publishes {
				found.kept = append(found.kept, fmt.Sprintf("the rows in %s and the job's notes there, because %v",
					n.Location, unattached))
			}
		}
		return found, err
	}
	req := connectors.ReleaseRequest{Env: env, Runs: append(slices.Clone(manifest.OldRuns), manifest.Run)}
	for _, n := range p.Nodes {
		if source, ok := n.Impl.(connectors.Releaser); ok && n.Source != nil {
			c.addNotes(&found, n.Name, connectors.OfSource(source).Location, source, req)
		} else if n.Publishes() {
			err = errors.Join(err, c.addSink(ctx, &found, n.Name, n.Impl.(connectors.Sink), n.IsMirrored(), req))
		}
	}
	if c.DeadLetters != nil {
		err = errors.Join(err, c.addSink(ctx, &found, startup.DeadLetters, c.DeadLetters, false, req))
	}
	return found, err
}

// attach returns the job's plan with its connectors. If they are not available, it returns an empty plan and
// the reason.
func (c Command) attach(manifest *pb.Manifest) (*plan.Plan, error) {
	if c.Attach == nil {
		return &plan.Plan{}, errNoProgram
	}
	p, err := startup.CommittedPlan(manifest)
	if err == nil {
		p, err = c.Attach(p)
	}
	if err != nil {
		return &plan.Plan{}, fmt.Errorf("the job file does not fit (%w)", err)
	}
	return p, nil
}

func (c Command) addResources(ctx context.Context, found *inventory, manifest *pb.Manifest,
	needs []ownership.Need) error {
	var errs []error
	for _, r := range manifest.Instance.GetResources() {
		name := checkpoint.DescribeResource(r)
		if r.Borrowed || slices.Contains(c.Forget, r.Name) {
			found.kept = append(found.kept, name)
			continue
		}
		advice := fmt.Sprintf(". You can also remove it yourself (%s), and add --forget %s", r.Removal, r.Name)
		admin := ownership.AdminOf(r, needs, c.Reconnectors)
		if admin == nil {
			errs = append(errs, invalid("cannot reach %s: name the job file that was last started, with the variables "+
				"that it needs%s", name, advice))
			continue
		}
		wasClaimed, err := ownership.WasClaimed(ctx, admin, r, manifest)
		if err == nil {
			_, err = admin.IsTaken(ctx, ownership.Recorded(r))
		}
		if err != nil {
			errs = append(errs, invalid("cannot reach %s: %v%s", name, err, advice))
			continue
		}
		if wasClaimed {
			found.kept = append(found.kept, name+", which another job has read since this one")
			continue
		}
		remove := func(ctx context.Context) error { return admin.Remove(ctx, ownership.Recorded(r)) }
		found.items = append(found.items, item{name, remove, advice})
	}
	return errors.Join(errs...)
}

// addNotes adds what a source or sink has noted about the job in its system.
func (c Command) addNotes(found *inventory, node, place string, r connectors.Releaser, req connectors.ReleaseRequest) {
	name := "the job's notes in " + place
	if slices.Contains(c.Forget, node) {
		found.kept = append(found.kept, name)
		return
	}
	if req.DeleteRows {
		name = "all rows in " + place
	}
	release := func(ctx context.Context) error { return r.Release(ctx, req) }
	found.items = append(found.items, item{name, release, skipAdvice(node)})
}

func skipAdvice(node string) string { return ". To leave that as it is, add --forget " + node }

// addSink adds the job's claim on a destination, its notes there, and on request its rows.
func (c Command) addSink(ctx context.Context, found *inventory, node string, sink connectors.Sink, isMirrored bool,
	req connectors.ReleaseRequest) (err error) {
	if closer, ok := sink.(io.Closer); ok {
		found.open = append(found.open, closer)
	}
	place := sink.Capabilities().Location
	if slices.Contains(c.Forget, node) {
		found.kept = append(found.kept, "everything in "+place)
		return nil
	}
	var held claim
	if !isMirrored {
		held, err = examineClaim(ctx, sink, req)
	} else if c.DeleteRows {
		held, err = examineMirrored(ctx, sink, req)
	}
	if err != nil {
		return invalid("cannot reach %s: %v%s", place, err, skipAdvice(node))
	}
	// The rows of a sink with a key are not among its outputs.
	_, listsOutputs := sink.(connectors.OwnedSink)
	listsOutputs = listsOutputs && len(sink.Capabilities().Key) == 0
	releaser, isReleaser := sink.(connectors.Releaser)
	switch {
	case !c.DeleteRows:
		found.kept = append(found.kept, "the rows in "+place+" (--delete-rows deletes them)")
	case listsOutputs:
		name := fmt.Sprintf("%s in %s", english.Plural(len(held.outputs), "file", ""), place)
		remove := func(ctx context.Context) error { return removeOutputs(ctx, sink.(connectors.OwnedSink), req) }
		found.items = append(found.items, item{name, remove, skipAdvice(node)})
	case held.isShared:
		found.kept = append(found.kept, "the rows in "+place+", because another job writes there too")
	case isReleaser:
		req.DeleteRows = true
	default:
		found.kept = append(found.kept, "the rows in "+place+", which cannot be taken back")
	}
	// While its files stay, the claim keeps a new job from adding the same rows again.
	if held.isClaimed && (c.DeleteRows || len(held.outputs) == 0) {
		giveUp := func(ctx context.Context) error { return giveUpClaim(ctx, sink.(connectors.ClaimedSink), req) }
		found.items = append(found.items, item{"the job's claim on " + place, giveUp, skipAdvice(node)})
	}
	if isReleaser {
		c.addNotes(found, node, place, releaser, req)
	}
	return nil
}
