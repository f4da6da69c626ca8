package recovery

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control/savepoint"
	"github.com/sabot-stream/sabot/internal/plan"
)

// shownNames limits the objects and splits that are named in a list.
const shownNames = 5

// explanation holds the facts from which the consequences of a recovery follow.
type explanation struct {
	*savepoint.Diagnosis
	plan     *plan.Plan   // the newest that is known
	next     *pb.Manifest // to be committed
	repeated checkpoint.Repeated
}

// explain prints the damage, the action, and its consequences for each source and sink.
func explain(w io.Writer, d *savepoint.Diagnosis, now time.Time) (err error) {
	e := explanation{Diagnosis: d}
	if e.next, e.repeated, err = d.Next(now); err != nil {
		return err
	}
	if e.plan, err = checkpoint.PlanOf(d.Manifest); err != nil {
		return err
	}
	if damage := e.damage(); len(damage) > 0 {
		fmt.Fprintf(w, "Job %s is damaged:\n  %s\n", d.Manifest.Job, strings.Join(damage, "\n  "))
		// Other objects never change, but a backup of CURRENT is likely to be outdated.
		if e.Lost == nil {
			fmt.Fprintln(w, "If you can put these objects back, for example from a backup, do that instead.")
		}
		if e.PlanLost {
			fmt.Fprintln(w, "The job's plan is lost. First try to start the job as it last ran: if it arrives at the "+
				"same plan, it continues without a recovery.")
		}
	}
	fmt.Fprintln(w, e.action())
	for _, line := range e.consequences() {
		fmt.Fprintln(w, "  "+line)
	}
	return nil
}

func (e explanation) damage() (lines []string) {
	for _, b := range e.Bad[:min(len(e.Bad), shownNames)] {
		lines = append(lines, b.String())
	}
	if more := len(e.Bad) - shownNames; more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more objects", more))
	}
	for _, b := range e.Plan {
		lines = append(lines, "a copy of the plan: "+b.String())
	}
	for _, p := range e.Manifest.Pins {
		if bad := e.Pins[p.Id]; bad != nil {
			lines = append(lines, fmt.Sprintf("%s: %s", savepoint.Label(p), checkpoint.DescribeBad(bad)))
		}
	}
	return lines
}

func (e explanation) action() string {
	switch {
	case e.Action == savepoint.Keep:
		return fmt.Sprintf("The last checkpoint, %d, is intact, and the job continues from it.", e.Epoch)
	case e.Action == savepoint.StartOver && len(e.Bad) == 0:
		return "The recovery discards the job's state, and the job reads its sources like a new job."
	case e.Action == savepoint.StartOver:
		return "No checkpoint is intact. The recovery discards the job's state, and the job reads its sources " +
			"like a new job."
	}
	from := "the backup of the manifest"
	if e.Pin != nil {
		from = savepoint.Label(e.Pin)
	}
	return fmt.Sprintf("The recovery restores the newest intact state: checkpoint %d of %s, from %s, with %s read.",
		e.Target.Epoch, time.UnixMicro(e.Target.CommittedUs).UTC().Format(time.RFC3339), from,
		rows(checkpoint.RowsRead(e.Target)))
}

func (e explanation) consequences() (lines []string) {
	for _, p := range e.Manifest.Pins {
		kept := checkpoint.PinOf(e.next, p.Id)
		switch {
		case e.Pins[p.Id] != nil:
			lines = append(lines, fmt.Sprintf("The damaged %s is removed.", savepoint.Label(p)))
		case p.Kind == pb.PinKind_SAVEPOINT && kept.GetAbandoned() && !p.Abandoned:
			lines = append(lines, fmt.Sprintf("The %s can then only start a new job, with --to.", savepoint.Label(p)))
		}
	}
	if e.Action == savepoint.Keep {
		return lines
	}
	if len(e.plan.Nodes) == 0 {
		return append(lines, "Input that the sources no longer have is lost, and appending sinks get all rows again.",
			"The earlier run is unknown, so the next start asks before it replaces that run's output.")
	}
	if e.Lost != nil && e.Action == savepoint.GoBack {
		lines = append(lines, "Whether the job had committed later checkpoints is unknown.")
	}
	if e.Action == savepoint.GoBack && e.Target.Fingerprint != e.Manifest.Fingerprint {
		lines = append(lines, "The job has been changed since. The next start applies that change again, and may need "+
			"the same flags.")
	}
	for _, n := range e.plan.Nodes {
		if n.Source != nil {
			lines = append(lines, fmt.Sprintf("Source %q: %s.", n.Label(), e.source(n)))
		}
	}
	for _, n := range e.plan.Nodes {
		if n.Sink != nil {
			lines = append(lines, fmt.Sprintf("Sink %q: %s.", n.Label(), e.sink(n)))
		}
	}
	return lines
}

// describedIn returns a manifest's description of a node, or nil.
func describedIn(manifest *pb.Manifest, n *plan.Node) *pb.Described {
	for _, d := range manifest.Described {
		if d.Name == n.Name {
			return d
		}
	}
	return nil
}

// source says what a source reads again, and what is lost.
func (e explanation) source(n *plan.Node) string {
	since := "the rows since that checkpoint"
	if e.Action == savepoint.StartOver {
		since = "all rows"
	}
	count := rowsRead(e.Manifest, n.Name) - rowsRead(e.next, n.Name)
	switch {
	case e.Lost == nil:
		since += " (" + humanize.Comma(count) + ")"
	case count > 0:
		since += " (at least " + humanize.Comma(count) + ")"
	}
	capture := n.Source.Capture
	switch described := describedIn(e.Manifest, n); {
	case described.GetTransient():
		return since + " are LOST, unless they are sent again"
	case capture != nil && !capture.Events && !capture.ChangesOnly:
		return "its table is read again, so nothing is lost"
	case described.GetFollowsLog() && (e.Action == savepoint.GoBack || capture != nil):
		return since + " are LOST if the database has released them from its log"
	}
	text := since + " are read again; any that the source no longer has are lost"
	if e.Action == savepoint.StartOver {
		text += ", as are any before its configured start"
	}
	if splits := e.rereadSplits(n.Name); len(splits) > 0 {
		text += ". It needs " + strings.Join(splits[:min(len(splits), shownNames)], ", ")
		if more := len(splits) - shownNames; more > 0 {
			text += fmt.Sprintf(" and %d more", more)
		}
	}
	return text
}

// rereadSplits returns the ids of the splits of a source that are known to be read again.
func (e explanation) rereadSplits(source string) (ids []string) {
	restored := map[string]int64{}
	for _, s := range checkpoint.SourceOf(e.next, source).GetSplits() {
		restored[s.Id] = s.Rows
	}
	for _, s := range checkpoint.SourceOf(e.Manifest, source).GetSplits() {
		if s.Rows > restored[s.Id] {
			ids = append(ids, s.Id)
		}
	}
	return ids
}

// sink says how a destination is reconciled, or which of its rows may repeat.
func (e explanation) sink(n *plan.Node) string {
	described, place := describedIn(e.Manifest, n), cmp.Or(n.Sink.Identity, "its destination")
	result := checkpoint.ResultOf(e.Manifest, n.Name)
	switch {
	case e.Action == savepoint.GoBack && e.Target.Fingerprint != e.Manifest.Fingerprint && describedIn(e.Target, n) == nil:
		return "it was added after that checkpoint, so the next start treats it as a new sink, and asks for " +
			"--allow-state-loss and --yes if it must replace the rows in " + place
	case !described.GetPublishes():
		return "it gets the rows that are computed again a second time"
	case e.Action == savepoint.GoBack && !slices.Contains(e.next.Rewound, n.Name) && !e.publishesAgain(n.Name):
		return "it has received no rows since that checkpoint"
	case result != nil && !result.Exclusive:
		return "the next start asks before it replaces all rows in " + place + ", because others may have written " +
			"some; start with --yes, or keep them with --existing-output=adopt"
	case result != nil:
		return "the next start replaces the rows in " + place + " with the right result"
	case described.GetKeyed():
		return "the rows that are computed again replace the rows with their keys in " + place
	case e.Action == savepoint.StartOver:
		return "ALL rows in " + place + " may repeat. To delete them instead, start with --fresh"
	case described.GetRewinds():
		return "the next start removes the rows that were appended to " + place + " since, so none repeats"
	}
	text := fmt.Sprintf("rows in %s may repeat: those of the outputs of run %s with numbers above %d", place,
		e.repeated.Run, e.repeated.Above)
	for _, o := range e.repeated.Open {
		if o.Sink == n.Name {
			text += fmt.Sprintf(", number %d of range %s", o.Number, o.Range)
		}
	}
	return text + fmt.Sprintf(". Repeated rows have numbers from %d on", e.Manifest.Epoch+1)
}

// publishesAgain reports whether an output of a sink was open at the restored checkpoint.
func (e explanation) publishesAgain(sink string) bool {
	return slices.ContainsFunc(e.repeated.Open, func(o *pb.OutputKey) bool { return o.Sink == sink })
}

func rowsRead(manifest *pb.Manifest, source string) int64 {
	src := checkpoint.SourceOf(manifest, source)
	n := src.GetPastRows()
	for _, s := range src.GetSplits() {
		n += s.Rows
	}
	return n
}

func rows(n int64) string { return humanize.Comma(n) + " " + english.PluralWord(int(n), "row", "") }
