package lane

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// sharedManifest returns the manifest of a job with n groups that exchange rows.
func sharedManifest(r *rand.Rand, n int) *pb.Manifest {
	manifest := checkpoint.FreshManifest(nil, checkpoint.Start{Job: "job", Run: "run", Plan: []byte("{}")})
	manifest.Epoch, manifest.Groups = 20, nil
	for g := range n {
		manifest.Groups = append(manifest.Groups, &pb.Group{Id: uint32(g)})
	}
	group := func() uint32 { return uint32(r.IntN(n)) }
	object := func() uint32 {
		key := checkpoint.NewPaths("job").Pack(1, uint64(len(manifest.Objects)+1), "x")
		manifest.Objects = append(manifest.Objects, &pb.Object{Key: key, Size: 1000})
		return uint32(len(manifest.Objects) - 1)
	}
	src := &pb.Source{Name: "src", Schema: []byte("schema")}
	for i := range r.IntN(40) {
		src.Splits = append(src.Splits, &pb.Split{
			Id:           fmt.Sprint(i),
			Group:        group(),
			Rows:         r.Int64N(50),
			Bytes:        r.Int64N(3) * 50,
			Done:         r.Float64(),
			HasWatermark: r.IntN(9) > 0,
			WatermarkUs:  r.Int64N(99),
			Ended:        r.IntN(3) == 0,
			Idle:         r.IntN(3) == 0,
		})
	}
	manifest.Sources = []*pb.Source{src}
	st := checkpoint.NewStage(1, 5*n, 4*n)
	for _, p := range st.Partitions {
		p.Group, p.HasWatermark, p.WatermarkUs = group(), true, r.Int64N(99)
		p.Refs = []*pb.Reference{{Table: "t", Object: object(), Length: 9, Lo: p.Lo, Hi: p.Hi}}
	}
	manifest.Stages = []*pb.Stage{st}
	for i := range r.IntN(6) {
		manifest.Outputs = append(manifest.Outputs, &pb.Output{
			Sink:     "out",
			Range:    fmt.Sprint(i),
			Number:   3,
			Group:    group(),
			Schema:   []byte("s"),
			Sections: []*pb.Section{{Object: object(), Length: 5, Rows: 1}},
		})
		manifest.DeadSections = append(manifest.DeadSections, &pb.DeadSection{
			Snapshot: 3,
			Index:    uint32(i),
			Group:    group(),
			Section:  &pb.Section{Object: object(), Length: 5, Rows: 1},
		})
	}
	return manifest
}

// A worker finds the same facts in its share of a manifest as in the manifest itself.
func TestProjectedManifest(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 5))
		n := 1 + r.IntN(5)
		manifest := sharedManifest(r, n)
		if err := checkpoint.Validate(manifest); err != nil {
			t.Fatal(err)
		}
		was := proto.Clone(manifest)
		for g := range uint32(n) {
			projected := checkpoint.Project(manifest, g)
			if got, want := lookups(projected, g), lookups(manifest, g); got != want {
				t.Fatalf("seed %d: group %d finds\n%s\nin its share, and in the manifest\n%s", seed, g, got, want)
			}
		}
		if !proto.Equal(was, manifest) {
			t.Fatalf("seed %d: the manifest has changed", seed)
		}
	}
}

// lookups returns everything that the worker of a group looks up in a manifest.
func lookups(manifest *pb.Manifest, g uint32) (text string) {
	say := func(x ...any) { text += fmt.Sprintln(x...) }
	watermark, front := checkpoint.SourceWatermark(manifest.Sources...), checkpoint.Front(manifest, manifest.Sources[0])
	say("groups", checkpoint.GroupsIn(manifest, 0), checkpoint.GroupsIn(manifest, 1), checkpoint.Distributed(manifest))
	say("reading", fmt.Sprintf("%.6f", checkpoint.InputRead(manifest)), watermark, front, checkpoint.RowsRead(manifest))
	say(checkpoint.Feed{Sources: []string{"src"}}.Watermark(manifest))
	say(checkpoint.Feed{Stage: 1}.Watermark(manifest))
	say(checkpoint.GroupOf(manifest, g))
	say("columns", checkpoint.SourceOf(manifest, "src").GetSchema())
	for _, s := range checkpoint.SourceOf(manifest, "src").GetSplits() {
		if s.Group == g {
			say("split", s)
		}
	}
	for _, p := range manifest.Stages[0].Partitions {
		say("partition", p.Lo, p.Hi, p.Group)
		if p.Group == g {
			say(p.WatermarkUs, manifest.Objects[p.Refs[0].Object].Key)
		}
	}
	for _, o := range manifest.Outputs {
		if o.Group == g {
			say("output", o.Range, manifest.Objects[o.Sections[0].Object].Key)
		}
	}
	for _, d := range manifest.DeadSections {
		if d.Group == g {
			say("dead letters", d.Index, manifest.Objects[d.Section.Object].Key)
		}
	}
	return text
}

// The total size of all shares grows with the size of the manifest, not with the number of workers.
func TestProjectionIsSmall(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 5))
	manifest := sharedManifest(r, 16)
	for _, p := range manifest.Stages[0].Partitions {
		for range 200 {
			p.Refs = append(p.Refs, p.Refs[0])
		}
	}
	all := 0
	for g := range uint32(16) {
		all += proto.Size(checkpoint.Project(manifest, g))
	}
	if size := proto.Size(manifest); all > 2*size {
		t.Errorf("the shares of 16 workers have %d bytes in total, and the manifest has %d", all, size)
	}
}
