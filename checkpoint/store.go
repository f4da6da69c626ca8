package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore"
)

// Retry parameters of Commit.
const (
	minBackoff     = 50 * time.Millisecond
	maxBackoff     = 5 * time.Second
	defaultTimeout = 5 * time.Minute
)

// Store reads and commits the manifest of one job. It is safe for concurrent use.
type Store struct {
	Bucket  objstore.Bucket
	Paths   Paths
	Clock   clock.Clock
	Log     *slog.Logger  // logs repeated requests; may be nil
	Timeout time.Duration // for retries; 0: five minutes; negative: until the context ends
	Cache   *Cache        // saves the request for an unchanged definition; may be nil
	// KeepPack receives each pack of WritePack, for the cache of a worker in the same process. It may be nil.
	KeepPack func(key string, body objstore.Pieces)

	readsObsolete bool // see ReadHeadToReplace
}

// Read returns the committed manifest and its version. If there is no CURRENT, the error wraps
// objstore.ErrNotFound. If CURRENT is damaged or its definition is lost, the error is Corrupt, and the
// version is still valid.
func (s Store) Read(ctx context.Context) (*pb.Manifest, objstore.Version, error) {
	var lost *LostPlanError
	for {
		manifest, version, err := s.ReadBare(ctx)
		if err != nil {
			return nil, version, err
		}
		// A changed job may have collected the definition between the two requests. It is lost only if
		// CURRENT still names it afterwards.
		if lost != nil && proto.Equal(lost.Manifest.Definition, manifest.Definition) {
			return nil, version, base.Damaged(&LostPlanError{manifest, lost.Bad})
		}
		err = s.complete(ctx, manifest)
		if err == nil {
			return manifest, version, nil
		}
		if !errors.As(err, &lost) {
			return nil, version, err
		}
	}
}

// ReadBare is like Read, but always takes one request, because it leaves out the definition; see Bare.
func (s Store) ReadBare(ctx context.Context) (*pb.Manifest, objstore.Version, error) {
	return s.read(ctx, s.Paths.Current())
}

// read returns the manifest with the given key as it is stored, like ReadBare.
func (s Store) read(ctx context.Context, key string) (*pb.Manifest, objstore.Version, error) {
	b, v, err := s.Bucket.Get(ctx, key)
	if errors.Is(err, objstore.ErrNotFound) { // the drivers name the key too
		err = objstore.ErrNotFound
	}
	if err != nil {
		return nil, objstore.Absent, fmt.Errorf("read %s: %w", key, err)
	}
	manifest, err := s.decode(key, b)
	return manifest, v, err
}

// decode decodes the body of the manifest with the given key.
func (s Store) decode(key string, b []byte) (*pb.Manifest, error) {
	manifest, err := DecodeManifest(b)
	if s.readsObsolete && isObsolete(err) {
		manifest, err = decodeObsolete(b)
	}
	switch {
	case base.KindOf(err) == base.Corrupt:
		return nil, base.Damaged(fmt.Errorf("read %s: %w", key, err))
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", key, err)
	case manifest.Job != s.Paths.Job():
		return nil, base.Damaged(fmt.Errorf("read %s: it holds the manifest of another job, %q", key, manifest.Job))
	}
	return manifest, nil
}

// Find is like Read, but distinguishes a new job from one that has lost CURRENT, at the cost of a
// listing. The error wraps objstore.ErrNotFound only if there is no trace of an earlier commit.
// Otherwise it is Corrupt.
func (s Store) Find(ctx context.Context) (*pb.Manifest, objstore.Version, error) {
	manifest, version, err := s.Read(ctx)
	if base.KindOf(err) == base.Corrupt {
		return nil, version, s.orObsoleteBackup(ctx, err)
	}
	if !errors.Is(err, objstore.ErrNotFound) {
		return manifest, version, err
	}
	trace, listErr := s.findTrace(ctx)
	if listErr != nil || trace == "" {
		return nil, objstore.Absent, cmp.Or(listErr, err)
	}
	// An overlapping first start may have committed since the read.
	manifest, version, err = s.Read(ctx)
	if errors.Is(err, objstore.ErrNotFound) {
		err = s.orObsoleteBackup(ctx, base.Damaged(fmt.Errorf(
			"%s is missing, although %s shows that the job has run before", s.Paths.Current(), trace)))
	}
	return manifest, version, err
}

// FindIfChanged is like Find, but returns no manifest and decodes nothing if CURRENT still has the
// known version, which may be Absent.
func (s Store) FindIfChanged(ctx context.Context, known objstore.Version) (*pb.Manifest, objstore.Version, error) {
	if known == objstore.Absent {
		return s.Find(ctx)
	}
	key := s.Paths.Current()
	b, version, err := s.Bucket.Get(ctx, key)
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		return s.Find(ctx)
	case err != nil:
		return nil, objstore.Absent, fmt.Errorf("read %s: %w", key, err)
	case version == known:
		return nil, version, nil
	}
	manifest, err := s.decode(key, b)
	if err == nil {
		err = s.complete(ctx, manifest)
	}
	if base.KindOf(err) == base.Corrupt { // Find tells damage from a race with garbage collection
		return s.Find(ctx)
	}
	if err != nil {
		return nil, version, err
	}
	return manifest, version, nil
}

// findTrace returns the key of an object that proves an earlier commit, or "" if there is none.
func (s Store) findTrace(ctx context.Context) (string, error) {
	for o, err := range s.Bucket.List(ctx, s.Paths.Prefix()) {
		if err != nil {
			return "", fmt.Errorf("look for an earlier run of job %s: %w", s.Paths.Job(), err)
		}
		if s.Paths.followsCommit(o.Key) {
			return o.Key, nil
		}
	}
	return "", nil
}

// Commit is the job's commit point. It swaps CURRENT to body if its version is still expected
// (Absent for a new job), and returns the new version. It first stores the definition, if that has
// changed. It sets the reference to it, a missing nonce, and the commit time, also in the logs of views.
// The caller must not modify body afterwards.
//
// Commit resolves an ambiguous write by reading CURRENT back. Its own nonce means success, the
// expected version means retry, and anything else is a Fenced error.
//
// After any error, a delayed request may still take effect. The caller must start over from Read
// instead of committing a different manifest on the same version.
func (s Store) Commit(ctx context.Context, body *pb.Manifest, expected objstore.Version) (objstore.Version, error) {
	return s.CommitNext(ctx, new(Encoder), body, expected)
}

// CommitNext is Commit for a coordinator, which passes the same Encoder for all commits of its term.
func (s Store) CommitNext(ctx context.Context, e *Encoder, body *pb.Manifest, expected objstore.Version) (
	objstore.Version, error) {
	if body.Nonce == "" {
		body.Nonce = s.Clock.Random(16)
	}
	if !e.keepsDefinition(body) {
		if err := s.storeDefinition(ctx, body); err != nil {
			return objstore.Absent, err
		}
	}
	e.defined = body
	body.CommittedUs = s.Clock.Now().UnixMicro()
	commitViewLogs(body)
	b, err := e.Encode(Bare(body))
	if err != nil {
		return objstore.Absent, base.WithKind(base.Internal, err)
	}
	c := commit{Store: s, body: body, bytes: b, expected: expected, began: s.Clock.Now()}
	v, err := c.run(ctx)
	if err != nil {
		return objstore.Absent, fmt.Errorf(
			"commit epoch %d of %s under term %d: %w", body.Epoch, s.Paths.Current(), body.Term, err)
	}
	return v, nil
}

// commit holds the state of one call of Commit.
type commit struct {
	Store
	body     *pb.Manifest
	bytes    []byte
	expected objstore.Version
	began    time.Time
	waits    int
}

// run sends the conditional write until its result is certain.
func (c *commit) run(ctx context.Context) (objstore.Version, error) {
	for {
		v, err := c.Bucket.PutIf(ctx, c.Paths.Current(), c.bytes, c.expected)
		switch {
		case err == nil:
			return v, nil
		case base.KindOf(err) == base.Invalid:
			return objstore.Absent, err
		case errors.Is(err, objstore.ErrConflict): // it had no effect: send it again
		default:
			v, done, err := c.readBack(ctx, err)
			if done || err != nil {
				return v, err
			}
		}
		if err := c.wait(ctx, err); err != nil {
			return objstore.Absent, err
		}
	}
}

// readBack resolves an ambiguous write. It returns false and no error if the write should be
// retried.
func (c *commit) readBack(ctx context.Context, cause error) (v objstore.Version, done bool, err error) {
	for {
		cur, at, err := c.ReadBare(ctx)
		switch {
		case err == nil && cur.Nonce == c.body.Nonce:
			return at, true, nil
		case (err == nil || isObsolete(err)) && at == c.expected:
			return objstore.Absent, false, nil
		case err == nil:
			return objstore.Absent, false, base.WithKind(base.Fenced, fmt.Errorf(
				"another process has taken over the job (it is at term %d, epoch %d): %w", cur.Term, cur.Epoch, cause))
		case errors.Is(err, objstore.ErrNotFound) && c.expected == objstore.Absent:
			return objstore.Absent, false, nil
		case errors.Is(err, objstore.ErrNotFound):
			return objstore.Absent, false, base.Damaged(fmt.Errorf(
				"the manifest was deleted while the job was running: %w", err))
		case base.KindOf(err) == base.Corrupt || base.KindOf(err) == base.Invalid:
			return objstore.Absent, false, err
		}
		if err := c.wait(ctx, err); err != nil {
			return objstore.Absent, false, err
		}
	}
}

// wait backs off exponentially. It returns an error after the timeout or when ctx ends.
func (c *commit) wait(ctx context.Context, cause error) error {
	timeout := cmp.Or(c.Timeout, defaultTimeout)
	if timeout > 0 && c.Clock.Now().Sub(c.began) >= timeout {
		return base.WithKind(base.Retry, fmt.Errorf(
			"gave up after %v, and the effect of the last request is unknown: %w", timeout, cause))
	}
	d := min(minBackoff<<min(c.waits, 10), maxBackoff)
	c.waits++
	if c.Log != nil {
		c.Log.Warn("commit not confirmed, retrying", "epoch", c.body.Epoch, "wait", d, "error", cause)
	}
	if err := c.Clock.Sleep(ctx, d); err != nil {
		return base.WithKind(base.Retry, fmt.Errorf(
			"interrupted, and the effect of the last request is unknown: %w", errors.Join(err, cause)))
	}
	return nil
}
