package startup

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/control/request"
)

// startRecord holds the attempts and the result of one start in a world.
type startRecord struct {
	event    string
	before   *pb.Manifest
	attempts []string

	Start
	err      error
	outcomes []*pb.Outcome
	pending  []request.Request
}

func isRefusal(o *pb.Outcome) bool { return o.Refusal != "" }

func (s startRecord) String() string {
	lines := []string{s.event}
	for i, text := range s.attempts {
		lines = append(lines, fmt.Sprintf("%d. %s", i+1, text))
	}
	switch {
	case s.err == nil:
		lines = slices.Concat(lines, s.describeRequests(), s.describeResults(), s.describeSources())
	case base.KindOf(s.err) == base.Retry:
		lines = append(lines, "the job waits: "+s.err.Error())
	default:
		lines = append(lines, "the job stops: "+strings.ReplaceAll(s.err.Error(), "\n", "\n    "))
	}
	return strings.Join(lines, "\n  ") + "\n"
}

// describeAttempt says what an attempt has tried, and whether it has failed.
func describeAttempt(d Decision, err error) string {
	in := d.Intent
	if f, ok := errors.AsType[failure](err); ok {
		in = f.intent
	}
	var parts []string
	add := func(verb string, names []string) {
		if len(names) > 0 {
			parts = append(parts, verb+" "+strings.Join(names, ", "))
		}
	}
	var applied []string
	for _, r := range slices.Concat(in.repairs.applied, in.clients.applied) {
		applied = append(applied, r.ID)
	}
	add("apply", applied)
	add("retry", in.Retry)
	for _, r := range in.remedied {
		if slices.Contains(in.retyped, r) {
			add("new source for", []string{r.Operator})
		} else {
			add("snapshot of", []string{r.Operator})
		}
	}
	add("replace the state of", d.Intent.damagedTables)
	add("undo the build of", in.clients.undone)
	var causes []string
	for _, r := range in.Rejections {
		causes = append(causes, r.Cause.String())
	}
	add("contain", causes)
	text := cmp.Or(strings.Join(parts, "; "), "plain")
	if err != nil {
		return text + " -> fails: " + firstReason(err)
	}
	return text + " -> starts"
}

func firstReason(err error) string {
	text := err.Error()
	if refusal, ok := errors.AsType[*ResumeError](err); ok {
		text = refusal.Reasons[0]
	}
	return abridged(text)
}

// abridged returns the beginning of a message, which is enough to recognize it.
func abridged(text string) string {
	const limit = 90
	text = strings.Join(strings.Fields(text), " ")
	if len(text) > limit {
		return text[:limit] + "..."
	}
	return text
}

func (s startRecord) describeRequests() (lines []string) {
	for _, o := range s.outcomes {
		switch {
		case !isRefusal(o):
			lines = append(lines, o.Id+" is accepted")
		case s.undoes(o):
			lines = append(lines, o.Id+" is undone: "+abridged(o.Refusal))
		default:
			lines = append(lines, o.Id+" is refused: "+abridged(o.Refusal))
		}
	}
	for _, r := range s.pending {
		lines = append(lines, r.ID+" stays pending")
	}
	return lines
}

// undoes reports whether an outcome replaces an earlier acceptance.
func (s startRecord) undoes(o *pb.Outcome) bool {
	earlier := request.Clients.OutcomeOf(s.before, o.Id)
	return earlier != nil && !isRefusal(earlier) && isRefusal(o)
}

// describeResults omits the results that simply continue.
func (s startRecord) describeResults() (lines []string) {
	if s.before != nil && s.before.Run != s.Manifest.Run {
		return []string{"the job starts over"}
	}
	for _, r := range slices.Concat(s.before.GetResults(), s.Manifest.Results) {
		if fate := fateOf(r.Name, s.before, s.Manifest); fate != "continues" {
			lines = append(lines, r.Name+" "+fate+s.describeStar(r.Name))
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// describeStar lists the columns of a view that selects *. It returns "" for any other result.
func (s startRecord) describeStar(view string) string {
	for _, r := range s.Graph.Plan.Relations {
		if r.Name != view || r.Stars == nil {
			continue
		}
		var names []string
		for _, c := range r.Columns {
			names = append(names, c.Name)
		}
		return ", with the columns " + strings.Join(names, ", ")
	}
	return ""
}

// fateOf says what has happened to a result between two manifests.
func fateOf(name string, before, after *pb.Manifest) string {
	was, is := resultNamed(before, name), resultNamed(after, name)
	switch {
	case is == nil && hasID(after, was.Id):
		return "is renamed"
	case is == nil:
		return "is removed"
	case is.Failure != nil:
		fate := "is set aside"
		if was.GetFailure() != nil {
			fate = "stays aside"
		}
		fate += fmt.Sprintf(" (%s)", is.Failure.Cause)
		if checkpoint.PinOf(after, is.Failure.Savepoint) != nil {
			fate += ", and a savepoint keeps its state"
		}
		return fate
	case hasID(before, is.Id) && was.GetFailure() == nil:
		return "continues"
	case was == nil:
		return "is built"
	}
	return "is built again"
}

func hasID(m *pb.Manifest, id uint64) bool {
	return slices.ContainsFunc(m.GetResults(), func(r *pb.Result) bool { return r.Id == id })
}

func resultNamed(m *pb.Manifest, name string) *pb.Result {
	for _, r := range m.GetResults() {
		if r.Name == name {
			return r
		}
	}
	return nil
}

// describeSources lists the sources that the start has moved to another position.
func (s startRecord) describeSources() (lines []string) {
	for source, split := range checkpoint.Splits(s.Manifest) {
		was := checkpoint.SourceOf(s.before, source.Name).GetSplits()
		if len(was) > 0 && split.Position != "" && split.Position != was[0].Position {
			lines = append(lines, fmt.Sprintf("source %s begins a %s", source.Name, split.Position))
		}
	}
	return lines
}
