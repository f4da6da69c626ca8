package checkpoint

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func storeOf(b objstore.Bucket) Store {
	return Store{Bucket: b, Paths: NewPaths("job"), Clock: clock.Real()}
}

func TestFindTellsANewJobFromALostManifest(t *testing.T) {
	paths := NewPaths("job")
	for key, hasRun := range map[string]bool{
		paths.Backup():                           true,
		paths.Pack(1, 2, "x"):                    true,
		paths.Copy(&pb.Pin{Id: "a"}):             true,
		paths.Dead("run", 1, 0):                  true,
		paths.Lease():                            false,
		paths.Failures():                         false,
		"job/probe-0123":                         false,
		"job/input/1.csv":                        false,
		NewPaths("job-2").Pack(1, 2, "neighbor"): false,
	} {
		b := mem.New()
		check(t, b.Put(t.Context(), key, nil))
		_, _, err := storeOf(b).Find(t.Context())
		if base.IsDamaged(err) != hasRun || errors.Is(err, objstore.ErrNotFound) == hasRun {
			t.Errorf("with only %s: %v", key, err)
		}
	}
}

func TestFindSeesAnOverlappingFirstCommit(t *testing.T) {
	inner, manifest := stored(t)
	check(t, inner.Delete(t.Context(), "job/CURRENT"))
	b := &afterRead{Bucket: inner, f: func() { check(t, inner.Put(t.Context(), "job/CURRENT", encoded(t, manifest))) }}
	if _, _, err := storeOf(b).Find(t.Context()); err != nil {
		t.Error(err)
	}
}

// The lost commits may have used a number for every millisecond since the copy.
func TestStandInIsAheadOfTheLostCommits(t *testing.T) {
	b, manifest := stored(t)
	s, ctx := storeOf(b), t.Context()
	manifest.CommittedUs = time.Now().Add(-24 * time.Hour).UnixMicro()
	manifest.Described = []*pb.Described{{Name: "out", Publishes: true}}
	pin := pinned(t, manifest)
	check(t, s.WriteCopy(ctx, manifest, pin))
	check(t, b.Put(ctx, s.Paths.Pack(1<<40, 1<<50, "later"), nil))
	check(t, b.Put(ctx, "job/CURRENT", []byte("garbage")))

	head, err := s.ReadHead(ctx)
	check(t, err)
	restored, _, err := Restored(head.Manifest, manifest, PinOf(head.Manifest, pin.Id))
	check(t, err)
	const day = 24 * 3600 * 1000
	if restored.Term < 1<<40+day || restored.Epoch < 1<<50+day || restored.Generation < day || restored.Layout < day {
		t.Errorf("term %d, epoch %d, generation %d and layout %d may have been used", restored.Term, restored.Epoch,
			restored.Generation, restored.Layout)
	}
	if !slices.Equal(restored.Rewound, []string{"out"}) || !PinOf(restored, pin.Id).GetWritten() {
		t.Errorf("got the rewound sinks %q and the pins %v", restored.Rewound, restored.Pins)
	}
	_, err = s.Commit(ctx, restored, head.Version)
	check(t, err)
}

func TestStandInKeepsTheObjectsOfClones(t *testing.T) {
	b, manifest := stored(t)
	s, ctx := storeOf(b), t.Context()
	clone := proto.CloneOf(manifest)
	clone.Job = "twin"
	check(t, b.Put(ctx, "twin/CURRENT", encoded(t, clone)))
	check(t, b.Delete(ctx, "job/CURRENT"))

	head, err := s.ReadHead(ctx)
	check(t, err)
	emptied := Emptied(head.Manifest, time.Now())
	_, deleted, err := s.Sweep(ctx, func() *pb.Manifest { return emptied })
	if err != nil || len(deleted) > 0 {
		t.Errorf("the sweep has deleted %q, with the error %v", deleted, err)
	}
}

func TestVerifierDoesNotMistakeAnOutageForDamage(t *testing.T) {
	inner, manifest := stored(t)
	for _, op := range []fault.Op{fault.Stat, fault.GetRange} {
		b := fault.Wrap(inner, func(c fault.Call) (f fault.Fault) {
			if c.Op == op {
				f.Before = errors.New("access denied")
			}
			return f
		})
		if bad, err := NewVerifier(storeOf(b), Unlimited).Check(t.Context(), manifest); err == nil || bad != nil {
			t.Errorf("a failed %s: got %v and the error %v, want only an error", op, bad, err)
		}
	}
}

func TestFindDamage(t *testing.T) {
	for name, c := range map[string]struct {
		change func(t *testing.T, b objstore.Bucket, key string)
		want   string
	}{
		"intact": {func(*testing.T, objstore.Bucket, string) {}, ""},
		"missing": {func(t *testing.T, b objstore.Bucket, key string) {
			check(t, b.Delete(t.Context(), key))
		}, "is missing"},
		"truncated": {func(t *testing.T, b objstore.Bucket, key string) {
			check(t, b.Put(t.Context(), key, []byte("x")))
		}, "has 1 bytes"},
		"without a manifest": {func(t *testing.T, b objstore.Bucket, _ string) {
			check(t, b.Delete(t.Context(), "job/CURRENT"))
		}, "job/CURRENT: is missing"},
		"collected after a newer commit": {func(t *testing.T, b objstore.Bucket, key string) {
			later := sampleManifest()
			later.Outputs, later.Objects = later.Outputs[:1], later.Objects[:3]
			check(t, errors.Join(b.Put(t.Context(), "job/CURRENT", encoded(t, later)), b.Delete(t.Context(), key)))
		}, ""},
		"behind many dead letters": {func(t *testing.T, b objstore.Bucket, _ string) {
			for n := range uint64(listPage) {
				check(t, b.Put(t.Context(), NewPaths("job").Dead("run", n, 0), nil))
			}
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			b, manifest := stored(t)
			c.change(t, b, manifest.Objects[3].Key)
			inventory, err := storeOf(b).List(t.Context())
			check(t, err)
			bad, err := storeOf(b).FindDamage(t.Context(), manifest, inventory)
			if err != nil || (len(bad) == 0) != (c.want == "") || !strings.Contains(fmt.Sprint(bad), c.want) {
				t.Errorf("got %v and the error %v, want %q", bad, err, c.want)
			}
		})
	}
}
