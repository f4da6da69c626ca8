package worker

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// committedRoot returns a bucket with a root that names one object, which does not exist.
func committedRoot(t *testing.T) (s *storage, root *pb.Root, named string) {
	bucket, paths := mem.New(), checkpoint.NewPaths("job")
	named = paths.Pack(1, 2, "0123456789abcdef")
	root = checkpoint.FreshRoot(nil, checkpoint.Start{Job: "job", Run: "0badcafe", Now: clock.Real().Now()})
	root.Term, root.Epoch = 1, 5
	root.Objects = []*pb.Object{{Key: named, Size: 10}}
	root.Stages = []*pb.Stage{{Id: 1, Partitions: checkpoint.EvenPartitions(1)}}
	root.Stages[0].Partitions[0].Refs = []*pb.Reference{{
		Table:  "t",
		Length: 10,
		Hi:     checkpoint.HashSpace,
		Rows:   1,
		Cut:    2,
	}}
	if _, err := (checkpoint.Store{
		Bucket: bucket,
		Paths:  paths,
		Clock:  clock.Real(),
		Log:    slog.New(slog.DiscardHandler),
	}).Commit(t.Context(), root, objstore.Absent); err != nil {
		t.Fatal(err)
	}
	return &storage{bucket: bucket, paths: paths, clock: clock.Real()}, root, named
}

// An object that only an earlier root names may be gone, even if the worker has received the latest
// root in the meantime. The group then restarts from that root. Objects that the latest root names
// must exist.
func TestMissingObjects(t *testing.T) {
	s, last, kept := committedRoot(t)
	earlier := &pb.Root{Term: 0, Epoch: 4}
	for _, c := range []struct {
		name, key string
		known     *pb.Root
		want      base.Kind
	}{
		{"dropped, and the worker has the latest root", s.paths.Pack(1, 1, "0123456789abcdef"), last, base.Retry},
		{"named by the latest root", kept, last, base.Corrupt},
		{"named, but by a newer term", kept, earlier, base.Fenced},
	} {
		_, err := s.GetRange(t.Context(), c.key, 0, 10)
		var gone *missingError
		if !errors.As(err, &gone) || gone.key != c.key {
			t.Fatalf("%s: %v, want an error that names %s", c.name, err, c.key)
		}
		err = base.WithKind(base.Corrupt, fmt.Errorf("read state: %w", err)) // as objstate does
		if got := s.checkMissing(t.Context(), c.known, gone, err); base.KindOf(got) != c.want {
			t.Errorf("an object that is %s: %v, of kind %s, want %s", c.name, got, base.KindOf(got), c.want)
		}
	}
}

// A merge whose input has been replaced and deleted meanwhile is not reported as a failure, even if the worker does
// not know the latest root yet.
func TestOutdatedCompactionsAreNoFailures(t *testing.T) {
	s, root, named := committedRoot(t)
	for key, warnings := range map[string]int{named: 1, s.paths.Pack(1, 1, "0123456789abcdef"): 0} {
		var log bytes.Buffer
		c := &compactor{
			root:    func() *pb.Root { return root },
			storage: s,
			log:     slog.New(slog.NewTextHandler(&log, nil)),
		}
		_, err := s.GetRange(t.Context(), key, 0, 10)
		c.failed(t.Context(), &pb.CompactionTask{
			Compaction: &pb.Compaction{Inputs: []*pb.Reference{{Table: "t", Length: 10}}},
			Objects:    []*pb.Object{{Key: key}},
		}, fmt.Errorf("segment at offset 0: %w", err))
		if got := strings.Count(log.String(), "compaction failed"); got != warnings {
			t.Errorf("%s: %d warnings, want %d: %s", key, got, warnings, log.String())
		}
	}
}
