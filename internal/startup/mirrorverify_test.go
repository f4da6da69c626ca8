package startup

import (
	"context"
	"maps"
	"slices"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/mirror"
)

// missingDestination is a mirror's sink whose destinations do not exist.
type missingDestination struct {
	connectors.Sink
	table string
}

func (missingDestination) Mirroring(t connectors.MirrorTarget) connectors.Sink {
	return missingDestination{table: t.Name.Table}
}

func (d missingDestination) Capabilities() connectors.SinkCapabilities {
	return connectors.SinkCapabilities{Location: d.table}
}

func (d missingDestination) Inspect(context.Context, connectors.InspectRequest) (connectors.Inspection, error) {
	return connectors.Inspection{}, connectors.Changed(connectors.Replaced, d.table, "it no longer exists")
}

// A pending copy or output may still create a missing destination, so its table is not verified.
func TestOnlyQuietTablesAreVerified(t *testing.T) {
	m, err := mirror.New("shop", struct{ connectors.Database }{}, missingDestination{}, mirror.Options{})
	if err != nil {
		t.Fatal(err)
	}
	last, was := &pb.Manifest{}, plan.Mirror{Name: m.Name}
	for _, c := range []struct {
		table     string
		split     *pb.Split
		hasOutput bool
	}{
		{table: "quiet", split: &pb.Split{Copy: pb.TableCopy_COPIED}},
		{table: "before_first_copy", split: &pb.Split{Copy: pb.TableCopy_FIRST_COPY}},
		{table: "in_first_copy", split: &pb.Split{Copy: pb.TableCopy_FIRST_COPY, Done: 0.5}},
		{table: "in_next_copy", split: &pb.Split{Copy: pb.TableCopy_NEXT_COPY, Done: 0.5}},
		{table: "with_output", split: &pb.Split{Copy: pb.TableCopy_COPIED}, hasOutput: true},
	} {
		sink := plan.MirrorSinkOf(c.table)
		was.Tables = append(was.Tables, plan.MirrorTable{Table: c.table, Source: c.table, Sink: sink, Destination: c.table})
		last.Sources = append(last.Sources, &pb.Source{Name: c.table, Splits: []*pb.Split{c.split}})
		if c.hasOutput {
			last.Outputs = append(last.Outputs, &pb.Output{Sink: sink})
		}
	}
	env := &Env{Job: Job{Outline: &plan.Plan{}}, Clock: clock.Real(), Notice: func(string) {}}
	p := newMirrorPlanner(env, Intent{}, last, &plan.Plan{Mirrors: []plan.Mirror{was}})
	lost := map[string]bool{}
	p.addLostDestinations(t.Context(), m, was.Tables, lost)
	got := slices.Sorted(maps.Keys(lost))
	if want := []string{plan.MirrorSinkOf("quiet")}; !slices.Equal(got, want) {
		t.Errorf("the lost destinations are %q, want %q", got, want)
	}
}
