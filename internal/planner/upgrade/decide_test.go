package upgrade

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// graph returns a plan with a source, two keyed stages with a window each, and a sink. Tests modify
// it.
func graph() *plan.Plan {
	return &plan.Plan{Job: "job", Nodes: []*plan.Node{
		{ID: 0, Name: "in", Kind: plan.KindSource, Source: &plan.SourceSpec{Identity: "here", TimeSpec: plan.TimeSpec{TimeCol: "at"}}},
		{ID: 1, Name: "key-by-1", Kind: plan.KindKeyBy, Inputs: []int{0}, Key: []string{"user"}},
		{ID: 2, Name: "w1", Kind: plan.KindWindow, Inputs: []int{1},
			Window: &plan.WindowSpec{Size: time.Hour, Slide: time.Hour}},
		{ID: 3, Name: "key-by-2", Kind: plan.KindKeyBy, Inputs: []int{2}, Key: []string{"user"}},
		{ID: 4, Name: "w2", Kind: plan.KindWindow, Inputs: []int{3},
			Window: &plan.WindowSpec{Size: time.Hour, Slide: time.Hour}},
		{ID: 5, Name: "out", Kind: plan.KindSink, Inputs: []int{4}, Sink: &plan.SinkSpec{Identity: "there"}},
	}}
}

func windowTable(name string, stage uint32) *pb.Table {
	return &pb.Table{
		Name:      name,
		Operator:  name,
		Kind:      "window",
		Stage:     stage,
		Key:       []*pb.Column{{Name: "user", Type: "utf8"}},
		Terms:     []*pb.Term{{Name: "size", Value: "1h0m0s"}},
		Columns:   []*pb.Column{{Name: "0.n", Type: "int64", Aggregate: &pb.Aggregate{Function: "count"}}},
		Evolution: pb.Evolution_AGGREGATES,
		Label:     "windows",
	}
}

// world holds a manifest and the plan that is to resume from it. Both are of graph() until a test
// changes them.
type world struct {
	manifest   *pb.Manifest
	now        Job
	changelogs map[string]bool
}

func newWorld(t *testing.T) *world {
	plan, err := json.Marshal(graph())
	if err != nil {
		t.Fatal(err)
	}
	manifest := &pb.Manifest{
		Job:        "job",
		Run:        "run",
		Format:     checkpoint.Format,
		Term:       3,
		Generation: 4,
		Epoch:      9,
		Plan:       plan,
		Groups:     []*pb.Group{{Id: 7}},
		Objects:    []*pb.Object{{Key: "job/packs/a", Size: 100}, {Key: "job/packs/b", Size: 100}},
		Sources: []*pb.Source{{Name: "in",
			Splits: []*pb.Split{{Id: "a", Group: 7, Rows: 10, Position: "p", HasWatermark: true, WatermarkUs: 500}}}},
		Stages: []*pb.Stage{{Id: 1}, {Id: 2}},
		Tables: []*pb.Table{windowTable("w1", 1), windowTable("w2", 2)},
	}
	for i, st := range manifest.Stages {
		st.Partitions = checkpoint.EvenPartitions(2)
		for _, p := range st.Partitions {
			p.Group, p.HasWatermark, p.WatermarkUs = 7, true, int64(500-100*i)
			p.Refs = []*pb.Reference{{Table: []string{"w1", "w2"}[i], Object: uint32(i), Length: 10, Rows: 6, Lo: p.Lo,
				Hi: p.Hi}}
		}
	}
	return &world{manifest: manifest, now: Job{
		Plan:       graph(),
		Tables:     []*pb.Table{windowTable("w1", 1), windowTable("w2", 2)},
		Partitions: 4,
		Sinks:      map[string][]byte{},
		Stages:     []Stage{{ID: 1, Sources: []string{"in"}}, {ID: 2, From: []uint32{1}}},
		Sources:    []*pb.Source{{Name: "in", Splits: []*pb.Split{{Id: "a"}}}},
	}}
}

func (w *world) decide(t *testing.T) Decision {
	t.Helper()
	w.now.Nodes = map[string]*operator.Node{}
	for _, n := range w.now.Plan.Nodes {
		out := operator.RowType{Columns: arrow.NewSchema(nil, nil)}
		out.Changelog = w.changelogs[n.Name]
		w.now.Nodes[n.Name] = &operator.Node{Spec: n, Out: out}
	}
	before := proto.Clone(w.manifest)
	d, err := Decide(w.manifest, w.now)
	if err != nil {
		t.Fatal(err)
	}
	if !proto.Equal(before, w.manifest) {
		t.Fatal("Decide has modified the manifest")
	}
	return d
}

// changes returns the items that are not simply kept.
func changes(d Decision) (out []string) {
	for _, i := range d.Items {
		if i.Outcome != Kept {
			out = append(out, i.String())
		}
	}
	return out
}

func TestDecide(t *testing.T) {
	const refusedTTL = "it now has a TTL by a clock for which no last use is stored: give the new value another " +
		"name, and drop the old one"
	values := func(columns ...string) *pb.Table {
		v := &pb.Table{
			Name:      "w1",
			Operator:  "w1",
			Kind:      "values",
			Stage:     1,
			Key:       windowTable("", 1).Key,
			Evolution: pb.Evolution_FREE,
			Label:     "values",
		}
		for _, c := range columns {
			column := &pb.Column{Name: c, Type: "int64", Nullable: true, Role: pb.Role_CONTENT}
			if of, _, ttl := strings.Cut(c, "."); ttl {
				column.Role, column.Of = pb.Role_LAST_USE, of
			}
			v.Columns = append(v.Columns, column)
		}
		return v
	}
	process := func(p *plan.Plan) {
		p.Nodes[2].Kind, p.Nodes[2].Window, p.Nodes[2].Process = plan.KindProcess, nil, &plan.ProcessSpec{}
	}
	// processes turns w1 into a process function with the given values before and after the change.
	processes := func(w *world, was, now *pb.Table) {
		p := graph()
		process(p)
		w.manifest.Plan, _ = json.Marshal(p) // always possible for a plan of graph()
		process(w.now.Plan)
		w.manifest.Tables[0], w.now.Tables[0] = was, now
	}
	for name, c := range map[string]struct {
		change  func(w *world)
		verdict Outcome
		says    []string
	}{
		"nothing": {func(*world) {}, Kept, nil},
		"finished": {func(w *world) { w.manifest.FinishedUs = 1 }, Refused,
			[]string{"refused: the job: it has finished, and there is no new input; use --fresh to start it again from the beginning"}},
		"ended": {func(w *world) { w.manifest.Ended = true }, Refused,
			[]string{"refused: the job: all its input has been read: start the unchanged job to let it finish, or " +
				"use --fresh to start again from the beginning"}},
		"no tables in the manifest": {func(w *world) { w.manifest.Tables = nil }, Refused,
			[]string{"refused: the job: its last checkpoint does not describe its tables: " +
				"start the unchanged job once with this version, then stop it"}},
		"another kind of operator": {func(w *world) { process(w.now.Plan); w.now.Tables[0] = values("n") }, Dropped,
			[]string{
				"new: \"w1\": it starts empty and sees only rows from now on",
				`dropped: "w1", windows: it belonged to another kind of operator; it starts empty (up to 6 rows)`}},
		"a key's type": {func(w *world) { w.now.Tables[0].Key[0].Type = "int64" }, Dropped,
			[]string{`dropped: "w1", windows: its key was user utf8 and is user int64; it starts empty (up to 6 rows)`}},
		"empty state": {func(w *world) {
			w.now.Tables[0].Terms[0].Value = "24h0m0s"
			for _, p := range w.manifest.Stages[0].Partitions {
				p.Refs = nil
			}
		}, Removed, []string{`removed: "w1", windows: its size was 1h0m0s and is 24h0m0s; it holds nothing`}},
		"more lateness": {func(w *world) { w.now.Plan.Nodes[2].Window.Lateness = time.Minute }, Changed, []string{
			`changed: "w1": its lateness was 0s and is 1m0s: a late row starts its window again if the window's ` +
				`state has been removed already`}},
		"another input": {func(w *world) { w.now.Plan.Nodes[4].Inputs = []int{1} }, Changed,
			[]string{`changed: "w2": its input was key-by-2 and is key-by-1`}},
		"another event time": {func(w *world) { w.now.Plan.Nodes[0].Source.TimeCol = "seen" }, Refused, []string{
			`refused: "in": its event time was column "at" and is "seen", but the committed state used the old ` +
				`column: use --fresh to start again from the beginning`}},
		"a missing split": {func(w *world) { w.now.Sources[0].Splits[0].Id = "b" }, Refused,
			[]string{`refused: "in": input a of source "in" no longer exists`}},
		"a changed split": {func(w *world) { w.now.Sources[0].Splits[0].Version = "2" }, Refused, []string{
			`refused: "in": input a of source "in" has changed since the job's first start: its content differs`}},
		"a clone's sink moves": {func(w *world) {
			w.manifest.Cloned = true
			w.now.Plan.Nodes[5].Sink.Identity = "elsewhere"
		}, Kept, nil},
		"a sink moves": {func(w *world) { w.now.Plan.Nodes[5].Sink.Identity = "elsewhere" }, Changed,
			[]string{`changed: "out": it published to there and publishes to elsewhere`}},
		"a sink moves with an earlier run's outputs left": {func(w *world) {
			w.manifest.OldRuns = []string{"run-0"}
			w.now.Plan.Nodes[5].Sink.Identity = "elsewhere"
		}, Drain,
			[]string{`drain first: "out": outputs of an earlier run must be removed from there before it publishes ` +
				`to elsewhere`}},
		"a value with a TTL": {func(w *world) { processes(w, values("n"), values("n", "n.used")) }, Refused,
			[]string{`refused: "w1", value n: ` + refusedTTL}},
		"a TTL of another clock": {func(w *world) { processes(w, values("n", "n.used"), values("n", "n.used.clock")) },
			Refused, []string{`refused: "w1", value n: ` + refusedTTL}},
		"a new value with a TTL": {func(w *world) { processes(w, values("n"), values("n", "m", "m.used")) }, New,
			[]string{`new: "w1", value m: it is empty for every key`}},
		"a TTL removed":    {func(w *world) { processes(w, values("n", "n.used"), values("n")) }, Kept, nil},
		"values reordered": {func(w *world) { processes(w, values("n", "m"), values("m", "n")) }, Kept, nil},
		"a dropped name again": {func(w *world) {
			was := values("n")
			was.Gone = []string{"m"}
			processes(w, was, values("n", "m"))
		}, Refused,
			[]string{`refused: "w1", value m: a dropped value had this name, and stored rows may still contain it: ` +
				`give the new value another name`}},
		"two stages united": {func(w *world) {
			w.now.Tables[1].Stage, w.now.Stages = 1, w.now.Stages[:1]
		}, Refused,
			[]string{"refused: the job: stages 1 and 2 are now one stage, but their watermarks differ: rename the " +
				"operators of one of them, which drops its state"}},
		"rows after the end": {func(w *world) {
			for _, p := range w.manifest.Stages[0].Partitions {
				p.WatermarkUs = int64(base.EndOfTime)
			}
		}, Refused, []string{`refused: "in": its rows go to stage 1, whose input has already ended`}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			c.change(w)
			d := w.decide(t)
			if diff := cmp.Diff(c.says, changes(d)); diff != "" || d.Verdict() != c.verdict {
				t.Errorf("verdict %s, want %s (-want +got):\n%s", d.Verdict(), c.verdict, diff)
			}
		})
	}
}

// The manifest of a changed job gives the old partitions to the new stages, with the references that
// are kept, and fences off all earlier snapshots.
func TestManifestOfRenumberedStages(t *testing.T) {
	w := newWorld(t)
	w.now.Tables = []*pb.Table{windowTable("w0", 1), windowTable("w2", 2), windowTable("w1", 3)}
	w.now.Stages = []Stage{{ID: 1, Sources: []string{"in"}}, {ID: 2, From: []uint32{1}},
		{ID: 3, Sources: []string{"in"}}}
	w.now.Plan.Nodes = append(w.now.Plan.Nodes, &plan.Node{
		ID:     6,
		Name:   "w0",
		Kind:   plan.KindWindow,
		Inputs: []int{1},
		Window: &plan.WindowSpec{},
	})
	w.manifest.Operators = []*pb.OperatorCounts{{Name: "w1", RowsIn: 5}, {Name: "old", RowsIn: 6}}
	d := w.decide(t)
	manifest := d.Manifest(w.manifest, []byte("{}"), "print")
	if err := checkpoint.Validate(manifest); err != nil {
		t.Fatal(err)
	}
	if manifest.Term != 4 || manifest.Fingerprint != "print" || string(manifest.Plan) != "{}" ||
		manifest.Generation != 5 || manifest.Epoch != 9 {
		t.Errorf("fence: term %d, generation %d, epoch %d", manifest.Term, manifest.Generation, manifest.Epoch)
	}
	want := []string{"", "w2", "w1"} // tables by stage
	for i, st := range manifest.Stages {
		for k, p := range st.Partitions {
			tables := ""
			for _, r := range p.Refs {
				tables += r.Table
			}
			if watermarks := []int64{500, 400, 500}[i]; tables != want[i] || p.WatermarkUs != watermarks || p.Group != 7 ||
				p.Lo != w.manifest.Stages[0].Partitions[k].Lo {
				t.Errorf("stage %d partition %d: %v, want table %q and watermark %d", st.Id, k, p, want[i], watermarks)
			}
		}
	}
	if len(manifest.Operators) != 1 || manifest.Operators[0].Name != "w1" || manifest.Sources[0].Splits[0].Position != "p" ||
		len(manifest.Tables) != 3 {
		t.Errorf("operators %v, sources %v, tables %v", manifest.Operators, manifest.Sources, manifest.Tables)
	}
}

// The objects of dropped state are garbage unless a savepoint keeps them.
func TestDroppedStateIsGarbage(t *testing.T) {
	w := newWorld(t)
	w.now.Tables[1].Terms[0].Value = "24h0m0s"
	garbage := checkpoint.Garbage(w.manifest, w.decide(t).Manifest(w.manifest, nil, ""))
	if !slices.Equal(garbage, []string{"job/packs/b"}) {
		t.Errorf("garbage %v", garbage)
	}
	w.manifest.Pins = []*pb.Pin{{Id: "p", Written: true, Objects: []uint32{1}}}
	if garbage := checkpoint.Garbage(w.manifest, w.decide(t).Manifest(w.manifest, nil, "")); len(garbage) != 0 {
		t.Errorf("garbage %v, want none: a savepoint keeps the objects", garbage)
	}
}

// A stage without kept state starts at the watermark of its inputs, so that the same rows are late
// whether a row or a watermark arrives first.
func TestWatermarkOfNewStage(t *testing.T) {
	split := func(watermarks int64, has, idle, over bool) *pb.Split {
		return &pb.Split{WatermarkUs: watermarks, HasWatermark: has, Idle: idle, Ended: over, Group: 7}
	}
	for name, c := range map[string]struct {
		splits []*pb.Split
		want   base.Time
	}{
		"the least": {[]*pb.Split{split(30, true, false, false), split(20, true, false, false)},
			20},
		"none yet": {[]*pb.Split{split(30, true, false, false), split(0, false, false, false)}, base.NoTime},
		"idle is passed": {[]*pb.Split{split(30, true, false, false), split(20, true, true, false)},
			30},
		"all idle": {[]*pb.Split{split(30, true, true, false), split(20, true, true, false)},
			30},
		"ended is passed": {[]*pb.Split{split(30, true, false, false), split(20, true, false, true)},
			30},
		"all of it ended":  {[]*pb.Split{split(30, true, false, true)}, base.EndOfTime},
		"before any split": {nil, base.EndOfTime},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.manifest.Sources[0].Splits, w.now.Sources[0].Splits = c.splits, nil
			for i, s := range c.splits {
				s.Id = string(rune('a' + i))
				w.now.Sources[0].Splits = append(w.now.Sources[0].Splits, &pb.Split{Id: s.Id})
			}
			w.now.Tables = []*pb.Table{windowTable("new-1", 1), windowTable("new-2", 2)}
			w.manifest.Stages = nil // a job without keyed stages so far
			manifest := w.decide(t).Manifest(w.manifest, nil, "")
			for _, st := range manifest.Stages {
				if len(st.Partitions) != 4 {
					t.Fatalf("%d partitions, want 4 as in Job.Partitions", len(st.Partitions))
				}
				for _, p := range st.Partitions {
					if got := checkpoint.WatermarkOf(p); got != c.want || p.Group != 7 {
						t.Errorf("stage %d starts at %v, want %v; group %d", st.Id, got, c.want, p.Group)
					}
				}
			}
		})
	}
}

// A new stage behind a new source has no watermark yet.
func TestWatermarkBehindNewSource(t *testing.T) {
	w := newWorld(t)
	w.now.Plan.Nodes = append(w.now.Plan.Nodes, &plan.Node{
		ID:     6,
		Name:   "more",
		Kind:   plan.KindSource,
		Source: &plan.SourceSpec{TimeSpec: plan.TimeSpec{TimeCol: "at"}},
	})
	w.now.Sources = append(w.now.Sources, &pb.Source{Name: "more", Splits: []*pb.Split{{Id: "x"}}})
	w.now.Tables = []*pb.Table{windowTable("w1", 1), windowTable("new", 2)}
	w.now.Stages = []Stage{{ID: 1, Sources: []string{"in", "more"}}, {ID: 2, Sources: []string{"more"}}}
	manifest := w.decide(t).Manifest(w.manifest, nil, "")
	if p := manifest.Stages[0].Partitions[0]; p.WatermarkUs != 500 || !p.HasWatermark {
		t.Errorf("a stage with kept state starts at %v, want 500: its windows would fire again", p)
	}
	if p := manifest.Stages[1].Partitions[0]; p.HasWatermark {
		t.Errorf("a new stage behind a new source starts at %v, want no watermark", p)
	}
	if sp := manifest.Sources[1].Splits[0]; sp.Group != 7 || sp.Position != "" {
		t.Errorf("the new source: %v", sp)
	}
}

// Its notifications were ignored while it was removed.
func TestReturningSourceIsListed(t *testing.T) {
	w, was := newWorld(t), graph()
	source := w.manifest.Sources[0]
	was.Nodes[0].Name, source.ListedUs = "other", 1000
	w.manifest.Plan, _ = json.Marshal(was)
	w.manifest.Sources = nil
	w.manifest.Suspended = []*pb.Suspended{{Name: "in", Identity: was.Nodes[0].Source.Identity, Source: source}}
	got := w.decide(t).edit.Sources[0]
	if got.Splits[0].Position != "p" || got.ListedUs != 0 {
		t.Errorf("got %v, want the old position and no listing", got)
	}
}
