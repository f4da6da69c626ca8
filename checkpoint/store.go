package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/objstore"
)

// Waiting times between the requests of Commit.
const (
	minBackoff     = 50 * time.Millisecond
	maxBackoff     = 5 * time.Second
	defaultTimeout = 5 * time.Minute
)

// Store reads and replaces the manifest of one job. It has no state: any number of stores may be used
// for one job at the same time.
type Store struct {
	Bucket  objstore.Bucket
	Paths   Paths
	Clock   clock.Clock
	Log     *slog.Logger  // logs repeated requests; may be nil
	Timeout time.Duration // how long Commit retries; 0: five minutes; negative: until its context is done
}

// Read returns the committed manifest and its version. If the job has none, the error wraps
// objstore.ErrNotFound.
func (s Store) Read(ctx context.Context) (*pb.Manifest, objstore.Version, error) {
	key := s.Paths.Current()
	b, v, err := s.Bucket.Get(ctx, key)
	if err != nil {
		return nil, objstore.Absent, fmt.Errorf("read %s: %w", key, err)
	}
	manifest, err := DecodeManifest(b)
	if err != nil {
		return nil, objstore.Absent, fmt.Errorf("read %s: %w", key, err)
	}
	if manifest.Job != s.Paths.Job() {
		return nil, objstore.Absent, base.WithKind(base.Corrupt, fmt.Errorf(
			"read %s: it holds the root of another job, %q", key, manifest.Job))
	}
	return manifest, v, nil
}

// Commit replaces the committed manifest by body and returns the new version. expected is the version
// of the manifest that body is based on, or Absent if the job has none yet. Commit sets the commit time
// of body, and a nonce if it has none. The caller must not modify body afterwards.
//
// If the effect of a request is unknown, Commit reads CURRENT. If it holds body's nonce, the commit
// has succeeded. If its version is still the expected one, Commit sends the same bytes again.
// Otherwise another process leads the job, and the error is Fenced.
//
// After any error the caller must not commit a different manifest on the same version, because an
// earlier request may still take effect. It must start over from Read.
func (s Store) Commit(ctx context.Context, body *pb.Manifest, expected objstore.Version) (objstore.Version, error) {
	if body.Nonce == "" {
		body.Nonce = s.Clock.Random(16)
	}
	body.CommittedUs = s.Clock.Now().UnixMicro()
	b, err := EncodeManifest(body)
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

// readBack determines whether a request has taken effect. If done is false and err is nil, it has
// not, so far.
func (c *commit) readBack(ctx context.Context, cause error) (v objstore.Version, done bool, err error) {
	for {
		cur, at, err := c.Read(ctx)
		switch {
		case err == nil && cur.Nonce == c.body.Nonce:
			return at, true, nil
		case err == nil && at == c.expected:
			return objstore.Absent, false, nil
		case err == nil:
			return objstore.Absent, false, base.WithKind(base.Fenced, fmt.Errorf(
				"another process has taken over the job (it is at term %d, epoch %d): %w", cur.Term, cur.Epoch, cause))
		case errors.Is(err, objstore.ErrNotFound) && c.expected == objstore.Absent:
			return objstore.Absent, false, nil
		case errors.Is(err, objstore.ErrNotFound):
			return objstore.Absent, false, base.WithKind(base.Corrupt, fmt.Errorf(
				"the root was deleted while the job was running: %w", err))
		case base.KindOf(err) == base.Corrupt || base.KindOf(err) == base.Invalid:
			return objstore.Absent, false, err
		}
		if err := c.wait(ctx, err); err != nil {
			return objstore.Absent, false, err
		}
	}
}

// wait sleeps before the next request, with exponential backoff. It returns an error once the
// patience is exhausted or ctx is done.
func (c *commit) wait(ctx context.Context, cause error) error {
	timeout := c.Timeout
	if timeout == 0 {
		timeout = defaultTimeout
	}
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
