package lane

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// sharedRoot returns the root of a job with n groups that exchange rows.
func sharedRoot(r *rand.Rand, n int) *pb.Root {
	root := checkpoint.FreshRoot(nil, checkpoint.Start{Job: "job", Run: "run", Plan: []byte("{}")})
	root.Epoch, root.Groups = 20, nil
	for g := range n {
		root.Groups = append(root.Groups, &pb.Group{Id: uint32(g), Generation: 1, Cut: uint64(10 + r.IntN(10))})
	}
	group := func() uint32 { return uint32(r.IntN(n)) }
	object := func() uint32 {
		key := checkpoint.NewPaths("job").Pack(1, uint64(len(root.Objects)+1), "x")
		root.Objects = append(root.Objects, &pb.Object{Key: key, Size: 1000})
		return uint32(len(root.Objects) - 1)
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
	root.Sources = []*pb.Source{src}
	st := checkpoint.NewStage(1, 5*n, 4*n)
	for _, p := range st.Partitions {
		p.Group, p.HasWatermark, p.WatermarkUs = group(), true, r.Int64N(99)
		p.Refs = []*pb.Reference{{Table: "t", Object: object(), Length: 9, Lo: p.Lo, Hi: p.Hi}}
		for g := range n {
			if r.IntN(2) == 0 {
				p.Inputs = append(p.Inputs, &pb.Input{Group: uint32(g), Cut: uint64(r.IntN(12))})
			}
		}
	}
	root.Stages = []*pb.Stage{st}
	for cut := range r.IntN(12) {
		e := &pb.Exchange{Stage: 1, Group: group(), Cut: uint64(cut + 1), Object: object(), Offset: r.Int64N(9)}
		for at := r.Uint64N(checkpoint.HashSpace / 4); at < checkpoint.HashSpace; {
			b := &pb.Block{Lo: at, Length: 1 + r.Int64N(9), Rows: 1 + r.Int64N(9), Crc: r.Uint32()}
			b.Hi = min(checkpoint.HashSpace, at+1+r.Uint64N(checkpoint.HashSpace/8))
			at = b.Hi + r.Uint64N(2)*r.Uint64N(checkpoint.HashSpace/8)
			e.Blocks = append(e.Blocks, b)
		}
		root.Exchanges = append(root.Exchanges, e)
	}
	for i := range r.IntN(6) {
		root.Outputs = append(root.Outputs, &pb.Output{
			Sink:     "out",
			Range:    fmt.Sprint(i),
			Number:   3,
			Group:    group(),
			Schema:   []byte("s"),
			Sections: []*pb.Section{{Object: object(), Length: 5, Rows: 1}},
		})
		root.DeadSections = append(root.DeadSections, &pb.DeadSection{
			Cut:     3,
			Index:   uint32(i),
			Group:   group(),
			Section: &pb.Section{Object: object(), Length: 5, Rows: 1},
		})
	}
	return root
}

// A worker finds the same facts in its share of a root as in the root itself.
func TestShareOfRoot(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 5))
		n := 1 + r.IntN(5)
		root := sharedRoot(r, n)
		if err := checkpoint.Validate(root); err != nil {
			t.Fatal(err)
		}
		was := proto.Clone(root)
		for g := range uint32(n) {
			share := checkpoint.ShareOf(root, g)
			if got, want := lookups(share, g), lookups(root, g); got != want {
				t.Fatalf("seed %d: group %d finds\n%s\nin its share, and in the root\n%s", seed, g, got, want)
			}
		}
		if !proto.Equal(was, root) {
			t.Fatalf("seed %d: the root has changed", seed)
		}
	}
}

// lookups returns everything that the worker of a group looks up in a root.
func lookups(root *pb.Root, g uint32) (text string) {
	say := func(x ...any) { text += fmt.Sprintln(x...) }
	low, idle := checkpoint.SourceWatermark(root.Sources...)
	say("owners", checkpoint.Owners(root), checkpoint.Shared(root))
	say("reading", fmt.Sprintf("%.6f", checkpoint.InputRead(root)), low, idle, checkpoint.RowsRead(root), unread(root, g))
	say(checkpoint.Feed{Sources: []string{"src"}}.Watermark(root))
	say(checkpoint.Feed{Stage: 1}.Watermark(root))
	say(checkpoint.GroupOf(root, g))
	say("columns", checkpoint.SourceOf(root, "src").GetSchema())
	for _, s := range checkpoint.SourceOf(root, "src").GetSplits() {
		if s.Group == g {
			say("split", s)
		}
	}
	for _, p := range root.Stages[0].Partitions {
		say("partition", p.Lo, p.Hi, p.Group)
		if p.Group == g {
			say(p.WatermarkUs, p.Inputs, root.Objects[p.Refs[0].Object].Key)
		}
	}
	read := checkpoint.NewReading(root, 1, g)
	for e := read.Next(root); e != nil; e = read.Next(root) {
		from, to, off, n := read.Span(e)
		say("exchange", e.Group, e.Cut, root.Objects[e.Object].Key, off, n, rowsOf(e))
		for _, b := range e.Blocks[from:to] {
			if read.Wants(e, b) {
				say("block", b, off)
			}
			off += b.Length
		}
		read.Done(e.Group, e.Cut)
	}
	for _, o := range root.Outputs {
		if o.Group == g {
			say("output", o.Range, root.Objects[o.Sections[0].Object].Key)
		}
	}
	for _, d := range root.DeadSections {
		if d.Group == g {
			say("dead letters", d.Index, root.Objects[d.Section.Object].Key)
		}
	}
	return text
}

// The total size of all shares grows with the size of the root, not with the number of workers.
func TestShareIsSmall(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 5))
	root := sharedRoot(r, 16)
	for _, p := range root.Stages[0].Partitions {
		for range 200 {
			p.Refs = append(p.Refs, p.Refs[0])
		}
	}
	all := 0
	for g := range uint32(16) {
		all += proto.Size(checkpoint.ShareOf(root, g))
	}
	if size := proto.Size(root); all > 2*size {
		t.Errorf("the shares of 16 workers have %d bytes in total, and the root has %d", all, size)
	}
}
