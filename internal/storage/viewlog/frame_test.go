package viewlog

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func encode(changes ...Change) []byte {
	var b Buffer
	for _, c := range changes {
		b.Add([]byte(c.Key), []byte(c.Row), c.Copies)
	}
	return bytes.Join(b.Encode(), nil)
}

// decode returns the changes of a piece by the checkpoint and the time of their frames.
func decode(piece *pb.LogPiece, body []byte) (map[[2]int64][]Change, error) {
	frames, err := Frames(piece, body)
	all := map[[2]int64][]Change{}
	for _, f := range frames {
		changes, err := f.Changes()
		if err != nil {
			return nil, err
		}
		at := [2]int64{int64(f.Checkpoint), f.CommittedUs}
		all[at] = append(all[at], changes...)
	}
	return all, err
}

func TestBufferKeepsTheNetEffect(t *testing.T) {
	body := encode(Change{"a", "1", -1}, Change{"a", "2", 1}, Change{"a", "2", -1},
		Change{"a", "3", 1}, Change{"a", "3", 1})
	got, err := decode(&pb.LogPiece{Last: 7, LastUs: 70}, body)
	if want := []Change{{"a", "1", -1}, {"a", "3", 2}}; err != nil || !slices.Equal(got[[2]int64{7, 70}], want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	if body := encode(Change{"a", "1", 1}, Change{"a", "1", -1}); len(body) > 0 {
		t.Errorf("changes that cancel out take %d bytes", len(body))
	}
}

func TestMergeKeepsTheCheckpointOfEachChange(t *testing.T) {
	var large []Change // several compressed blocks
	for i := range 1000 {
		large = append(large, Change{fmt.Sprint(i), strings.Repeat("row", 200), 1})
	}
	small := []Change{{"", "", -3}}
	pieces := []*pb.LogPiece{{Last: 1, LastUs: 10}, {Last: 2, LastUs: 20}}
	merged, err := Merge(pieces, [][]byte{encode(large...), encode(small...)})
	if err != nil || len(merged) > 50_000 {
		t.Fatalf("the merged piece has %d bytes: %v", len(merged), err)
	}
	got, err := decode(pieces[1], merged)
	if err != nil || !slices.Equal(got[[2]int64{1, 10}], large) || !slices.Equal(got[[2]int64{2, 20}], small) {
		t.Errorf("the merged piece has other changes: %v", err)
	}
}

func FuzzFrames(f *testing.F) {
	f.Add(encode(Change{"key", "row", -2}))
	f.Add(encode(Change{"key", strings.Repeat("row", 100), 1}))
	f.Fuzz(func(t *testing.T, body []byte) {
		if _, err := decode(&pb.LogPiece{}, body); err != nil && base.KindOf(err) != base.Corrupt {
			t.Errorf("the error is not of kind Corrupt: %v", err)
		}
	})
}
