package checkpoint

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// resized replaces, adds or removes some messages of a draft's list.
func resized[M any](r *rand.Rand, list []M, keep int, create func() M) []M {
	at := keep + r.IntN(len(list)-keep+1)
	switch r.IntN(4) {
	case 0:
		return slices.Delete(list, at, at+r.IntN(len(list)-at+1))
	case 1:
		for range r.IntN(150) {
			list = append(list, create())
		}
	case 2:
		if at < len(list) {
			list[at] = create()
		}
	}
	return list
}

// The result of an Encoder does not depend on the manifests or codecs of its earlier calls.
func TestEncoderDependsOnlyOnTheManifest(t *testing.T) {
	r, names := rand.New(rand.NewPCG(1, 2)), uint32(10)
	name := func() uint32 {
		names++
		return names
	}
	var e Encoder
	manifest, codecs := sampleManifest(), map[byte]bool{}
	manifest.History = &pb.History{StepUs: 1}
	for step := range 60 {
		manifest = Draft(manifest)
		manifest.Stages = resized(r, manifest.Stages, 1, func() *pb.Stage { return NewStage(name(), 2, 2) })
		manifest.Objects = resized(r, manifest.Objects, 4, func() *pb.Object {
			inline := bytes.Repeat([]byte{byte(name())}, 1+r.IntN(5000))
			return &pb.Object{Key: fmt.Sprint(name()), Size: int64(len(inline)), Inline: inline}
		})
		if step%20 == 0 {
			manifest.Objects = manifest.Objects[:4]
		}
		manifest.Operators = resized(r, manifest.Operators, 0, func() *pb.OperatorCounts {
			return &pb.OperatorCounts{Name: fmt.Sprint(name())}
		})
		manifest.History.Samples = resized(r, manifest.History.Samples, 0, func() *pb.Sample {
			return &pb.Sample{Epoch: uint64(name())}
		})
		b, err := e.Encode(manifest)
		if err != nil || !bytes.Equal(b, encoded(t, manifest)) {
			t.Fatalf("step %d: the result differs from that of a new Encoder; error: %v", step, err)
		}
		if got, err := DecodeManifest(b); err != nil || !proto.Equal(got, manifest) {
			t.Fatalf("step %d: the decoded manifest differs; error: %v", step, err)
		}
		codecs[b[headerSize]] = true
	}
	if len(codecs) != 3 {
		t.Errorf("the bodies begin with %v, want both codecs and none", codecs)
	}
}

func TestEncoderReusesUnchangedChunks(t *testing.T) {
	manifest := sampleManifest()
	for id := range uint32(10 * stagesPerChunk) {
		manifest.Stages = append(manifest.Stages, NewStage(id+2, 8, 8))
	}
	var e Encoder
	before, _ := e.marshal(manifest)
	manifest = Draft(manifest)
	manifest.Stages[20] = NewStage(1000, 8, 8)
	after, err := e.marshal(manifest)
	fresh := slices.DeleteFunc(after, func(c *chunk) bool { return slices.Contains(before, c) })
	if err != nil || len(fresh) != 2 {
		t.Errorf("%d chunks are new, want the first and that of the stage; error: %v", len(fresh), err)
	}
}

func TestEncoderNoticesEachChangeOfTheDefinition(t *testing.T) {
	committed := sampleManifest()
	committed.Plan, committed.Definition = []byte("plan"), &pb.DefinitionRef{Keys: []string{"key"}}
	committed.Tables, committed.Described = []*pb.Table{{Name: "t"}}, []*pb.Described{{Name: "op"}}
	committed.Results = []*pb.Result{{Name: "table", Mirror: "m"}}
	e := Encoder{defined: committed}
	if !e.keepsDefinition(Draft(committed)) {
		t.Error("the definition of a draft would be encoded again")
	}
	for name, change := range map[string]func(*pb.Manifest){
		"reference": func(m *pb.Manifest) { m.Definition = nil },
		"plan":      func(m *pb.Manifest) { m.Plan = []byte("other") },
		"table":     func(m *pb.Manifest) { m.Tables = []*pb.Table{{Name: "other"}} },
		"described": func(m *pb.Manifest) { m.Described = nil },
		"schema":    func(m *pb.Manifest) { m.Sources[0].Schema = []byte("other") },
		"record":    func(m *pb.Manifest) { m.Results[0].Failures++ },
	} {
		next := Draft(committed)
		change(next)
		if e.keepsDefinition(next) {
			t.Errorf("another %s goes unnoticed", name)
		}
	}
}
