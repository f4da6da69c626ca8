package savepoint

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/storage/lease"
	"github.com/sabot-stream/sabot/objstore"
)

// Offline changes the pins of a stopped job. For each change it takes the lease and leads the job.
type Offline struct {
	Bucket objstore.Bucket
	Job    string
	Clock  clock.Clock
}

// leaseTime is how long the lease lasts if this process stops without releasing it.
const leaseTime = 5 * time.Second

// term is a period in which this process leads the job. Its manifest is the last committed one.
type term struct {
	checkpoint.Store
	manifest *pb.Manifest
	version  objstore.Version
}

// lead calls f while this process leads the job. It fails if CURRENT is damaged.
func (o Offline) lead(ctx context.Context, f func(t *term) error) error {
	return o.lock(ctx, func(s checkpoint.Store) error {
		manifest, version, err := s.FindNewest(ctx) // a commit would overwrite the proof in BACKUP
		if err != nil {
			return err
		}
		return f(&term{s, manifest, version})
	})
}

// invocationGrace is how long an invocation with the default lease may commit after it has lost it.
const invocationGrace = 3 * time.Second

// lock calls f while this process holds the job's lock or lease.
func (o Offline) lock(ctx context.Context, f func(checkpoint.Store) error) error {
	s := store(o.Bucket, o.Job, o.Clock)
	// Do not create a lock for a job that does not exist.
	if _, _, err := s.Find(ctx); err != nil && base.KindOf(err) != base.Corrupt {
		return err
	}
	if !o.Bucket.Limits().Private {
		locker := lease.LockerOf(o.Bucket, o.Clock)
		leader, err := locker.Lead(ctx, s.Paths.Prefix(), leaseTime, false)
		// An invocation takes no commands, and a busy function may never pause. Its schedule resumes the job.
		if held, ok := errors.AsType[*objstore.HeldError](err); ok && held.IsInvocation {
			if leader, err = locker.Lead(ctx, s.Paths.Prefix(), leaseTime, true); err == nil {
				_ = o.Clock.Sleep(ctx, invocationGrace) // f notices a cancellation
			}
		}
		if held := (*objstore.HeldError)(nil); errors.As(err, &held) {
			return base.WithKind(base.Fenced,
				fmt.Errorf("job %s: %w; pass the address of its coordinator with --coordinator, or stop the job first; "+
					"a job under sabot run can be reached only from its machine, by its user", o.Job, err))
		}
		if err != nil {
			return err
		}
		defer func() { _ = leader.Release() }() // the lease expires anyway
	}
	return f(s)
}

// commit replaces the term's manifest with body, and deletes the objects that become garbage.
func (t *term) commit(ctx context.Context, body *pb.Manifest) error {
	v, err := t.Commit(ctx, body, t.version)
	if err != nil {
		return err
	}
	old := t.manifest
	t.manifest, t.version = body, v
	if err := t.WriteBackup(ctx, body); err != nil {
		return fmt.Errorf("the change is committed, but its backup failed; the job's next start writes it: %w", err)
	}
	for _, k := range checkpoint.Collectable(body, checkpoint.Garbage(old, body)) {
		if err := t.Bucket.Delete(ctx, k); err != nil {
			return fmt.Errorf("the change is committed, but deleting %s failed; the job's next start deletes it: %w",
				k, err)
		}
	}
	return nil
}

// Create implements PinEditor.
func (o Offline) Create(ctx context.Context, id, name string) error {
	if err := errors.Join(checkpoint.CheckPinID(id), checkpoint.CheckPinName(name)); err != nil {
		return err
	}
	return o.lead(ctx, func(t *term) error {
		body := checkpoint.TakeOver(t.manifest)
		pin, err := checkpoint.AddPin(body, pb.PinKind_SAVEPOINT, id, name, o.Clock.Now())
		if err != nil {
			return err
		}
		if err := t.commit(ctx, body); err != nil {
			return err
		}
		if err := t.WriteCopy(ctx, body, pin); err != nil {
			return err
		}
		body = next(body)
		checkpoint.MarkWritten(body, id)
		return t.commit(ctx, body)
	})
}

// next returns a copy of manifest for a further commit in the same term.
func next(manifest *pb.Manifest) *pb.Manifest {
	c := proto.Clone(manifest).(*pb.Manifest)
	c.Nonce = ""
	return c
}

// Remove implements PinEditor.
func (o Offline) Remove(ctx context.Context, id string) error {
	return o.lead(ctx, func(t *term) error {
		body := checkpoint.TakeOver(t.manifest)
		checkpoint.DropPins(body, func(p *pb.Pin) bool { return p.Id == id })
		return t.commit(ctx, body)
	})
}

// Clone implements PinEditor.
func (o Offline) Clone(ctx context.Context, of, id, job string) error {
	return o.lead(ctx, func(t *term) error {
		body := checkpoint.TakeOver(t.manifest)
		if _, err := checkpoint.AddClone(body, of, id, job, o.Clock.Now()); err != nil {
			return err
		}
		return t.commit(ctx, body)
	})
}

// Restore lets the job resume from a pin, given a savepoint's name or any pin's id. It returns the
// new manifest and the outputs that the job will publish again. It refuses a damaged pin, but works
// without an intact CURRENT.
func (o Offline) Restore(ctx context.Context, nameOrID string) (manifest *pb.Manifest, rep checkpoint.Repeated,
	err error) {
	err = o.lock(ctx, func(s checkpoint.Store) error {
		head, err := s.ReadHead(ctx)
		if err != nil {
			return err
		}
		pin, err := checkpoint.FindPin(head.Manifest, nameOrID)
		if err != nil {
			return err
		}
		copied, err := readPinned(ctx, checkpoint.NewVerifier(s, checkpoint.Unlimited), pin)
		if err != nil {
			return err
		}
		if err := checkNoStartOver(ctx, s, head.Manifest); err != nil {
			return err
		}
		if manifest, rep, err = checkpoint.Restored(head.Manifest, copied, pin); err != nil {
			return fmt.Errorf("restore %s: %w", nameOrID, err)
		}
		t := &term{s, head.Manifest, head.Version}
		return t.commit(ctx, manifest)
	})
	return manifest, rep, err
}

// checkNoStartOver fails if the next start would discard the state that is about to be restored.
func checkNoStartOver(ctx context.Context, s checkpoint.Store, manifest *pb.Manifest) error {
	all, err := request.Owner.Read(ctx, &s)
	if err != nil {
		return err
	}
	for _, r := range request.Owner.Pending(all, manifest) {
		if (r.StartOver || r.Remove) && r.Run == manifest.Run {
			return base.WithKind(base.Invalid, fmt.Errorf("job %s has a pending request to start over or to be removed, "+
				"which would discard the restored state: withdraw it first with sabot repair %[1]s --cancel", manifest.Job))
		}
	}
	return nil
}
