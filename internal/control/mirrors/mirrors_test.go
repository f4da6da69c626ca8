package mirrors

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// job builds the manifest of a job with the mirror shop.
type job struct {
	pb.Manifest
	tables []plan.MirrorTable
}

// add adds a table. split is nil unless the table is active.
func (j *job) add(name string, t plan.MirrorTable, split *pb.Split) {
	t.Schema, t.Table, t.Source = "app", name, "shop.app."+name
	t.Sink = plan.MirrorSinkOf(t.Source)
	j.tables = append(j.tables, t)
	if split != nil {
		j.Sources = append(j.Sources, &pb.Source{Name: t.Source, Splits: []*pb.Split{split}})
	}
}

func (j *job) manifest(t *testing.T) *pb.Manifest {
	var err error
	if j.Plan, err = json.Marshal(plan.Plan{Mirrors: []plan.Mirror{{Name: "shop", Tables: j.tables}}}); err != nil {
		t.Fatal(err)
	}
	return &j.Manifest
}

func TestDescribe(t *testing.T) {
	const destination = "postgres://ann:swordfish@host/db"
	var j job
	j.add("a", plan.MirrorTable{Destination: destination}, &pb.Split{Rows: 6})
	j.add("b", plan.MirrorTable{DroppedColumns: []string{"old"}}, &pb.Split{Rows: 2})
	j.add("c", plan.MirrorTable{Dropped: true, Destination: destination}, nil)
	j.add("d", plan.MirrorTable{Dropped: true}, nil)
	j.add("e", plan.MirrorTable{}, &pb.Split{Copy: pb.TableCopy_FIRST_COPY, Done: 0.427, Rows: 41})
	j.add("f", plan.MirrorTable{}, &pb.Split{Copy: pb.TableCopy_NEXT_COPY, Done: 1})
	j.add("g", plan.MirrorTable{Problem: destination + " has rows"}, nil)
	j.Outputs = []*pb.Output{{Sink: "shop.app.a.sink", Sections: []*pb.Section{{Rows: 3}}}}
	manifest, lags := j.manifest(t), map[string]float64{"shop.app.a": 2, "shop.app.b": 1, "shop.app.e": 900}

	all := Describe(Planned(manifest), manifest, lags)
	var got []string
	for _, x := range all[0].Tables {
		got = append(got, fmt.Sprint(x.Name, " ", x.Activity(), " ", x.Rows, " ", x.Waiting))
	}
	want := []string{"app.g set aside 0 0", "app.f copying again 99 % 0 0", "app.e copying 42 % 40 0",
		"app.c dropped 0 0", "app.b following 1 0", "app.a following 5 3"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the tables differ (-want +got):\n%s", diff)
	}
	const census = "6 tables: 1 set aside, 1 copying again, 1 copying, 1 dropped, 2 following"
	if m := all[0]; m.Census() != census || m.Rows != 46 || *m.Lag != 2 {
		t.Errorf("got %s, %d rows and a lag of %v", m.Census(), m.Rows, *m.Lag)
	}

	manifest.Plan = Excerpt(manifest)
	if diff := cmp.Diff(all, Describe(Planned(manifest), manifest, lags)); diff != "" {
		t.Errorf("the excerpt has another status (-plan +excerpt):\n%s", diff)
	}
	if text := string(manifest.Plan) + fmt.Sprint(all); strings.Contains(text, "swordfish") {
		t.Errorf("the password shows in %s", text)
	}
}

func TestStateOfAQueriedTable(t *testing.T) {
	for _, c := range []struct {
		readers, copying []string
		want             State
	}{
		{nil, nil, NotRead},
		{[]string{"first"}, nil, Following},
		{[]string{"first"}, []string{"first"}, Copying},
		{[]string{"first", "second"}, nil, Following},
		{[]string{"first", "second"}, []string{"second"}, Copying},
	} {
		p := plan.Plan{Mirrors: []plan.Mirror{{Name: "shop", Tables: []plan.MirrorTable{{Schema: "app", Table: "t"}}}}}
		manifest := &pb.Manifest{Copying: c.copying}
		for _, name := range c.readers {
			spec := &plan.MirrorSpec{Name: "shop", Role: plan.MirrorQuery, Schema: "app", Table: "t"}
			p.Nodes = append(p.Nodes, &plan.Node{Name: name, Mirror: spec})
			manifest.Sources = append(manifest.Sources, &pb.Source{Name: name, Splits: []*pb.Split{{Position: "1"}}})
		}
		var err error
		if manifest.Plan, err = json.Marshal(p); err != nil {
			t.Fatal(err)
		}
		for _, manifest.Plan = range [][]byte{manifest.Plan, Excerpt(manifest)} {
			if got := Describe(Planned(manifest), manifest, nil)[0].Tables[0].State; got != c.want {
				t.Errorf("with the readers %q, of which %q copy: got %q, want %q", c.readers, c.copying, got, c.want)
			}
		}
	}
}

func TestSlowest(t *testing.T) {
	var j job
	for i := range 3 {
		j.add(fmt.Sprint("t", i), plan.MirrorTable{}, nil)
	}
	planned := Planned(j.manifest(t))
	got := Slowest(planned, map[string]time.Duration{"shop.app.t1.sink": 3, "shop.app.t2.sink": 7, "other": 1})
	if diff := cmp.Diff(map[string]time.Duration{"shop": 7, "other": 1}, got); diff != "" {
		t.Errorf("the delays differ (-want +got):\n%s", diff)
	}
}

func TestJobsWithoutMirrors(t *testing.T) {
	for _, manifest := range []*pb.Manifest{nil, {Plan: []byte(`{"job":"mirrors"}`)}, {Plan: []byte(`{"mirrors":[`)}} {
		if Describe(Planned(manifest), manifest, nil) != nil || Excerpt(manifest) != nil {
			t.Errorf("the plan %s has mirrors", manifest.GetPlan())
		}
	}
}
