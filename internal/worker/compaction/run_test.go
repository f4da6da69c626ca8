package compaction

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// fixture has a bucket with one object of segments, a manifest that names them, and a Runner.
type fixture struct {
	mu       sync.Mutex // guards objects during a run
	objects  map[string][]byte
	manifest *pb.Manifest
	runner   Runner
	failed   []error
	refused  string // the random part of the name whose write fails. Uploads overlap, so their order cannot select it
}

var schema = segment.Schema{{Name: "v", Type: arrow.PrimitiveTypes.Int64}}

// newFixture creates one segment for each argument, with that many rows of ascending hashes.
func newFixture(t *testing.T, rows ...int) *fixture {
	b := &fixture{objects: map[string][]byte{}}
	p := &pb.Partition{Hi: checkpoint.HashSpace}
	b.manifest = &pb.Manifest{
		Job:     "job",
		Term:    1,
		Objects: []*pb.Object{{Key: "in"}},
		Stages:  []*pb.Stage{{Id: 1, Partitions: []*pb.Partition{p}}},
	}
	var body []byte
	for k, n := range rows {
		r := segment.New(schema)
		for i := range n {
			r.KeyBytes = binary.BigEndian.AppendUint32(r.KeyBytes, uint32(i)*uint32(checkpoint.HashSpace/uint64(n)))
			r.KeyOffsets = append(r.KeyOffsets, uint32(len(r.KeyBytes)))
			r.Ops = append(r.Ops, segment.Put)
			r.Cols[0].Ints = append(r.Cols[0].Ints, int64(i)*0x1e3779b97f4a7c15+int64(k))
		}
		seg, info, err := segment.Encode(nil, schema, r, segment.Order{}, segment.Options{Codec: segment.LZ4})
		if err != nil {
			t.Fatal(err)
		}
		p.Refs = append(p.Refs, &pb.Reference{
			Table:  "t",
			Offset: int64(len(body)),
			Length: info.Length,
			Crc:    info.CRC,
			Hi:     checkpoint.HashSpace,
			Rows:   int64(n),
		})
		body = append(body, seg...)
	}
	b.objects["in"], b.manifest.Objects[0].Size = body, int64(len(body))
	names := 0
	b.runner = Runner{
		Paths:  checkpoint.NewPaths("job"),
		Random: func() string { names++; return fmt.Sprint("r", names) },
		Download: func(_ context.Context, spans []objstate.Span) ([][]byte, error) {
			b.mu.Lock()
			defer b.mu.Unlock()
			out := make([][]byte, len(spans))
			for i, s := range spans {
				out[i] = b.objects[s.Object][s.Off : s.Off+s.N]
			}
			return out, nil
		},
		Put: func(_ context.Context, key string, body []byte) error {
			b.mu.Lock()
			defer b.mu.Unlock()
			if strings.HasSuffix(key, "-"+b.refused) {
				return errors.New("the bucket is full")
			}
			b.objects[key] = slices.Clone(body)
			return nil
		},
		Delete: func(_ context.Context, key string) {
			b.mu.Lock()
			defer b.mu.Unlock()
			delete(b.objects, key)
		},
		Now:    func() base.Time { return 0 },
		Failed: func(_ *pb.CompactionTask, err error) { b.failed = append(b.failed, err) },
	}
	return b
}

// task returns a task that merges the references at the given indexes.
func (b *fixture) task(at ...int) *pb.CompactionTask {
	k := &pb.Compaction{Term: 1, Snapshot: 7, Stage: 1, Hi: checkpoint.HashSpace, Bottom: true}
	for _, i := range at {
		r := b.manifest.Stages[0].Partitions[0].Refs[i]
		k.Inputs = append(k.Inputs, &pb.Reference{
			Table:  r.Table,
			Offset: r.Offset,
			Length: r.Length,
			Crc:    r.Crc,
			Lo:     r.Lo,
			Hi:     r.Hi,
			Rows:   r.Rows,
		})
	}
	return &pb.CompactionTask{Compaction: k, Objects: b.manifest.Objects}
}

// The outputs of a task cover adjoining hash ranges and contain each row once. Each gets its own
// object, except the small final output.
func TestOutputsOfASize(t *testing.T) {
	b := newFixture(t, 60_000, 60_000)
	b.runner.Output = 300 << 10
	done := b.runner.Run(t.Context(), b.manifest, []*pb.CompactionTask{b.task(0, 1)})
	if len(done) != 1 || len(b.failed) > 0 {
		t.Fatalf("%d done, failed %v", len(done), b.failed)
	}
	d := done[0]
	if len(d.Task.Outputs) < 3 || len(d.Written) != len(d.Task.Outputs) {
		t.Fatalf("%d outputs in %d objects", len(d.Task.Outputs), len(d.Written))
	}
	var at uint64
	rows := int64(0)
	for i, o := range d.Task.Outputs {
		if o.Lo != at || o.Hi <= o.Lo {
			t.Errorf("output %d covers [%d,%d), want a range from %d", i, o.Lo, o.Hi, at)
		}
		at = o.Hi
		rows += o.Rows
		body := b.objects[d.Written[o.Object].Key]
		if segment.Checksum(body[o.Offset:o.Offset+o.Length]) != o.Crc {
			t.Errorf("output %d is not at its offset", i)
		}
	}
	if at != checkpoint.HashSpace || rows != 60_000 {
		t.Errorf("outputs end at %d and have %d rows", at, rows)
	}
}

// Small outputs of a batch share an object if they belong to the same period. A report lists
// the object once.
func TestSmallOutputsUseOneObject(t *testing.T) {
	b := newFixture(t, 10, 20, 30, 40)
	refs := b.manifest.Stages[0].Partitions[0].Refs
	for i, r := range refs {
		r.PeriodLo, r.PeriodHi = int64(i/3)*10, int64(i/3)*10+10
	}
	tasks := []*pb.CompactionTask{b.task(0, 1), b.task(2), b.task(3)}
	for i, t := range tasks {
		for _, in := range t.Compaction.Inputs {
			in.PeriodLo, in.PeriodHi = int64(i/2)*10, int64(i/2)*10+10
		}
	}
	done := b.runner.Run(t.Context(), b.manifest, tasks)
	if len(done) != 3 || len(b.objects) != 1+2 {
		t.Fatalf("%d done, objects %v", len(done), slices.Sorted(maps.Keys(b.objects)))
	}
	r := &pb.Report{Objects: []*pb.Object{{Key: "other"}}}
	AddTo(r, 2, done)
	keys := map[string]int{}
	for _, k := range r.Compactions {
		keys[r.Objects[k.Outputs[0].Object-2].Key]++
		for _, in := range k.Inputs {
			if r.Objects[in.Object-2].Key != "in" {
				t.Errorf("input %v", in)
			}
		}
	}
	if got := slices.Sorted(maps.Values(keys)); !slices.Equal(got, []int{1, 2}) {
		t.Errorf("outputs by object: %v, want 2 in one and 1 in the other", keys)
	}
}

// A task that fails to write its last output leaves no objects behind, and is reported as failed. A task whose inputs
// have changed is skipped and reported as obsolete.
func TestFailedAndObsoleteTasks(t *testing.T) {
	b := newFixture(t, 60_000, 10)
	b.runner.Output, b.refused = 300<<10, "r3"
	done := b.runner.Run(t.Context(), b.manifest, []*pb.CompactionTask{b.task(0)})
	if len(done) != 1 || !done[0].Task.Failed || len(done[0].Task.Outputs) > 0 || len(b.failed) != 1 || len(b.objects) != 1 {
		t.Errorf("done %v, failed %v, objects %v", done, b.failed, slices.Sorted(maps.Keys(b.objects)))
	}
	gone := b.task(1)
	b.manifest.Stages[0].Partitions[0].Refs[1].Hi--
	done = b.runner.Run(t.Context(), b.manifest, []*pb.CompactionTask{gone})
	if len(done) != 1 || done[0].Task.Failed || done[0].Task.Term != 0 || done[0].Task.Snapshot != 7 || len(done[0].Task.Outputs) > 0 {
		t.Errorf("task whose input has another hash range now: %v", done)
	}
}

// The policy needs the span and the retractions of an output, also of blocks that were only copied.
func TestOutputsDescribeTheirRows(t *testing.T) {
	const n = 1 << 16
	rows := segment.New(schema)
	for i := range uint32(n) {
		rows.KeyBytes = binary.BigEndian.AppendUint32(rows.KeyBytes, i<<16)
		rows.KeyOffsets = append(rows.KeyOffsets, uint32(len(rows.KeyBytes)))
		rows.Ops = append(rows.Ops, segment.Add)
		rows.Cols[0].Ints = append(rows.Cols[0].Ints, int64(uint64(i+1)*0x9e3779b97f4a7c15>>1|uint64(i)<<63))
	}
	seg, info, err := segment.Encode(nil, schema, rows, segment.Order{}, segment.Options{Codec: segment.LZ4})
	if err != nil || info.Retractions != n/2 {
		t.Fatalf("got %+v, %v; want %d retractions", info, err, n/2)
	}
	b := newFixture(t, 1)
	b.objects["in"] = seg
	ref := b.manifest.Stages[0].Partitions[0].Refs[0]
	ref.Length, ref.Crc = info.Length, info.CRC
	task := b.task(0)
	task.Compaction.Inputs[0].Hi /= 2
	outputs := b.runner.Run(t.Context(), b.manifest, []*pb.CompactionTask{task})[0].Task.Outputs
	if len(outputs) != 1 || outputs[0].Retractions != n/4 || outputs[0].Span != checkpoint.HashSpace/2 {
		t.Errorf("got %v, want %d retractions in half of the hashes", outputs, n/4)
	}
}

func TestATaskBelowTheFloorIsObsolete(t *testing.T) {
	b := newFixture(t, 1)
	task := b.task(0)
	b.manifest.Floor = task.Compaction.Snapshot + 1
	if Current(b.manifest, task) {
		t.Error("a task that has timed out in the queue would still run")
	}
}
