package savepoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore"
)

// PinEditor changes the pins of one job. Changes are committed when its methods return.
type PinEditor interface {
	// Create makes a savepoint of the newest checkpoint. The id must be new.
	Create(ctx context.Context, id, name string) error
	// Remove removes the pin with the given id.
	Remove(ctx context.Context, id string) error
	// Clone creates the pin id for another job. It protects the same objects as the existing pin
	// of.
	Clone(ctx context.Context, of, id, job string) error
}

// QuickCheck is the budget of a checkpoint.Verifier for commands that must not read all of a large
// state.
const QuickCheck = 256 << 20

// cloneTime is the time after which a clone without a manifest counts as abandoned.
const cloneTime = time.Hour

// Remove removes a savepoint, a retained checkpoint or a clone's pin, given its name or id. It
// refuses to remove the pin of a clone that still uses objects of the job.
func Remove(ctx context.Context, k PinEditor, s checkpoint.Store, nameOrID string) (*pb.Pin, error) {
	manifest, _, err := s.Find(ctx)
	if err != nil {
		return nil, err
	}
	pin, err := checkpoint.FindPin(manifest, nameOrID)
	if err != nil {
		return nil, err
	}
	if pin.Kind == pb.PinKind_CLONE {
		if err := checkCloneDetached(ctx, s, pin); err != nil {
			return nil, err
		}
	}
	return pin, k.Remove(ctx, pin.Id)
}

// checkCloneDetached returns an error if a clone may still need its pin.
func checkCloneDetached(ctx context.Context, s checkpoint.Store, pin *pb.Pin) error {
	clone, _, err := checkpoint.Store{Bucket: s.Bucket, Paths: checkpoint.NewPaths(pin.Name), Clock: s.Clock}.Find(ctx)
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		if age := s.Clock.Now().Sub(time.UnixMicro(pin.CreatedUs)); age < cloneTime {
			return base.WithKind(base.Invalid,
				fmt.Errorf("job %s may still be being cloned: its pin was created %s ago and can be removed after %s",
					pin.Name, age.Round(time.Second), cloneTime))
		}
		return nil
	case err != nil:
		return err
	}
	n := 0
	for _, key := range checkpoint.Foreign(clone) {
		if _, _, ours := s.Paths.ParsePack(key); ours {
			n++
		}
	}
	if n > 0 {
		return base.WithKind(base.Invalid,
			fmt.Errorf("job %s is a clone and still uses %d objects of job %s; try again later, when it has "+
				"compacted them",
				pin.Name, n, s.Paths.Job()))
	}
	return nil
}

// Clone creates a job in the same bucket that starts from a pin, given its name or id. It copies no
// state. It returns the new job's manifest.
func Clone(ctx context.Context, k PinEditor, s checkpoint.Store, nameOrID, job string) (*pb.Manifest, error) {
	if err := checkpoint.CheckName(job); err != nil {
		return nil, err
	}
	manifest, _, err := s.Find(ctx)
	if err != nil {
		return nil, err
	}
	pin, err := checkpoint.FindPin(manifest, nameOrID)
	if err != nil {
		return nil, err
	}
	copied, err := readPinned(ctx, checkpoint.NewVerifier(s, QuickCheck), pin)
	if err != nil {
		return nil, err
	}
	to := checkpoint.Store{Bucket: s.Bucket, Paths: checkpoint.NewPaths(job), Clock: s.Clock}
	if _, _, err := to.Find(ctx); err == nil {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("job %s already exists; choose another name", job))
	} else if !errors.Is(err, objstore.ErrNotFound) {
		return nil, err
	}
	body, err := checkpoint.Cloned(copied, job, s.Clock.Random(4), s.Clock.Now())
	if err != nil {
		return nil, err
	}
	// The pin must be committed first. Otherwise the source job might delete objects that the
	// clone's manifest names.
	if err := k.Clone(ctx, pin.Id, s.Clock.Random(8), job); err != nil {
		return nil, err
	}
	if _, err := to.Commit(ctx, body, objstore.Absent); err != nil {
		return nil, err
	}
	return body, to.WriteBackup(ctx, body)
}

// readPinned returns the manifest that a pin has kept. It returns an error if the pin is a clone's,
// if its copy has not been written yet, or if it is damaged.
func readPinned(ctx context.Context, verifier *checkpoint.Verifier, pin *pb.Pin) (*pb.Manifest, error) {
	switch {
	case pin.Kind == pb.PinKind_CLONE:
		return nil, base.WithKind(base.Invalid,
			fmt.Errorf("pin %s keeps objects for the cloned job %s and cannot be restored; sabot savepoint ls lists "+
				"the savepoints", pin.Id, pin.Name))
	case !pin.Written:
		return nil, base.WithKind(base.Retry,
			fmt.Errorf("%s %s is still being written; try again", checkpoint.KindName(pin.Kind), pin.Id))
	}
	copied, bad, err := verifier.CheckPin(ctx, pin)
	if len(bad) > 0 && err == nil {
		err = base.Damaged(fmt.Errorf("%s cannot be restored: %s", Label(pin), checkpoint.DescribeBad(bad)))
	}
	return copied, err
}

// Label names a pin in messages.
func Label(pin *pb.Pin) string {
	return checkpoint.KindName(pin.Kind) + " " + cmp.Or(pin.Name, pin.Id)
}

// store returns the store of a job.
func store(b objstore.Bucket, job string, c clock.Clock) checkpoint.Store {
	return checkpoint.Store{Bucket: b, Paths: checkpoint.NewPaths(job), Clock: c}
}
