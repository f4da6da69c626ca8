package edit_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/edit"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/yamljob"
)

// Connectors that panic at any I/O.
type (
	inertSource struct {
		connectors.Source
		at string
	}
	inertSink struct {
		connectors.Sink
		at  string
		key []string
	}
)

func (s inertSource) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{Location: s.at}
}

func (s inertSink) Capabilities() connectors.SinkCapabilities {
	isKeyed := s.key != nil
	return connectors.SinkCapabilities{Location: s.at, Key: s.key, Truncates: isKeyed, Ordered: true, Transactional: true}
}

var inert = option.Connector{
	Name: "inert",
	Source: func(v option.Value) connectors.Source {
		var s inertSource
		v.Decode(option.Fields{"at": &s.at, "columns": func(option.Value) {}})
		return s
	},
	Sink: func(v option.Value) option.Sink {
		var s inertSink
		v.Decode(option.Fields{"at": &s.at, "key": &s.key})
		return option.Sink{Committed: s}
	},
}

// columns is the schema of every source.
var columns = arrow.NewSchema([]arrow.Field{
	{Name: "k", Type: arrow.BinaryTypes.String, Nullable: true},
	{Name: "n", Type: arrow.PrimitiveTypes.Int64, Nullable: true},
	{Name: "m", Type: arrow.PrimitiveTypes.Int64, Nullable: true},
	{Name: "at", Type: &arrow.TimestampType{Unit: arrow.Microsecond, TimeZone: "UTC"}, Nullable: true},
}, nil)

// job is a job that never runs. Its manifest claims that each source has been read, and that each table has rows.
type job struct {
	t        *testing.T
	manifest *pb.Manifest
	gap      string // of every source
}

func newJob(t *testing.T, program string) *job {
	t.Helper()
	j := &job{t: t}
	graph, facts := j.compile(program)
	start := checkpoint.Start{Job: "job", Run: "run", Fingerprint: graph.Fingerprint()}
	var err error
	start.Plan, err = graph.Plan.Encode()
	j.check(err)
	start.Tables, err = graph.Tables()
	j.check(err)
	for _, n := range graph.Plan.Nodes {
		if n.Source != nil {
			start.Sources = append(start.Sources, facts.Sources[n.Name])
		}
	}
	for _, st := range graph.Stages {
		if st.Keyed() {
			start.Stages = append(start.Stages, checkpoint.NewStage(uint32(st.ID), 1, 1))
		}
	}
	j.catchUp(checkpoint.FreshManifest(nil, start))
	return j
}

func (j *job) check(err error) {
	j.t.Helper()
	if err != nil {
		j.t.Fatal(err)
	}
}

func (j *job) catchUp(m *pb.Manifest) {
	m.Checkpointed, m.Build, m.Outputs = true, nil, nil
	m.Epoch++
	for _, s := range checkpoint.Splits(m) {
		s.Position, s.Rows = "10", 10
	}
	m.Objects = []*pb.Object{{Key: "job/packs/a", Size: 1000}}
	for _, st := range m.Stages {
		st.Partitions[0].Refs = nil
	}
	for i, t := range m.Tables {
		if st := checkpoint.StageOf(m, t.Stage); st != nil {
			p := st.Partitions[0]
			p.Refs = append(p.Refs, &pb.Reference{Table: t.Name, Offset: int64(i), Length: 1, Rows: 3, Lo: p.Lo, Hi: p.Hi})
		}
	}
	j.manifest = m
}

// compile plans a script or a YAML job as the next start would.
func (j *job) compile(program string) (*planner.Graph, edit.Facts) {
	j.t.Helper()
	file := "job.sql"
	if strings.HasPrefix(program, "job:") {
		file = "job.yaml"
	}
	p, err := yamljob.Parse(file, []byte(program), nil, inert).Plan()
	j.check(err)
	earlier := &plan.Plan{}
	if j.manifest != nil {
		j.check(json.Unmarshal(j.manifest.Plan, earlier))
	}
	if planner.IsDeferred(p) {
		describe := func(*plan.Node) (*arrow.Schema, error) { return columns, nil }
		p, err = planner.Compile(p, planner.Start{Earlier: earlier, Describe: describe})
		j.check(err)
	}
	facts := edit.Facts{
		Schemas:    map[string]*arrow.Schema{},
		Sources:    map[string]*pb.Source{},
		Expired:    map[string]string{},
		Audits:     map[string]*connectors.ForeignRowsError{},
		Discovers:  func(*plan.Node) bool { return true },
		Partitions: 1,
	}
	describeSources(facts, slices.Concat(p.Nodes, edit.StandIns(earlier, p)))
	graph, err := planner.Bind(p, facts.Schemas)
	j.check(err)
	return graph, facts
}

func describeSources(facts edit.Facts, nodes []*plan.Node) {
	for _, n := range nodes {
		if n.Source != nil {
			facts.Schemas[n.Name] = columns
			facts.Sources[n.Name] = &pb.Source{Name: n.Name, Splits: []*pb.Split{{Id: "split"}}}
		}
	}
}

// decide calls Decide, and supplies the facts that it needs.
func (j *job) decide(program string) edit.Decision {
	j.t.Helper()
	next, facts := j.compile(program)
	var stored plan.Plan
	j.check(json.Unmarshal(j.manifest.Plan, &stored))
	plans := func() string {
		encoded, err := json.Marshal([]*plan.Plan{&stored, next.Plan})
		j.check(err)
		return string(encoded)
	}
	manifest, before := proto.CloneOf(j.manifest), plans()
	d, err := edit.Decide(j.manifest, &stored, next, facts)
	for range 5 {
		j.check(err)
		if !proto.Equal(manifest, j.manifest) || before != plans() {
			j.t.Fatal("Decide has modified its arguments")
		}
		if !d.Needs.Any() {
			direct, err := edit.Decide(j.manifest, &stored, next, facts)
			j.check(err)
			if !slices.Equal(d.Items, direct.Items) || d.Graph.Fingerprint() != direct.Graph.Fingerprint() {
				j.t.Fatalf("Continue has decided %v, but Decide with the same facts %v", d.Items, direct.Items)
			}
			return d
		}
		describeSources(facts, d.Needs.Sources)
		for _, n := range d.Needs.Expired {
			facts.Expired[n.Name] = j.gap
		}
		for _, n := range d.Needs.Audits {
			facts.Audits[n.Name] = nil
		}
		d, err = d.Continue(facts)
	}
	j.t.Fatal("Decide keeps asking for facts")
	return edit.Decision{}
}

// edit commits an edit, and checks that another start with the same program changes nothing.
func (j *job) edit(program string) edit.Decision {
	j.t.Helper()
	d := j.decide(program)
	if d.Verdict() >= edit.Drain {
		j.t.Fatalf("the edit is impossible: %v", d.Items)
	}
	manifest, err := d.Manifest(j.manifest)
	j.check(err)
	j.catchUp(manifest)
	if again := j.decide(program); !again.IsUnchanged {
		j.t.Errorf("the next start edits the job again: %v\n%v", again.Items, again.Operators)
	}
	return d
}

// outcomes lists the outcome of each view and sink, and then the added sources.
func outcomes(d edit.Decision) string {
	var all []string
	for _, i := range d.Items {
		if i.Kind != "view" && i.Kind != "sink" && i.Outcome < edit.Dropped {
			continue
		}
		outcome := i.Outcome.String()
		if strings.Contains(i.Reason, "caught up") && i.Outcome == edit.Changed {
			outcome = "built"
		}
		if i.Part == "" || i.Outcome >= edit.Dropped {
			all = append(all, fmt.Sprint(i.Name, " ", outcome))
		}
	}
	for _, o := range d.Operators {
		if o.Kind == string(plan.KindSource) && o.Outcome == edit.New {
			all = append(all, "reads "+d.Graph.Plan.TableReadBy(o.Name))
		}
	}
	return strings.Join(all, ", ")
}
