package run

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/cli/jobcmd"
	"github.com/sabot-stream/sabot/internal/edit"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// Exit codes of plan --diff other than exitDone.
const (
	exitLoses   = 1
	exitCannot  = 2
	exitUnknown = 3 // the comparison failed
)

// executePlan shows the plan of a job, or its differences from the last checkpoint.
func executePlan(ctx context.Context, f jobcmd.Plan, o Options, stdout, stderr io.Writer, job *sabot.Job) int {
	code, err := showPlan(ctx, f, o, stdout, job)
	if err != nil {
		fmt.Fprintln(stderr, "error:", err)
		return exitUnknown
	}
	return code
}

func showPlan(ctx context.Context, f jobcmd.Plan, o Options, stdout io.Writer, job *sabot.Job) (int, error) {
	if f.JSON && !f.Diff {
		return 0, errors.New("--json needs --diff")
	}
	if err := o.defaults(); err != nil {
		return 0, err
	}
	j, err := startupJob(job, o.As)
	if err != nil {
		return 0, err
	}
	ctx, end := o.forConnectors(ctx)
	defer end()
	env := o.startEnv(j)
	if f.Diff {
		return showDiff(ctx, f, o, env, stdout)
	}
	graph, err := bindToInput(ctx, env, o.intent())
	if err != nil {
		return exitDone, err
	}
	if planner.IsSQL(graph.Plan) && !f.Operators {
		fmt.Fprint(stdout, graph.Summary())
	} else {
		fmt.Fprint(stdout, graph.Describe())
	}
	if planner.IsDeferred(j.Outline) { // SQL does not show which operators it needs
		fmt.Fprint(stdout, graph.StateNotes())
	}
	for _, n := range graph.Nodes {
		if c, ok := n.Spec.Impl.(conditional); ok {
			fmt.Fprintf(stdout, "note: %q is %s\n", n.Spec.Label(), c.Guarantee())
		}
	}
	return exitDone, nil
}

// conditional is a source or a sink that runs the user's code, on which its guarantee depends.
type conditional interface {
	Guarantee() string
}

// bindToInput binds the job as a new run would.
func bindToInput(ctx context.Context, env *startup.Env, intent startup.Intent) (*planner.Graph, error) {
	in, err := startup.DescribeNew(ctx, env, intent)
	if err != nil {
		return nil, err
	}
	return planner.Bind(in.Plan, in.Schemas(), intent.DisableRules...)
}

// compare returns the decision of a start from manifest, which may be nil.
func compare(ctx context.Context, env *startup.Env, intent startup.Intent, manifest *pb.Manifest) (d edit.Decision,
	err error) {
	if manifest == nil {
		_, err = bindToInput(ctx, env, intent)
		return d, err
	}
	intent.AllowStateLoss = true // the verdict reports the loss
	changed, err := startup.Rehearse(ctx, env, intent, manifest)
	if changed != nil {
		d = *changed
	} else if err == nil {
		var stored *plan.Plan
		if stored, err = checkpoint.PlanOf(manifest); err == nil {
			d = edit.Unchanged(manifest, stored)
		}
	}
	if err == nil {
		d.Items, err = withFailedResults(d.Items, env, intent, manifest)
	}
	refused, ok := errors.AsType[*startup.ResumeError](err)
	if !ok {
		return d, err
	}
	if d.Verdict() < edit.Drain {
		for _, why := range refused.Reasons {
			d.Items = append(d.Items, edit.Item{Outcome: edit.Refused, Reason: why})
		}
	}
	return d, nil
}

// withFailedResults adds an item for each failed result that the job leaves unchanged.
func withFailedResults(items []edit.Item, env *startup.Env, intent startup.Intent,
	manifest *pb.Manifest) ([]edit.Item, error) {
	failed, err := startup.LeftOut(env.Job.Outline, intent, manifest, env.Clock.Now())
	for _, r := range failed {
		items = append(items, edit.Item{Kind: checkpoint.KindOfResult(r), Name: r.Name, Outcome: edit.Kept,
			Reason: "it has failed, and a start may try it again: " + checkpoint.FailureReason(r)})
	}
	return items, err
}

func showDiff(ctx context.Context, f jobcmd.Plan, o Options, env *startup.Env, stdout io.Writer) (int, error) {
	outline := env.Job.Outline
	if err := checkpoint.CheckName(outline.Job); err != nil {
		return 0, err
	}
	bucket, err := bucketurl.OpenExisting(ctx, o.Bucket, o.Buckets...)
	if err != nil {
		return 0, err
	}
	defer bucket.Close()
	env.Store = &checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths(outline.Job), Clock: o.Clock, Log: o.Log,
		Cache: o.Plans}
	manifest, err := committed(ctx, env, o.intent())
	if err != nil {
		return 0, err
	}
	d, err := compare(ctx, env, o.intent(), manifest)
	if err != nil {
		return 0, err
	}
	diff := planDiff{
		Job:      outline.Job,
		Bucket:   o.Bucket,
		Epoch:    manifest.GetEpoch(),
		Items:    append([]edit.Item{}, d.Items...),
		decision: d,
		none:     manifest == nil,
	}
	if f.Operators {
		losses := slices.DeleteFunc(diff.Items, func(i edit.Item) bool { return i.Outcome < edit.Dropped })
		diff.Items = slices.Concat(d.Operators, losses)
	}
	diff.Verdict, diff.code, diff.help = diff.verdict()
	if diff.code == exitCannot && diff.decision.Verdict() == edit.Refused {
		if deletes := startup.StartOverDeletes(ctx, env, outline, manifest); deletes != "" {
			diff.help = strings.TrimSuffix(diff.help, ".") + deletes
		}
	}
	if f.JSON {
		return diff.code, json.NewEncoder(stdout).Encode(diff)
	}
	return diff.code, diff.print(stdout)
}

// committed returns the job's last committed manifest, or nil if there is none with state. It repairs
// nothing, and reports a damaged manifest even with --fresh.
func committed(ctx context.Context, env *startup.Env, intent startup.Intent) (*pb.Manifest, error) {
	reader := env.Fork(env.Notice)
	defer reader.Close()
	reader.DryRun = true
	head, err := startup.ReadManifest(ctx, reader, startup.Intent{Flags: intent.Flags})
	if startup.IsEmptied(head.Manifest) {
		return nil, nil
	}
	return head.Manifest, err
}

// planDiff is the output of plan --diff.
type planDiff struct {
	Job     string      `json:"job"`
	Bucket  string      `json:"bucket"`
	Epoch   uint64      `json:"checkpoint"`
	Verdict string      `json:"verdict"`
	Items   []edit.Item `json:"items"`

	decision edit.Decision
	code     int
	help     string
	none     bool // there is no checkpoint
}

func (p planDiff) verdict() (name string, code int, help string) {
	if p.none {
		return "new", exitDone, fmt.Sprintf("Job %q has no checkpoint in bucket %s: it starts with empty state.",
			p.Job, p.Bucket)
	}
	switch p.decision.Verdict() {
	case edit.Refused:
		return "impossible", exitCannot, "The job cannot resume like this. " + startup.UndoHelp + "."
	case edit.Drain:
		return "drain first", exitCannot, "The job cannot resume yet. " + startup.DrainHelp + "."
	case edit.Dropped:
		return "loses state", exitLoses,
			fmt.Sprintf("The job can resume from checkpoint %d only with --allow-state-loss.", p.Epoch)
	}
	return "goes on", exitDone, fmt.Sprintf("The job can resume from checkpoint %d.", p.Epoch)
}

// print writes the comparison as text.
func (p planDiff) print(w io.Writer) error {
	if len(p.Items) > 0 {
		var text bytes.Buffer
		t := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
		fmt.Fprintln(t, "KIND\tNAME\tOUTCOME\tREASON")
		for _, i := range p.Items {
			reason := strings.Trim(i.Part+": "+i.Reason, ": ")
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", i.Kind, cmp.Or(i.Name, "(the job)"), i.Outcome, reason)
		}
		if err := t.Flush(); err != nil {
			return err
		}
		for line := range strings.Lines(text.String()) {
			fmt.Fprintln(w, strings.TrimRight(line, " \n"))
		}
	}
	_, err := fmt.Fprintln(w, p.help)
	return err
}
