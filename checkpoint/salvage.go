package checkpoint

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

// Head is the manifest on top of which a restore, a recovery or a fresh start commits.
type Head struct {
	// Manifest is CURRENT or, if that is lost, a stand-in. The job must never resume from a stand-in.
	Manifest *pb.Manifest
	Version  objstore.Version // of CURRENT; Absent if it is missing
	Lost     *BadObject       // the damage to CURRENT; nil if it is intact
	Epoch    uint64           // of the newest checkpoint that is known
	// PlanLost is set if CURRENT is intact, but its definition is lost. Manifest then has an empty plan,
	// and the job must not resume from it either.
	PlanLost bool
}

// emptyPlan takes the place of a plan that is unknown.
const emptyPlan = "{}"

// ReadHead is like FindNewest, but if CURRENT is missing, corrupt or outdated, it returns a stand-in.
//
// The stand-in is the newest copy of a manifest, amended to assume the worst about the commits that
// followed it: every sink has published more rows, and every counter has advanced as far as it could.
// It has only the pins whose copies still exist, and the pins of clones.
func (s Store) ReadHead(ctx context.Context) (Head, error) {
	manifest, version, err := s.FindNewest(ctx)
	if lost, ok := errors.AsType[*LostPlanError](err); ok {
		lost.Manifest.Plan = []byte(emptyPlan)
		return Head{Manifest: lost.Manifest, Version: version, Epoch: lost.Manifest.Epoch, PlanLost: true}, nil
	}
	if base.KindOf(err) != base.Corrupt {
		return Head{Manifest: manifest, Version: version, Epoch: manifest.GetEpoch()}, err
	}
	head := Head{Version: version, Lost: &BadObject{s.Paths.Current(), isCorrupt}}
	if version == objstore.Absent {
		head.Lost.Reason = isMissing
	} else if errors.Is(err, errOutdated) {
		head.Lost.Reason = isOutdated
	}
	inventory, err := s.List(ctx)
	if err != nil {
		return Head{}, err
	}
	newest, err := s.newestCopy(ctx, inventory)
	if err != nil {
		return Head{}, err
	}
	if newest == nil {
		// The run is unknown. A new id keeps the outputs from colliding with the lost run's outputs.
		start := Start{Job: s.Paths.Job(), Run: s.Clock.Random(4), Plan: []byte(emptyPlan), Now: s.Clock.Now()}
		newest = FreshManifest(nil, start)
		newest.CommittedUs = newest.StartedUs
	}
	head.Manifest, head.Epoch = standIn(newest, inventory, s.Clock.Now()), newest.Epoch
	return head, s.pinClones(ctx, head.Manifest)
}

// readIfIntact returns nil if a manifest is missing, corrupt or obsolete. After a fresh start, obsolete
// copies remain until they are replaced or collected, and other jobs of the bucket may be obsolete too.
func (s Store) readIfIntact(ctx context.Context, key string) (*pb.Manifest, error) {
	manifest, _, err := s.read(ctx, key)
	if errors.Is(err, objstore.ErrNotFound) || base.KindOf(err) == base.Corrupt || isObsolete(err) {
		return nil, nil
	}
	return manifest, err
}

// newestCopy returns the last commit among BACKUP and the pinned manifests, or nil.
func (s Store) newestCopy(ctx context.Context, inventory *Inventory) (newest *pb.Manifest, err error) {
	if newest, err = s.readBareBackup(ctx); err != nil {
		return nil, err
	}
	var described []*pb.Described
	for key := range inventory.sizes {
		if _, isCopy := s.Paths.ParseCopy(key); !isCopy {
			continue
		}
		manifest, err := s.readIfIntact(ctx, key)
		if err != nil {
			return nil, err
		}
		if manifest != nil && (newest == nil || CompareCommits(manifest, newest) > 0) {
			newest = manifest
		}
		described = append(described, manifest.GetDescribed()...)
	}
	if newest == nil {
		return nil, nil
	}
	err = s.complete(ctx, newest)
	if base.KindOf(err) == base.Corrupt {
		// BACKUP still has the counters. The pins know all sinks that a restore can rewind.
		newest.Plan, newest.Described = []byte(emptyPlan), described
		return newest, nil
	}
	return newest, err
}

// A stand-in skips the numbers that the lost commits may have used. Each number takes at least one
// durable write, so a job uses far fewer than one per numberTime. clockSkew covers the difference
// between the clocks of the last coordinator and of this process.
const (
	numberTime = time.Millisecond
	clockSkew  = 15 * time.Minute
)

// numbersSince bounds how many checkpoints can have followed a manifest by now.
func numbersSince(manifest *pb.Manifest, now time.Time) uint64 {
	return uint64((max(0, now.Sub(time.UnixMicro(manifest.CommittedUs))) + clockSkew) / numberTime)
}

// SkipNumbers makes the next manifest leave out the numbers of all checkpoints that may have followed last, in case
// the bucket is an older copy. A destination would take a new output with such a number for one that it has.
func SkipNumbers(manifest, last *pb.Manifest, now time.Time) {
	manifest.Floor = max(manifest.Epoch+1, manifest.Floor) + numbersSince(last, now)
}

// standIn returns a manifest that is ahead of every commit that may have followed newest.
func standIn(newest *pb.Manifest, inventory *Inventory, now time.Time) *pb.Manifest {
	manifest, paths := proto.CloneOf(newest), NewPaths(newest.Job)
	number := max(manifest.Epoch, manifest.Floor)
	for key := range inventory.sizes {
		if term, n, ok := paths.ParsePack(key); ok {
			manifest.Term, number = max(manifest.Term, term), max(number, n)
		}
	}
	skip := numbersSince(newest, now)
	manifest.Term += skip
	manifest.Generation += skip
	manifest.Layout += skip
	manifest.Epoch, manifest.Floor = number+skip, number+skip+1

	for _, n := range manifest.Described {
		if n.Publishes && !slices.Contains(manifest.Rewound, n.Name) {
			manifest.Rewound = append(manifest.Rewound, n.Name)
		}
	}
	manifest.Dead = max(manifest.Dead, 1) // so that a restore voids the dead letters of the lost commits

	// A copy was made before its own pin was marked as written. A pin without a copy was removed later.
	for _, p := range manifest.Pins {
		_, listed := inventory.sizes[paths.Copy(p)]
		p.Written = listed || p.Kind == pb.PinKind_CLONE
	}
	DropPins(manifest, func(p *pb.Pin) bool { return !p.Written })
	return manifest
}

// pinClones adds a pin to a stand-in for each job that borrows its packs. The pin of a recent clone
// was only in CURRENT, and without it garbage collection would destroy the clone's state.
func (s Store) pinClones(ctx context.Context, manifest *pb.Manifest) error {
	jobs, err := ListJobs(ctx, s.Bucket)
	if base.KindOf(err) == base.Invalid {
		return nil // the credentials are limited to this job's prefix, so they have made no clone
	}
	if err != nil {
		return err
	}
	for _, job := range jobs {
		pinned := slices.ContainsFunc(manifest.Pins, func(p *pb.Pin) bool {
			return p.Kind == pb.PinKind_CLONE && p.Name == job
		})
		if pinned || job == manifest.Job {
			continue
		}
		other := Store{Bucket: s.Bucket, Paths: NewPaths(job)}
		clone, err := other.readIfIntact(ctx, other.Paths.Current())
		if err != nil {
			return err
		}
		pin := &pb.Pin{
			Id:        s.Clock.Random(8),
			Kind:      pb.PinKind_CLONE,
			Name:      job,
			CreatedUs: clone.GetStartedUs(),
			Written:   true,
		}
		objects := newObjectIndex(manifest)
		for _, o := range StoredObjects(clone) {
			if _, _, borrowed := s.Paths.ParsePack(o.Key); borrowed {
				pin.Objects = append(pin.Objects, objects.intern(o))
			}
		}
		if len(pin.Objects) > 0 {
			manifest.Pins = append(manifest.Pins, pin)
		}
	}
	return nil
}

// Emptied returns the manifest that discards all state and positions of current, so that the next
// start reads the sources from their beginning. Unlike a fresh start, it continues the run and deletes
// no published output. Published files may be the last copy of input that has expired, whereas
// repeated rows can be removed later.
func Emptied(current *pb.Manifest, now time.Time) *pb.Manifest {
	manifest := FreshManifest(current, Start{Job: current.Job, Run: current.Run, Plan: current.Plan, Now: now})
	manifest.Checkpointed = false // the next start infers the columns again, as for a new job
	manifest.Recovery = &pb.Recovery{FromStart: true}
	manifest.Incidents = slices.Clone(current.Incidents)
	manifest.Undone = []*pb.SnapshotRange{{Last: current.Epoch}}
	for _, p := range manifest.Pins {
		p.Abandoned = true
	}
	// The next start needs to know which destinations the job has to itself.
	for _, t := range current.Tables {
		if t.Kind == ResultKind {
			manifest.Tables = append(manifest.Tables, proto.CloneOf(t))
		}
	}
	return manifest
}
