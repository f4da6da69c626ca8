package startup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// destination is a sink location that records which runs own it.
type destination struct {
	sink string
	connectors.ClaimedSink
}

// published returns the outputs of some runs as connectors.OwnedSink does, or nil if the sink
// cannot list them.
func (d destination) published(ctx context.Context, runs []connectors.Owner) ([]connectors.Published, error) {
	if s, ok := d.ClaimedSink.(connectors.OwnedSink); ok {
		return s.Published(ctx, runs)
	}
	return nil, nil
}

// remove deletes outputs that published has returned.
func (d destination) remove(ctx context.Context, names []string) error {
	return d.ClaimedSink.(connectors.OwnedSink).Remove(ctx, names)
}

// DeadLetters is the sink name used for dead letters.
const DeadLetters = "dead-letters"

// destinations returns the distinct destinations of the job's committed sinks.
func destinations(p *plan.Plan, deadLetterSink connectors.Sink) (out []destination) {
	add := func(name string, sink any) {
		s, ok := sink.(connectors.ClaimedSink)
		if ok && !slices.ContainsFunc(out, func(d destination) bool { return d.Place() == s.Place() }) {
			out = append(out, destination{name, s})
		}
	}
	for _, n := range p.Nodes {
		if n.Publishes() && !n.IsMirrorSink() { // the plan records the claims of a mirror
			add(n.Name, n.Impl)
		}
	}
	add(DeadLetters, deadLetterSink)
	return out
}

func placeOf(sink *plan.Node) string {
	return cmp.Or(sink.Sink.Identity, fmt.Sprintf("the destination of %q", sink.Name))
}

// removal lists the outputs to delete from one destination.
type removal struct {
	place   string
	outputs []connectors.Published // nil: all rows of a table or topic
	// isMirrored means that the rows cannot be kept, because the destination must equal a table.
	isMirrored bool
	isOutgrown bool // the table itself is replaced; see connectors.Recreator
}

// shownNames limits the file names in a message.
const shownNames = 3

// String summarizes the removal in one line.
func (r removal) String() string {
	if r.isOutgrown {
		return r.place + ": the table with all its rows, because the job's columns no longer fit it"
	}
	if r.isMirrored {
		return r.place + ": all rows, whoever wrote them"
	}
	if r.outputs == nil {
		return r.place + ": all rows, whoever wrote them (--existing-output=adopt keeps them)"
	}
	return r.place + ": " + formatOutputs(r.outputs)
}

func formatOutputs(outputs []connectors.Published) string {
	var names []string
	bytes := int64(0)
	for _, p := range outputs {
		names = append(names, p.Names...)
		bytes += p.Bytes
	}
	slices.Sort(names)
	shown := names[:min(len(names), shownNames)]
	text := fmt.Sprintf("%s (%s), %s", plural(int64(len(names)), "file"), humanize.Bytes(uint64(bytes)),
		strings.Join(shown, ", "))
	if more := len(names) - len(shown); more > 0 {
		text += fmt.Sprintf(" and %s more", humanize.Comma(int64(more)))
	}
	return text
}

func removals(of []removal) string {
	lines := make([]string, len(of))
	for i, r := range of {
		lines[i] = r.String()
	}
	return strings.Join(lines, "\n  ")
}

// published returns the outputs of manifest's run and its predecessors, which --fresh deletes.
func published(ctx context.Context, env *Env, p *plan.Plan, manifest *pb.Manifest) ([]removal, error) {
	var runs []connectors.Owner
	for _, run := range append(slices.Clone(manifest.OldRuns), manifest.Run) {
		runs = append(runs, connectors.Owner{Job: manifest.Job, Run: run})
	}
	var out []removal
	for _, d := range destinations(p, env.Job.DeadLetters) {
		outputs, err := d.published(ctx, runs)
		if err != nil {
			return nil, fmt.Errorf("sink %q: list the outputs that --fresh would delete: %w", d.sink, err)
		}
		if len(outputs) > 0 {
			out = append(out, removal{place: d.Place(), outputs: outputs})
		}
	}
	return out, nil
}

// StartOverDeletes returns a clause that lists the outputs that --fresh would delete, or "" if
// there are none.
func StartOverDeletes(ctx context.Context, env *Env, p *plan.Plan, manifest *pb.Manifest) string {
	deletions, err := published(ctx, env, p, manifest)
	for _, n := range p.Nodes {
		if isUpsertSink(n) && connectors.OfSink(n.Impl).Truncates && checkpoint.RowsInto(manifest, n.Name) > 0 {
			deletions = append(deletions, removal{place: placeOf(n)})
		}
	}
	switch {
	case err != nil:
		return fmt.Sprintf(", which deletes the job's published output (it could not be listed: %v)", err)
	case len(deletions) == 0:
		return ""
	}
	return ", which deletes the job's published output:\n  " + removals(deletions)
}

// ExplainStartOver appends the clause of StartOverDeletes to a refusal that ends by suggesting
// --fresh.
func ExplainStartOver(ctx context.Context, env *Env, p *plan.Plan, old *pb.Manifest, err error) error {
	if refusal, ok := errors.AsType[*ResumeError](err); !ok || !refusal.suggestsStartOver || old == nil {
		return err
	}
	if deletes := StartOverDeletes(ctx, env, p, old); deletes != "" {
		return fmt.Errorf("%w%s", err, deletes)
	}
	return err
}

// confirm passes the pending losses and deletions to Env.Confirm, or shows them as a notice.
func confirm(ctx context.Context, env *Env, intent Intent, losses []string, deletions []removal) error {
	var parts []string
	if len(losses) > 0 {
		parts = append(parts, "This start discards state that it may be unable to compute again:\n  "+
			strings.Join(losses, "\n  "))
	}
	if len(deletions) > 0 {
		parts = append(parts, "This start deletes the following published output:\n  "+removals(deletions))
	}
	if parts == nil {
		return nil
	}
	list := strings.Join(parts, "\n")
	if env.Confirm != nil && !intent.repairs.deletesOutput() { // sabot repair has asked already
		return env.Confirm(ctx, list)
	}
	env.Notice(list)
	return nil
}
