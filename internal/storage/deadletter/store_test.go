package deadletter

import (
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
)

func TestListingFollowsTheManifest(t *testing.T) {
	s := Store{mem.New(), &pb.Manifest{Job: "j", Run: "r", Epoch: 3, Dead: 9}}
	const replayable, deep = `{"record":{"source":"in"}}` + "\n", `{"operator":"sum"}` + "\n"
	for n := range uint64(3) {
		if err := s.Bucket.Put(t.Context(), s.paths().Dead("r", n+1, 0), []byte(replayable+deep+replayable)); err != nil {
			t.Fatal(err)
		}
	}
	s.Bucket = fault.Wrap(s.Bucket, func(call fault.Call) (f fault.Fault) {
		if call.Op == fault.PutIf {
			f.After = objstore.ErrAmbiguous
		}
		return f
	})
	for range 2 {
		if n, err := s.Submit(t.Context()); n != 1 || err != nil {
			t.Fatalf("got %d requests and the error %v, want one request", n, err)
		}
	}
	s.Manifest.Replay, s.Manifest.Undone = &pb.Replay{File: 1, Line: 2}, []*pb.SnapshotRange{{First: 3, Last: 3}}
	var got []string
	err := s.Each(t.Context(), func(e Entry) bool {
		got = append(got, strings.TrimLeft(e.ID, "0"))
		return true
	})
	if want := []string{"1-0000:2", "2-0000:2", "2-0000:3"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q and the error %v, want %q", got, err, want)
	}
}
