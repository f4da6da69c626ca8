package checkpoint

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

func output(sink, rng string, layout, number uint64, group uint32) *pb.Output {
	return &pb.Output{Sink: sink, Range: rng, Layout: layout, Number: number, Group: group, Closed: true}
}

func TestPublishable(t *testing.T) {
	manifest := &pb.Manifest{Layout: 5, Outputs: []*pb.Output{
		output("kafka", "a", 5, 9, 0),
		output("kafka", "b", 5, 8, 0),
		output("kafka", "a", 5, 8, 0),
		output("kafka", "c", 4, 7, 1), // from the previous layout
		output("files", "a", 5, 9, 0),
		output("files", "a", 4, 8, 0),
	}}
	published := map[string]bool{}
	name := func(o *pb.Output) string { return fmt.Sprint(o.Sink, "/", o.Range, "/", o.Number) }
	want := func(why string, group uint32, want ...string) {
		t.Helper()
		for _, r := range []*pb.Manifest{manifest, Project(manifest, group)} { // a worker has only its share of the manifest
			var got []string
			for _, o := range Publishable(r, group, map[string]bool{"kafka": true},
				func(o *pb.Output) bool { return published[name(o)] }) {
				got = append(got, name(o))
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s, group %d publishes %q, want %q", why, group, got, want)
			}
		}
	}
	want("at first", 0, "files/a/9", "files/a/8")
	want("at first", 1, "kafka/c/7")
	published["kafka/c/7"] = true
	want("it has published that", 1)
	published["kafka/c/7"] = false
	manifest.Outputs[3].Closed = false
	want("the earlier output is still open", 0, "files/a/9", "files/a/8")
	manifest.Outputs = slices.Delete(manifest.Outputs, 3, 4)
	want("the earlier layout is published", 0, "kafka/b/8", "kafka/a/8", "files/a/9", "files/a/8")
	published["kafka/a/8"] = true
	want("the output before is published", 0, "kafka/a/9", "kafka/b/8", "files/a/9", "files/a/8")
}

// Any change that may affect a group's lanes starts a new layout.
func TestLayoutRises(t *testing.T) {
	manifest := sampleManifest()
	for name, next := range map[string]func(r *pb.Manifest) *pb.Manifest{
		"restart":     func(r *pb.Manifest) *pb.Manifest { BumpGeneration(r); return r },
		"takeover":    TakeOver,
		"changed job": func(r *pb.Manifest) *pb.Manifest { return Changed(r, Change{Sources: r.Sources, Stages: r.Stages}) },
	} {
		if now := next(proto.CloneOf(manifest)); now.Layout <= manifest.Layout {
			t.Errorf("%s: the layout is %d after %d", name, now.Layout, manifest.Layout)
		}
	}
}
