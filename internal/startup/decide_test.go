package startup

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/cockroachdb/datadriven"
	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/edit"
	"github.com/sabot-stream/sabot/internal/plan"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// TestDecide runs the files in testdata. These commands answer the requests of Decide themselves:
//
//	flags ARGS    prints the outcome of each of flagSets in one line
//	start ARGS    prints the requests, notices and actions of one start; the input has its flags
//	remedy ARGS   is like start, but prints only the last line of the refusal
//
// The arguments describe the world:
//
//	manifest=STATE   see lastManifest
//	edit=EDIT        see newJob
//	input=CHANGE     grown, rewritten, retyped or missing; it concerns the source "files"
//	replay, damaged, foreign, rejected, undrained   are the answers to the other requests
//
// The other commands test requests and failures. They run whole starts of a job in SQL, with a
// bucket in memory:
//
//	job             plays the events in its input, and keeps the world for the next commands
//	attempts        plays further events in a copy of that world, and describes each start
//	incidents       is like attempts, but also lists the job's incidents
//	check-repairs   prints the verdict of CheckRepair on the flags in each line of its input
//
// world.play lists the events.
//
// To update the expected output, run go test ./internal/startup -run TestDecide -rewrite.
func TestDecide(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		var job *world
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "job":
				job = newJobWorld(t, d.Input)
				return ""
			case "attempts":
				return job.fork(t).tell(d.Input)
			case "incidents":
				w := job.fork(t)
				return w.tell(d.Input) + w.describeIncidents()
			case "check-repairs":
				return job.fork(t).checkRepairs(d.Input)
			}
			w := newWorld(t, d)
			if d.Cmd == "remedy" {
				decision, _ := w.decide(d.Input)
				return lastLine(decision.Refusal)
			}
			if d.Cmd == "start" {
				return details(w.decide(d.Input))
			}
			var out strings.Builder
			for _, flags := range flagSets {
				decision, _ := w.decide(flags)
				fmt.Fprintf(&out, "%-32s%s\n", cmp.Or(flags, "(none)"), summary(decision))
			}
			return out.String()
		})
	})
}

func TestViewsHaveNoRowsAfterARecoveryFromTheStart(t *testing.T) {
	w := world{t: t, args: &datadriven.TestData{}, plan: newJob(t, "view"), last: lastManifest(t, "recovered-from-start")}
	d, _ := w.decide("")
	if r := checkpoint.RecordOfView(d.Manifest, "v"); d.Mode != Refill || !checkpoint.LacksRows(r) {
		t.Errorf("got %s with the record %v, want a view that cannot be read", summary(d), r)
	}
}

func TestAMigrationDoesNotReadAllState(t *testing.T) {
	w := world{t: t, args: &datadriven.TestData{}, plan: newJob(t, ""), last: lastManifest(t, "running")}
	got := details(w.decide("migration"))
	if strings.Contains(got, "verify the state") || !strings.Contains(got, "new snapshot") {
		t.Errorf("got the start\n%s", got)
	}
}

// flagSets leaves out --fresh with --drain, which is rejected before a start.
var flagSets = []string{
	"", "--fresh", "--drain", "--allow-state-loss", "--resnapshot", "standby",
	"--fresh --resnapshot", "--drain --allow-state-loss", "--drain --resnapshot", "--allow-state-loss --resnapshot",
	"standby --allow-state-loss",
}

// lastLine returns the last line of a refusal.
func lastLine(refusal error) string {
	text := refusal.Error()
	return text[strings.LastIndex(text, "\n")+1:]
}

func summary(d Decision) string {
	if _, ok := errors.AsType[*ResumeError](d.Refusal); ok {
		beginning, _, _ := strings.Cut(lastLine(d.Refusal), ":")
		beginning, _, _ = strings.Cut(beginning, " (")
		return "cannot resume: " + beginning
	}
	if d.Refusal != nil {
		return "error: " + d.Refusal.Error()
	}
	if d.Manifest == nil {
		return string(d.Mode)
	}
	text := fmt.Sprintf("%s: run %s, term %d", d.Mode, d.Manifest.Run, d.Manifest.Term)
	if table := checkpoint.SourceOf(d.Manifest, "table"); table == nil {
		text += ", twin source"
	} else if table.Splits[0].Position == snapshotPosition {
		text += ", new snapshot"
	}
	if d.MustCommit {
		text += ", must commit"
	}
	return text
}

func details(d Decision, requests []Need) string {
	var out strings.Builder
	for _, r := range requests {
		fmt.Fprintln(&out, "gather:", r)
	}
	for _, text := range d.Notices {
		fmt.Fprintln(&out, "notice:", text)
	}
	if d.Refusal != nil {
		return out.String() + "refusal: " + d.Refusal.Error()
	}
	for _, a := range d.Actions {
		if a.Kind != Notify {
			fmt.Fprintln(&out, "action:", a.Kind)
		}
		for _, text := range a.Notices {
			fmt.Fprintln(&out, "  then:", text)
		}
	}
	return out.String() + summary(d)
}

// world is everything that a start can find out.
type world struct {
	t    *testing.T
	args *datadriven.TestData
	plan *plan.Plan
	last *pb.Manifest

	// Events change the remaining fields; see play.
	script             []string
	tables             map[string]inertTable
	faults             map[string]error // by the name of a table or a sink
	isDown             map[string]bool  // likewise
	ofOwner, ofClients []request.Request
	idPrefix           string
	submitted          map[string]int // see newID
	unreadable         error          // as in Attempt
	elapsed            time.Duration
	store              *checkpoint.Store
	process            process
	starts             []startRecord
}

func newWorld(t *testing.T, d *datadriven.TestData) *world {
	w := &world{t: t, args: d}
	w.plan, w.last = newJob(t, w.arg("edit")), lastManifest(t, w.arg("manifest"))
	return w
}

func (w *world) arg(name string) (value string) {
	w.args.MaybeScanArgs(w.t, name, &value)
	return value
}

// decide is prepare without I/O. It fails the test if Decide modifies the last manifest.
func (w *world) decide(flags string) (d Decision, requests []Need) {
	facts := Facts{Outline: w.plan, Bucket: "b", Last: checkpoint.Head{Manifest: w.last}, NewRun: "second",
		Now: time.Unix(1000, 0)}
	if w.last == nil {
		facts.NewRun = "first"
	}
	before := proto.CloneOf(w.last)
	for len(requests) < 20 {
		d = Decide(facts, w.parse(flags))
		if !proto.Equal(before, w.last) {
			w.t.Fatal("Decide has modified the last manifest")
		}
		if d.Needs == nil {
			return d, requests
		}
		requests = append(requests, d.Needs)
		w.answer(d.Needs, &facts)
	}
	w.t.Fatalf("Decide does not come to an end: %v", requests)
	return d, nil
}

func (w *world) parse(text string) (f Intent) {
	for word := range strings.FieldsSeq(text) {
		switch word {
		case "--fresh":
			f.StartOver = true
		case "--drain":
			f.Drain = true
		case "--allow-state-loss":
			f.AllowStateLoss = true
		case "--resnapshot":
			f.Resnapshot = []string{"table"}
		case "migration":
			f.Resnapshot = []string{"table"}
			f.remedied = []*pb.Rejection{{Operator: "table", Cause: pb.Rejection_CHANGED_TABLE}}
		case "--resnapshot=files":
			f.Resnapshot = []string{"files"}
		case "--partitions=7":
			f.Partitions = 7
		case "coordinator":
			f.Cluster = true
		case "standby":
			f.Cluster, f.StandbyOf = true, w.last.GetFingerprint()
		case "outdated-standby":
			f.Cluster, f.StandbyOf = true, "an earlier graph"
		default:
			w.t.Fatalf("unknown flag %s", word)
		}
	}
	return f
}

func (w *world) answer(needed Need, facts *Facts) {
	switch r := needed.(type) {
	case findReplay:
		facts.Replay = new(w.args.HasArg("replay"))
	case verifyState:
		facts.Damage = &Damage{}
		if w.args.HasArg("damaged") {
			facts.Damage.Objects = []checkpoint.BadObject{{Key: "job/packs/a"}}
		}
	case describeInput:
		facts.Input = inputOf(r.plan, w.arg("input"))
	case decodePlan:
		facts.Stored, _ = checkpoint.PlanOf(w.last) // lastManifest has encoded it
	case describeAdded:
		for _, n := range r.sources {
			source := r.input.source(n.Written)
			source.Node = n
			r.input.Added = append(r.input.Added, source)
		}
	case findExpired:
		for _, source := range r.sources {
			r.input.Expired[source.Name] = ""
		}
	case auditSinks:
		for _, sink := range r.sinks {
			r.input.Audits[sink.Name] = nil
			if w.args.HasArg("foreign") {
				r.input.Audits[sink.Name] = &connectors.ForeignRowsError{Rows: 2}
			}
		}
	case verifyRebuild:
		r.input.Rebuilds = true
	case trySinks:
		r.into.Sinks = &SinkTrial{}
		if w.args.HasArg("rejected") {
			r.into.Sinks.Rejection = errors.New("the table lacks a column")
		}
		if w.args.HasArg("undrained") {
			r.into.Sinks.Undrained = &edit.Item{Name: "out", Outcome: edit.Drain, Reason: "its rows wait"}
		}
	default:
		w.t.Fatalf("unexpected request to %s", needed)
	}
}

// Connectors that panic at any I/O.
type (
	inertSource  struct{ connectors.Source }
	inertCapture struct{ connectors.CaptureSource }
	inertSink    struct{ connectors.Sink }
)

const snapshotPosition = "snapshot"

func (inertSource) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{Transient: true} // so that no edit reads it again unasked
}

func (inertCapture) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{Capture: &connectors.Capture{Log: "log"}}
}

func (inertCapture) Resnapshot(connectors.Position) connectors.Position { return snapshotPosition }

func (inertSink) Capabilities() connectors.SinkCapabilities {
	return connectors.SinkCapabilities{Key: []string{"k"}, Ordered: true, Transactional: true, Truncates: true}
}

// newJob returns a job that aggregates the source "files" and copies the captured "table". The edit may be:
//
//	sink        adds a sink
//	view        adds a materialized view
//	aggregate   moves the aggregates, which keep their state
//	key         groups by another column, which loses the state of the aggregation
//	column      copies another column of the table
func newJob(t *testing.T, edit string) *plan.Plan {
	job := sabot.NewJob("job")
	key, aggregates := "k", []sabot.Agg{sabot.Count().As("n"), sabot.Sum("v").As("sum")}
	copied := []sabot.Expr{sabot.Col("k"), sabot.Col("v")}
	files := job.Source("files", inertSource{})
	switch edit {
	case "sink":
		files.Sink("all", inertSink{})
	case "view":
		files.View("v", "k")
	case "aggregate":
		slices.Reverse(aggregates)
	case "key":
		key = "w"
	case "column":
		copied = append(copied, sabot.Col("w"))
	}
	files.KeyBy(key).Aggregate("totals", aggregates...).Select(sabot.Col(key).As("k"), sabot.Col("n"), sabot.Col("sum")).
		Sink("out", inertSink{})
	job.Source("table", inertCapture{}).Select(copied...).Sink("copy", inertSink{})
	p, err := job.Plan()
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func inputOf(p *plan.Plan, change string) *Input {
	columns := []arrow.Field{
		{Name: "k", Type: arrow.BinaryTypes.String},
		{Name: "v", Type: arrow.PrimitiveTypes.Int64},
		{Name: "w", Type: arrow.PrimitiveTypes.Int64},
	}
	table := Source{Schema: connectors.ChangeSchema(columns, []string{"k"}), Splits: []connectors.Split{{ID: "table"}}}
	files := Source{Splits: []connectors.Split{{ID: "a.csv", Version: "1", Bounded: true}}}
	in := newInput(p)
	switch change {
	case "grown":
		files.Splits = append(files.Splits, connectors.Split{ID: "b.csv", Version: "1", Bounded: true})
	case "rewritten":
		files.Splits[0].Version = "2"
	case "retyped":
		columns[1].Type = arrow.PrimitiveTypes.Float64
	case "missing":
		in.Err = errors.New("there are no files")
		return in
	}
	files.Schema = arrow.NewSchema(columns, nil)
	files.Node, table.Node = p.Node("files"), p.Node("table")
	in.add(files)
	in.add(table)
	return in
}

// lastManifest returns a manifest of the unedited job in one of these states: none, not-begun, running,
// ended, finished, cloned, recovered or recovered-from-start.
func lastManifest(t *testing.T, state string) *pb.Manifest {
	if state == "none" {
		return nil
	}
	first := world{t: t, args: &datadriven.TestData{}, plan: newJob(t, "")}
	d, _ := first.decide("")
	if d.Refusal != nil {
		t.Fatal(d.Refusal)
	}
	m := d.Manifest
	if state == "not-begun" {
		return m
	}
	m.Checkpointed, m.Epoch, m.Floor = true, 5, 6
	for _, s := range checkpoint.Splits(m) {
		s.Position, s.Rows, s.Ended = "10", 10, state == "ended" || state == "finished"
	}
	m.Objects = []*pb.Object{{Key: "job/packs/a", Size: 100}}
	p := m.Stages[0].Partitions[0]
	p.Refs = []*pb.Reference{{Table: "totals", Length: 100, Rows: 3, Lo: p.Lo, Hi: p.Hi}}
	switch state {
	case "running": // the changes above suffice
	case "ended":
		m.Ended = true
	case "finished":
		m.Ended, m.FinishedUs = true, 1
	case "cloned":
		m.Cloned = true
	case "recovered":
		m.Recovery = &pb.Recovery{}
	case "recovered-from-start":
		m.Recovery = &pb.Recovery{FromStart: true}
	default:
		t.Fatalf("unknown state %q", state)
	}
	return m
}
