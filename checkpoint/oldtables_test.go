package checkpoint

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Tables that earlier versions described in sentences get the description of this version.
func TestDescribeOldTables(t *testing.T) {
	manifest := &pb.Manifest{Tables: []*pb.Table{
		{Name: "w", Operator: "w", Kind: "window", Meaning: "windows of 1h0m0s each 10m0s", Columns: []*pb.Column{
			{Name: "0.n", Meaning: "count"},
			{Name: "1.sum", Meaning: "sum of list price int64"},
			{Name: "2.upper", Meaning: "max of list price decimal(12, 2)"},
			{Name: "pane"},
		}},
		{Name: "p", Operator: "p", Kind: "values", Columns: []*pb.Column{
			{Name: "a", Meaning: "struct 0a1b2c3d"}, {Name: "a.used.clock"}, {Name: "b"}, {Name: "c.used"},
		}},
		{Name: "p.seen", Operator: "p", Kind: "entries", Meaning: "map by utf8 of struct 0a1b2c3d",
			Columns: []*pb.Column{{Name: "value", Type: "binary"}, {Name: "used", Type: "int64"}}},
		{Name: "p.all", Operator: "p", Kind: "entries", Meaning: "list by int64",
			Columns: []*pb.Column{{Name: "value", Type: "double"}}},
		{Name: "p.ticks", Operator: "p", Kind: "timers", Meaning: "close (event time), tick (processing time)"},
	}}
	upgradeTables(manifest)
	content, used := pb.Role_CONTENT, pb.Role_LAST_USE
	timers := []*pb.Timer{{Name: "close"}, {Name: "tick", ProcessingTime: true}}
	terms := func(kind, key, value string) []*pb.Term {
		return []*pb.Term{{Name: "kind", Value: kind}, {Name: "key type", Value: key}, {Name: "value type", Value: value}}
	}
	want := []*pb.Table{
		{Name: "w", Operator: "w", Kind: "window", Label: "windows", Evolution: pb.Evolution_TRUNCATED,
			Terms: []*pb.Term{{Name: "size", Value: "1h0m0s"}, {Name: "slide", Value: "10m0s"}}, Columns: []*pb.Column{
				{Name: "0.n", Role: content, Aggregate: &pb.Aggregate{Function: "count"}},
				{Name: "1.sum", Role: content, Aggregate: &pb.Aggregate{Function: "sum", Column: "list price", Type: "int64"}},
				{Name: "2.upper", Role: content,
					Aggregate: &pb.Aggregate{Function: "max", Column: "list price", Type: "decimal(12, 2)"}},
				{Name: "pane", Role: pb.Role_FIRING},
			}},
		{Name: "p", Operator: "p", Kind: "values", Label: "values", Evolution: pb.Evolution_FREE, Columns: []*pb.Column{
			{Name: "a", Role: content, Shape: "struct 0a1b2c3d"}, {Name: "a.used.clock", Role: used, Of: "a"},
			{Name: "b", Role: content}, {Name: "c.used", Role: content},
		}},
		{Name: "p.seen", Operator: "p", Kind: "entries", Label: "map seen", Terms: terms("map", "utf8", "struct 0a1b2c3d"),
			Columns: []*pb.Column{{Name: "value", Type: "binary", Role: content, Shape: "struct 0a1b2c3d"},
				{Name: "used", Type: "int64", Role: used, Of: "value"}}},
		{Name: "p.all", Operator: "p", Kind: "entries", Label: "list all", Terms: terms("list", "int64", "double"),
			Columns: []*pb.Column{{Name: "value", Type: "double", Role: content}}},
		{Name: "p.ticks", Operator: "p", Kind: "timers", Label: "timers of processing time", Timers: timers},
	}
	if d := cmp.Diff(want, manifest.Tables, protocmp.Transform()); d != "" {
		t.Errorf("tables (-want +got):\n%s", d)
	}
}
