package teardown

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/internal/startup/ownership"
)

// Inventory lists what a job has in other systems.
type Inventory struct {
	Kept []string // describes what stays; a removal may append to it
	// IsPartial means that a process with the job's program and network might find more.
	IsPartial bool

	items   []item
	removed []string
	open    []io.Closer // the sinks
}

// item is something to remove.
type item struct {
	name   string
	remove func(context.Context) error // idempotent
	advice string                      // follows the error of remove
}

// Names describes the objects to remove.
func (i *Inventory) Names() (names []string) {
	for _, item := range i.items {
		names = append(names, item.name)
	}
	return names
}

// Close closes the connections of the survey.
func (i *Inventory) Close() {
	for _, sink := range i.open {
		_ = sink.Close() // it has published nothing
	}
}

func (i *Inventory) remove(ctx context.Context) error {
	for _, item := range i.items {
		if err := item.remove(ctx); err == nil {
			i.removed = append(i.removed, item.name)
		} else if !errors.Is(err, connectors.ErrNotOwner) {
			return fmt.Errorf("remove %s: %w%s", item.name, err, item.advice)
		}
	}
	return nil
}

// report describes a completed removal in a form that the bucket may store.
func (i *Inventory) report() string {
	return strings.ToValidUTF8(secret.Redact(List("Deleted", i.removed)+List("Kept", i.Kept)), "\uFFFD")
}

// List returns a heading with indented lines, or "" if there are no lines.
func List(heading string, lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	return fmt.Sprintf("%s:\n  %s\n", heading, strings.Join(slices.Compact(slices.Clone(lines)), "\n  "))
}

// survey is the state of one call of Survey.
type survey struct {
	Job
	request.Action
	manifest *pb.Manifest // may be nil
	env      connectors.Env
	failures map[[2]string]error // by system and server
	found    *Inventory
}

// Survey returns an inventory, which the caller must close. It fails unless it can reach everything
// that the manifest lists, so that a missing password does not leave a job half removed. The
// manifest may be nil.
func (j Job) Survey(ctx context.Context, a request.Action, manifest *pb.Manifest) (*Inventory, error) {
	if ownership.IsElsewhere(manifest.GetInstance(), j.Home) && !a.Claim {
		return &Inventory{IsPartial: true, Kept: []string{fmt.Sprintf("all that the job has in other systems, which "+
			"belongs to bucket %s; if you have moved that bucket here, add --claim", manifest.Instance.Home)}}, nil
	}
	name := j.Store.Paths.Job()
	s := survey{Job: j, Action: a, manifest: manifest, failures: map[[2]string]error{}, found: &Inventory{}}
	s.env = connectors.Env{Job: name, Run: manifest.GetRun(), Log: slog.New(slog.DiscardHandler), Now: j.Store.Clock.Now,
		Instance: cmp.Or(manifest.GetInstance().GetId(), ownership.NewID(name, j.Bucket))}
	if err := s.addAll(ctx); err != nil {
		s.found.Close()
		return nil, err
	}
	return s.found, nil
}

func (s *survey) addAll(ctx context.Context) error {
	var declared []ownership.Need
	if s.Program.Outline != nil {
		declared = ownership.Needs(s.Program.Outline, s.env)
	} else if s.manifest.GetInstance().GetId() == "" {
		s.found.IsPartial = true
		s.found.Kept = append(s.found.Kept, "any replication slot of a deleted job of this name, because finding it "+
			"takes the job file and its variables")
	}
	p, unattached := s.attach()
	if hasRun := s.manifest.GetFingerprint() != ""; unattached != nil && s.DeleteRows && hasRun {
		return invalid("--delete-rows needs the job file that was last started, but %v. For SQL, sabot script "+
			"prints it", unattached)
	}
	// An edited script that has never started still has the credentials of its sources.
	err := s.addRecorded(ctx, append(ownership.Needs(p, s.env), declared...))
	err = errors.Join(err, s.addUnrecorded(ctx, declared))
	if unattached != nil {
		for _, n := range s.manifest.GetDescribed() {
			if n.Publishes {
				s.found.IsPartial = true
				s.found.Kept = append(s.found.Kept, fmt.Sprintf("the rows in %s and the job's notes there, because %v",
					n.Location, unattached))
			}
		}
		return err
	}
	req := connectors.ReleaseRequest{Env: s.env, Runs: append(slices.Clone(s.manifest.OldRuns), s.manifest.Run)}
	for _, n := range p.Nodes {
		if source, ok := n.Impl.(connectors.Releaser); ok && n.Source != nil {
			s.addNotes(n.Name, connectors.OfSource(source).Location, source, req)
		} else if n.Publishes() {
			err = errors.Join(err, s.addSink(ctx, n.Name, n.Impl.(connectors.Sink), n.IsMirrorSink(), req))
		}
	}
	if sink := s.Program.DeadLetters; sink != nil {
		err = errors.Join(err, s.addSink(ctx, startup.DeadLetters, sink, false, req))
	}
	return err
}

// attach returns the job's plan with its connectors. If they are not available, it returns an empty plan and
// the reason.
func (s *survey) attach() (*plan.Plan, error) {
	switch {
	case s.manifest == nil:
		return &plan.Plan{}, errors.New("the job has no plan")
	case s.Attach == nil:
		return &plan.Plan{}, errors.New("only the job's name was given")
	}
	p, err := checkpoint.PlanOf(s.manifest)
	if err == nil {
		p, err = s.Attach(p)
	}
	if err != nil {
		return &plan.Plan{}, fmt.Errorf("the job file does not fit (%w)", err)
	}
	return p, nil
}

// addNotes adds what a source or sink has noted about the job in its system.
func (s *survey) addNotes(node, place string, r connectors.Releaser, req connectors.ReleaseRequest) {
	name := "the job's notes in " + place
	if slices.Contains(s.Forget, node) {
		s.found.Kept = append(s.found.Kept, name)
		return
	}
	if req.DeleteRows {
		name = "all rows in " + place
	}
	release := func(ctx context.Context) error { return r.Release(ctx, req) }
	s.found.items = append(s.found.items, item{name, release, skipAdvice(node)})
}

func skipAdvice(node string) string { return ". To leave that as it is, add --forget " + node }

// addSink adds the job's claim on a destination, its notes there, and on request its rows.
func (s *survey) addSink(ctx context.Context, node string, sink connectors.Sink, isMirrored bool,
	req connectors.ReleaseRequest) (err error) {
	if closer, ok := sink.(io.Closer); ok {
		s.found.open = append(s.found.open, closer)
	}
	place := sink.Capabilities().Location
	if slices.Contains(s.Forget, node) {
		s.found.Kept = append(s.found.Kept, "everything in "+place)
		return nil
	}
	var held claim
	if !isMirrored {
		held, err = examineClaim(ctx, sink, req)
	} else if s.DeleteRows {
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
	case !s.DeleteRows:
		s.found.Kept = append(s.found.Kept, "the rows in "+place+" (--delete-rows deletes them)")
	case listsOutputs:
		name := fmt.Sprintf("%s in %s", english.Plural(len(held.outputs), "file", ""), place)
		remove := func(ctx context.Context) error { return removeOutputs(ctx, sink.(connectors.OwnedSink), req) }
		s.found.items = append(s.found.items, item{name, remove, skipAdvice(node)})
	case held.isShared:
		s.found.Kept = append(s.found.Kept, "the rows in "+place+", because another job writes there too")
	case isReleaser:
		req.DeleteRows = true
	default:
		s.found.Kept = append(s.found.Kept, "the rows in "+place+", which cannot be taken back")
	}
	// While its files stay, the claim keeps a new job from adding the same rows again.
	if held.isClaimed && (s.DeleteRows || len(held.outputs) == 0) {
		giveUp := func(ctx context.Context) error { return giveUpClaim(ctx, sink.(connectors.ClaimedSink), req) }
		s.found.items = append(s.found.items, item{"the job's claim on " + place, giveUp, skipAdvice(node)})
	}
	if isReleaser {
		s.addNotes(node, place, releaser, req)
	}
	return nil
}
