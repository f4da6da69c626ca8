package checkpoint

import (
	"bytes"
	"context"
	"errors"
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

// definedJob is a job whose manifest has every part of a definition. Each part contains the word "defined".
type definedJob struct {
	*testing.T
	Store
	calls    *fault.Bucket
	manifest *pb.Manifest
	version  objstore.Version
}

func definedManifest(plan string) *pb.Manifest {
	manifest := FreshManifest(nil, Start{
		Job:     "job",
		Run:     "run",
		Plan:    []byte(`{"job":"defined ` + plan + `"}`),
		Sources: []*pb.Source{{Name: "src", Schema: []byte("defined")}},
		Tables:  []*pb.Table{{Name: "out", Kind: ResultKind, Label: "defined"}, {Name: "defined"}},
	})
	manifest.Described = []*pb.Described{{Name: "out", Columns: "defined", Publishes: true}}
	return manifest
}

func newDefinedJob(t *testing.T) *definedJob {
	j := &definedJob{T: t, calls: fault.Wrap(mem.New(), nil)}
	j.Store = Store{Bucket: j.calls, Paths: NewPaths("job"), Clock: clock.Real()}
	first := definedManifest("1")
	first.Tables[0].Exclusive = true
	j.commit(first)
	return j
}

// commit commits a manifest with its backup, and collects garbage.
func (j *definedJob) commit(next *pb.Manifest) {
	j.Helper()
	version, err := j.Commit(j.Context(), next, j.version)
	check(j.T, errors.Join(err, j.WriteBackup(j.Context(), next)))
	j.manifest, j.version = next, version
	_, _, err = j.Sweep(j.Context(), func() *pb.Manifest { return next })
	check(j.T, err)
}

func (j *definedJob) deploy(plan string) {
	next := TakeOver(j.manifest)
	next.Plan = definedManifest(plan).Plan
	j.commit(next)
}

func (j *definedJob) save() *pb.Pin {
	next := TakeOver(j.manifest)
	pin, err := AddPin(next, pb.PinKind_SAVEPOINT, "id", "name", time.Now())
	check(j.T, err)
	pin.Written = true
	j.commit(next)
	check(j.T, j.WriteCopy(j.Context(), next, pin))
	return pin
}

func (j *definedJob) remove(keys ...string) {
	for _, key := range keys {
		check(j.T, j.Bucket.Delete(j.Context(), key))
	}
}

func (j *definedJob) wantReadable() {
	j.Helper()
	if got, _, err := j.Read(j.Context()); err != nil || !proto.Equal(got, j.manifest) {
		j.Fatalf("read %v, %v, want %v", got, err, j.manifest)
	}
}

func (j *definedJob) definitions() (keys []string) {
	for o, err := range j.Bucket.List(j.Context(), j.Paths.Definitions()) {
		check(j.T, err)
		keys = append(keys, o.Key)
	}
	return keys
}

// requests returns the number of requests for definitions that f makes.
func (j *definedJob) requests(f func()) (n int) {
	before := len(j.calls.Calls())
	f()
	for _, c := range j.calls.Calls()[before:] {
		if strings.HasPrefix(c.Key, j.Paths.Definitions()) {
			n++
		}
	}
	return n
}

func TestCommitDoesNotRewriteTheDefinition(t *testing.T) {
	j := newDefinedJob(t)
	next := TakeOver(j.manifest)
	next.Tables[0].Complete = true
	if n := j.requests(func() { j.commit(next) }); n != 0 {
		t.Errorf("%d requests for an unchanged definition", n)
	}
	j.wantReadable()
	for _, key := range []string{j.Paths.Current(), j.Paths.Backup()} {
		if body, _, err := j.Bucket.Get(t.Context(), key); err != nil || bytes.Contains(body, []byte("defined")) {
			t.Errorf("%s is %q, %v", key, body, err)
		}
	}
	if backup, err := j.ReadBackup(t.Context()); err != nil || !proto.Equal(backup, next) {
		t.Errorf("the backup is %v, %v, want %v", backup, err, next)
	}
}

func TestReaderFetchesEachDefinitionOnce(t *testing.T) {
	j := newDefinedJob(t)
	ofReader := new(Cache)
	for _, plan := range []string{"1", "2"} {
		j.Cache = nil
		j.deploy(plan)
		j.Cache = ofReader
		if first, second := j.requests(j.wantReadable), j.requests(j.wantReadable); first != 1 || second != 0 {
			t.Errorf("plan %s: %d and then %d requests, want 1 and 0", plan, first, second)
		}
	}
}

func TestLateDeleteMissesADefinitionThatHasComeBack(t *testing.T) {
	for name, goBack := range map[string]func(j *definedJob, pin *pb.Pin, backup *pb.Manifest){
		"rollback": func(j *definedJob, _ *pb.Pin, _ *pb.Manifest) { j.deploy("1") },
		"savepoint": func(j *definedJob, pin *pb.Pin, _ *pb.Manifest) {
			copied, err := j.ReadCopy(j.Context(), pin)
			check(j.T, err)
			next, _, err := Restored(j.manifest, copied, pin)
			check(j.T, err)
			j.commit(next)
		},
		"backup": func(j *definedJob, _ *pb.Pin, backup *pb.Manifest) {
			next, _, err := Restored(j.manifest, backup, &pb.Pin{})
			check(j.T, err)
			j.commit(next)
		},
	} {
		t.Run(name, func(t *testing.T) {
			j := newDefinedJob(t)
			pin := j.save()
			frozen := j.manifest
			j.deploy("2")
			late := Collectable(j.manifest, Garbage(frozen, j.manifest))
			goBack(j, pin, frozen)
			// Each coordinator deletes what it takes for garbage.
			j.remove(slices.Concat(late, Collectable(frozen, j.definitions()))...)
			if got := j.definitions(); len(late) != 2 || !slices.Equal(got, j.manifest.Definition.Keys) {
				t.Errorf("after deleting %q, the bucket has %q, want %v", late, got, j.manifest.Definition)
			}
			j.wantReadable()
		})
	}
}

// onceAfterGet calls f after the first Get.
type onceAfterGet struct {
	objstore.Bucket
	f func()
}

func (b *onceAfterGet) Get(ctx context.Context, key string) ([]byte, objstore.Version, error) {
	body, version, err := b.Bucket.Get(ctx, key)
	if f := b.f; f != nil {
		b.f = nil
		f()
	}
	return body, version, err
}

func TestReaderFollowsAJobThatCollectsItsDefinition(t *testing.T) {
	j := newDefinedJob(t)
	reader := Store{Bucket: &onceAfterGet{j.Bucket, func() { j.deploy("2") }}, Paths: j.Paths}
	if got, version, err := reader.Read(t.Context()); err != nil || version != j.version || !proto.Equal(got, j.manifest) {
		t.Errorf("read %v, %v, want %v", got, err, j.manifest)
	}
}

func TestDefinitionOfAKilledFirstStartIsNoTrace(t *testing.T) {
	j := newDefinedJob(t)
	j.remove(j.Paths.Current(), j.Paths.Backup())
	if _, _, err := j.FindNewest(t.Context()); !errors.Is(err, objstore.ErrNotFound) {
		t.Errorf("got %v, want a job that has never run", err)
	}
}

func TestDamagedDefinitionIsReadFromACopyAndRepaired(t *testing.T) {
	j := newDefinedJob(t)
	keys := j.definitions()
	check(t, j.Bucket.Put(t.Context(), keys[0], make([]byte, j.manifest.Definition.Size)))
	j.wantReadable()
	j.save()
	j.remove(keys[1])
	j.wantReadable()

	report, err := Fsck(t.Context(), j.Bucket, "job")
	if want := []BadObject{{keys[0], isCorrupt}, {keys[1], isMissing}}; err != nil || !slices.Equal(report.Bad, want) {
		t.Fatalf("fsck reports %+v, %v, want %v", report, err, want)
	}
	left, err := j.RepairDefinition(t.Context(), j.manifest, report.Bad)
	check(t, err)
	if report, err = Fsck(t.Context(), j.Bucket, "job"); err != nil || len(left) > 0 || !report.OK() {
		t.Errorf("after the repair, %v is left, and fsck reports %+v, %v", left, report, err)
	}
}

func TestOnlyTheSameDefinitionReplacesALostOne(t *testing.T) {
	j := newDefinedJob(t)
	j.save() // of another plan
	j.deploy("2")
	j.remove(j.definitions()...)
	_, _, err := j.FindNewest(t.Context())
	lost, ok := errors.AsType[*LostPlanError](err)
	if !ok || base.KindOf(err) != base.Corrupt || errors.Is(err, objstore.ErrNotFound) {
		t.Fatalf("got %v, want a lost plan", err)
	}
	if head, err := j.ReadHead(t.Context()); err != nil || !head.PlanLost || head.Lost != nil || head.Version != j.version {
		t.Errorf("the head is %+v, %v", head, err)
	}
	j.Cache = new(Cache)
	if j.Supply(lost, definedManifest("1")) || !j.Supply(lost, definedManifest("2")) {
		t.Error("Supply does not accept exactly the lost plan")
	}
	j.wantReadable()
}

func TestOutdatedManifestIsNotTakenForALostPlan(t *testing.T) {
	j := newDefinedJob(t)
	older := j.manifest
	j.deploy("2")
	check(t, j.Bucket.Put(t.Context(), j.Paths.Current(), encoded(t, Bare(older))))
	head, err := j.ReadHead(t.Context())
	if err != nil || head.Lost == nil || head.Lost.Reason != isOutdated || !bytes.Equal(head.Manifest.Plan, j.manifest.Plan) {
		t.Errorf("the head is %+v, %v, want a stand-in with the newest plan", head, err)
	}
}

func TestStandInWithoutADefinitionRewindsTheSinksOfItsPins(t *testing.T) {
	j := newDefinedJob(t)
	j.save()
	j.deploy("2")
	j.remove(append(j.definitions(), j.Paths.Current())...)
	head, err := j.ReadHead(t.Context())
	if err != nil || head.Manifest.Term <= j.manifest.Term || !slices.Equal(head.Manifest.Rewound, []string{"out"}) {
		t.Errorf("the head is %+v, %v", head, err)
	}
}
