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
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/storage/fetch"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// committedManifest returns a bucket with a manifest that names one object, which does not exist.
func committedManifest(t *testing.T) (s *storage, manifest *pb.Manifest, named string) {
	bucket, paths := mem.New(), checkpoint.NewPaths("job")
	named = paths.Pack(1, 2, "0123456789abcdef")
	manifest = checkpoint.FreshManifest(nil, checkpoint.Start{Job: "job", Run: "0badcafe", Now: clock.Real().Now()})
	manifest.Term, manifest.Epoch = 1, 5
	manifest.Objects = []*pb.Object{{Key: named, Size: 10}}
	manifest.Stages = []*pb.Stage{{Id: 1, Partitions: checkpoint.EvenPartitions(1)}}
	manifest.Stages[0].Partitions[0].Refs = []*pb.Reference{{
		Table:    "t",
		Length:   10,
		Hi:       checkpoint.HashSpace,
		Rows:     1,
		Snapshot: 2,
	}}
	if _, err := (checkpoint.Store{
		Bucket: bucket,
		Paths:  paths,
		Clock:  clock.Real(),
		Log:    slog.New(slog.DiscardHandler),
	}).Commit(t.Context(), manifest, objstore.Absent); err != nil {
		t.Fatal(err)
	}
	return &storage{bucket: bucket, fetcher: fetch.New(bucket, fetch.Options{}), paths: paths, clock: clock.Real()}, manifest, named
}

// An object that only an earlier manifest names may be gone, even if the worker has received the latest
// manifest in the meantime. The group then restarts from that manifest. Objects that the latest manifest names
// must exist.
func TestMissingObjects(t *testing.T) {
	s, last, kept := committedManifest(t)
	earlier := &pb.Manifest{Term: 0, Epoch: 4}
	for _, c := range []struct {
		name, key string
		known     *pb.Manifest
		want      base.Kind
	}{
		{"dropped, and the worker has the latest manifest", s.paths.Pack(1, 1, "0123456789abcdef"), last, base.Retry},
		{"named by the latest manifest", kept, last, base.Corrupt},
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
// not know the latest manifest yet.
func TestOutdatedCompactionsAreNoFailures(t *testing.T) {
	s, manifest, named := committedManifest(t)
	for key, warnings := range map[string]int{named: 1, s.paths.Pack(1, 1, "0123456789abcdef"): 0} {
		var log bytes.Buffer
		c := &compactor{
			manifest: func() *pb.Manifest { return manifest },
			storage:  s,
			log:      slog.New(slog.NewTextHandler(&log, nil)),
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
