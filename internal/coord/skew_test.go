package coord

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/coord/scaling"
)

// skewedWorker is the steady load of a worker with one lane per stage.
type skewedWorker struct {
	sourceBusy, keyedBusy float64
	splits                []int64 // rows per second
	keyedRows             float64
}

// skewedStatus returns the status after 30 load reports of each worker. One key of the last worker
// has the given share of all rows.
func skewedStatus(src *pb.Source, files bool, share float64, workers []skewedWorker) Status {
	now := time.Unix(1000, 0)
	m := &Machine{manifest: &pb.Manifest{
		Sources: []*pb.Source{src},
		Stages:  []*pb.Stage{{Id: 1, Partitions: checkpoint.EvenPartitions(len(workers))}},
	}}
	for i, x := range workers {
		w := &member{name: fmt.Sprint("w", i), group: uint32(i), hasGroup: true, assigned: true}
		m.members = append(m.members, w)
		m.manifest.Groups = append(m.manifest.Groups, &pb.Group{Id: w.group, Worker: w.name})
		m.manifest.Stages[0].Partitions[i].Group = w.group
		for k := range x.splits {
			src.Splits = append(src.Splits, &pb.Split{Id: fmt.Sprint(i, k), Group: w.group, Bounded: files})
		}
		for second := range int64(30) {
			l, read := &pb.Load{}, 0.0
			for k, rate := range x.splits {
				l.Splits = append(l.Splits, &pb.SplitLoad{Source: src.Name, Id: fmt.Sprint(i, k), Rows: second * rate})
				read += float64(rate)
			}
			l.Lanes = []*pb.LaneLoad{
				{Busy: x.sourceBusy, RowsPerSecond: read},
				{Stage: 1, Busy: x.keyedBusy, RowsPerSecond: x.keyedRows},
			}
			key := &pb.KeyShare{Hash: 1<<64 - 1, Text: "user=7", Share: share}
			l.KeySamples = []*pb.KeySample{{Stage: 1, Rows: 10 * read, Keys: []*pb.KeyShare{key}}}
			w.observed = w.observed.next(l, m.manifest, w.group, now.Add(time.Duration(second)*time.Second))
		}
	}
	return m.Status(now)
}

func TestBottleneck(t *testing.T) {
	one, two, skewed := []int64{500}, []int64{250, 250}, []int64{950, 50}
	for name, c := range map[string]struct {
		workers           []skewedWorker
		share             float64
		files, sequential bool
		want              scaling.Bottleneck
	}{
		"idle":                 {workers: []skewedWorker{{0.1, 0.1, one, 100}, {0.1, 0.5, one, 900}}, share: 0.8},
		"saturated, many keys": {workers: []skewedWorker{{0.1, 1, one, 500}, {0.1, 1, one, 500}}, share: 0.02},
		"hot key": {
			workers: []skewedWorker{{0.1, 0.1, one, 100}, {0.1, 1, one, 900}}, share: 0.8, want: scaling.HotKey,
		},
		"hot key that shares its lane": {workers: []skewedWorker{{0.1, 0.3, one, 200},
			{0.1, 1, one, 800}}, share: 0.58},
		"hot key and a saturated source": {
			workers: []skewedWorker{{1, 0.1, two, 100}, {0.1, 1, one, 900}}, share: 0.8,
		},
		"single split": {workers: []skewedWorker{{1, 0.1, one, 250}, {0, 0.1, nil, 250}},
			want: scaling.SingleSplit},
		"hot split":               {workers: []skewedWorker{{1, 0.1, skewed, 1000}}, want: scaling.SingleSplit},
		"a split that could move": {workers: []skewedWorker{{1, 0.1, one, 500}, {1, 0.1, two, 500}}},
		"files that wait":         {workers: []skewedWorker{{1, 0.1, []int64{500, 0, 0}, 500}}, files: true},
		"one file": {workers: []skewedWorker{{1, 0.1, one, 500}}, files: true,
			want: scaling.SingleSplit},
		"files that must be read in order": {
			workers: []skewedWorker{{1, 0.1, two, 500}}, files: true, sequential: true, want: scaling.SingleSplit,
		},
	} {
		s := skewedStatus(&pb.Source{Name: "src", Sequential: c.sequential}, c.files, c.share, c.workers)
		if s.Bottleneck != c.want {
			t.Errorf("%s: bottleneck %d, want %d", name, s.Bottleneck, c.want)
		}
	}
}

func TestHotKeysExceedAFairShare(t *testing.T) {
	workers := slices.Repeat([]skewedWorker{{0.1, 0.1, []int64{500}, 500}}, 4)
	for share, want := range map[float64][]string{
		0.25: nil,
		0.4:  {"key user=7 has 40 % of the rows of stage 1, all at w3; a worker's fair share is 25 %"},
	} {
		if got := skewedStatus(&pb.Source{Name: "src"},
			false, share, workers).DescribeHotKeys(); !slices.Equal(got, want) {
			t.Errorf("share %v: got %q, want %q", share, got, want)
		}
	}
}
