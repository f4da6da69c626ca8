package objstore

import (
	"context"
	"errors"
	"io"
	"iter"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
)

// Version is an opaque token for an object's content, such as an ETag, a generation or a hash.
type Version string

// Absent is the version of an object that does not exist. PutIf with Absent creates an object.
const Absent Version = ""

// Errors of a Bucket, to be tested with errors.Is. After any other error from Put or PutIf the
// effect is unknown, as with ErrAmbiguous; any other error from a read is a plain failure.
var (
	ErrNotFound     = errors.New("object not found")
	ErrPrecondition = errors.New("precondition failed: the object is not at the expected version") // no effect
	ErrConflict     = errors.New("conflict with a concurrent request")                             // no effect; retry
	ErrAmbiguous    = errors.New("effect unknown")                                                 // read it back
)

// IsTransient reports whether retrying may succeed. It does not consider the caller's context.
func IsTransient(err error) bool {
	switch base.KindOf(err) {
	case base.Retry:
		return true
	case base.Internal:
		return errors.Is(err, ErrAmbiguous) || errors.Is(err, ErrConflict) || errors.Is(err, context.DeadlineExceeded)
	}
	return false
}

// Object is an entry of a listing.
type Object struct {
	Key      string
	Size     int64
	Modified time.Time // zero if unknown
	// Tag changes with the content, even within one tick of Modified. It may be empty, and cannot
	// be used as a Version.
	Tag string
}

// Bucket is an object store. Keys must pass CheckKey, and no key may be a parent folder of another,
// because a file system cannot store both. All methods are safe for concurrent use. If an
// implementation retries a conditional write, it must report a failure of the retry as ErrAmbiguous,
// because the first attempt may have taken effect.
type Bucket interface {
	// Get returns an object and its version.
	Get(ctx context.Context, key string) ([]byte, Version, error)
	// GetRange returns exactly n bytes starting at off. If the object is shorter, it returns
	// io.ErrUnexpectedEOF.
	GetRange(ctx context.Context, key string, off, n int64) ([]byte, error)
	// GetRangeIf is GetRange for an object that may be replaced. It returns bytes of the expected
	// version, or ErrPrecondition if the object is at another version.
	GetRangeIf(ctx context.Context, key string, off, n int64, expected Version) ([]byte, error)
	// Stat returns an object's size and version.
	Stat(ctx context.Context, key string) (size int64, v Version, err error)
	// Put writes a whole object, which is durable when Put returns. It does not retain body.
	Put(ctx context.Context, key string, body []byte) error
	// PutIf writes a whole object if it is at the expected version and returns the new version.
	PutIf(ctx context.Context, key string, body []byte, expected Version) (Version, error)
	// List yields the objects whose keys start with prefix, ordered by key. Objects that are
	// created or deleted during the listing may or may not appear.
	List(ctx context.Context, prefix string) iter.Seq2[Object, error]
	// Delete removes an object unconditionally. Deleting a missing object is not an error.
	Delete(ctx context.Context, key string) error
	// Limits returns the current constraints of the store.
	Limits() Limits
	Close() error
}

type uniqueKeysKey struct{}

// WithUniqueKeys returns a context for writes of keys that never get other content. A bucket
// may send such a write twice at once, to avoid waiting for a slow request. The second copy may arrive after
// the object has been deleted, and create it again.
func WithUniqueKeys(ctx context.Context) context.Context {
	return context.WithValue(ctx, uniqueKeysKey{}, true)
}

// HasUniqueKeys reports whether ctx derives from a result of WithUniqueKeys.
func HasUniqueKeys(ctx context.Context) bool { return ctx.Value(uniqueKeysKey{}) != nil }

// Limits describes the constraints and costs of a store.
type Limits struct {
	// WriteInterval is the shortest interval between two writes of one object, or 0. The bucket delays
	// a write that comes earlier. It may learn the interval from the store's responses at any time.
	WriteInterval time.Duration
	Private       bool // no other process can reach the bucket
	// Remote buckets get a disk cache and more aggressive coalescing of range reads.
	Remote bool // each request is a network round trip
}

// Locker provides leader election. The file bucket uses a file lock, and package lease implements
// Locker for all other buckets.
type Locker interface {
	// Lead makes this process the leader of the job under prefix. It returns a *HeldError if
	// another leader is alive. It takes over if there is no leader, if the leader has sent no
	// heartbeat for the duration of the lease, or if force is set.
	Lead(ctx context.Context, prefix string, lease time.Duration, force bool) (Leadership, error)
}

// Leader describes a job's leader. It is informational and may be stale.
type Leader struct {
	Owner string      // empty: the job has no leader
	Addrs []string    // where it can be reached, if known
	Alive bool        // it sent a heartbeat within the last few seconds; false if unknown
	Died  *DeadLeader // the last leader, if it is known to have ended without a release

	// SyncAddrs are the addresses at which readers can ask it to catch up. They must send Nonce, which
	// identifies the leadership.
	SyncAddrs []string
	Nonce     string
	// MayHaveStandby says that another process may be waiting for the lease to expire.
	MayHaveStandby bool
	// IsInvocation says that an invocation holds the lease. It cannot be reached, so all other fields are zero.
	IsInvocation bool
}

// DeadLeader describes a leader whose heartbeats have stopped.
type DeadLeader struct {
	Owner string
	Seen  time.Time // its last heartbeat
}

// Successor is implemented by a Leadership that knows how the previous one ended.
type Successor interface {
	// Predecessor names the previous leader if it did not release the leadership, or returns "".
	Predecessor() string
}

// Advertiser is implemented by the Leadership of a bucket that implements Locker.
type Advertiser interface {
	// Advertise sets Leader.SyncAddrs.
	Advertise(syncAddrs []string)
}

// LeaderReader is implemented by buckets that implement Locker. For other buckets, use
// lease.Leader.
type LeaderReader interface {
	Leader(ctx context.Context, prefix string) (Leader, error)
}

// LeaderReaderOf returns the first LeaderReader in b's Unwrap chain, or nil.
func LeaderReaderOf(b Bucket) LeaderReader { return as[LeaderReader](b) }

// LockerOf returns the first Locker in b's Unwrap chain, or nil.
func LockerOf(b Bucket) Locker { return as[Locker](b) }

// Pruner is implemented by buckets that keep more than objects, such as folders and lock files.
type Pruner interface {
	// Prune removes what the bucket keeps for a prefix that ends in a slash, if there are no objects below it.
	Prune(ctx context.Context, prefix string) error
}

// PrunerOf returns the first Pruner in b's Unwrap chain, or nil.
func PrunerOf(b Bucket) Pruner { return as[Pruner](b) }

// ForeignKeys lets b list and read all keys that its store accepts, even those that fail CheckKey. It is
// for buckets that others write to, and must be called before any other method. A store that has no
// such keys ignores it.
func ForeignKeys(b Bucket) {
	if store := as[interface{ AllowForeignKeys() }](b); store != nil {
		store.AllowForeignKeys()
	}
}

// Opener is implemented by buckets, such as file, on which reading an open object is much cheaper
// than GetRange. The object must be immutable.
type Opener interface {
	OpenObject(ctx context.Context, key string) (ObjectReader, error)
}

// FromLister is implemented by buckets that can start a listing at a key without scanning earlier
// keys.
type FromLister interface {
	// ListFrom is like List, but skips keys less than from.
	ListFrom(ctx context.Context, prefix, from string) iter.Seq2[Object, error]
}

// ListFrom lists the keys that have the prefix and are not less than from. If b is not a
// FromLister, it filters a full listing.
func ListFrom(ctx context.Context, b Bucket, prefix, from string) iter.Seq2[Object, error] {
	if l, ok := b.(FromLister); ok && from > prefix {
		return l.ListFrom(ctx, prefix, from)
	}
	return func(yield func(Object, error) bool) {
		for o, err := range b.List(ctx, prefix) {
			if err == nil && o.Key < from {
				continue
			}
			if !yield(o, err) {
				return
			}
		}
	}
}

// ObjectReader reads an open object. ReadAt is safe for concurrent use; Close is called once.
type ObjectReader interface {
	io.ReaderAt
	io.Closer
}

// OpenerOf returns the first Opener in b's Unwrap chain, or nil.
func OpenerOf(b Bucket) Opener { return as[Opener](b) }

// Timekeeper is implemented by buckets whose store has a clock, with which a job checks its own.
type Timekeeper interface {
	// Time returns the store's current time, to within a few seconds, or false if it is not known
	// yet. It sends no request over a network, so it may extrapolate from the last response.
	Time() (time.Time, bool)
}

// TimekeeperOf returns the first Timekeeper in b's Unwrap chain, or nil.
func TimekeeperOf(b Bucket) Timekeeper { return as[Timekeeper](b) }

// Verified is implemented by buckets that check their own guarantees when opened.
type Verified interface{ Verified() bool }

// IsVerified reports whether Probe can be skipped for b.
func IsVerified(b Bucket) bool {
	v := as[Verified](b)
	return v != nil && v.Verified()
}

// as returns the first T in b's Unwrap chain, or the zero value.
func as[T any](b Bucket) (none T) {
	for {
		if x, ok := b.(T); ok {
			return x
		}
		w, ok := b.(interface{ Unwrap() Bucket })
		if !ok {
			return none
		}
		b = w.Unwrap()
	}
}

// Leadership lasts until Release is called or Lost is closed.
type Leadership interface {
	// Nonce returns the value of Leader.Nonce.
	Nonce() string
	Lost() <-chan struct{}
	Release() error
}

// HeldError reports that another process leads the job.
type HeldError struct {
	Owner string        // e.g. "pid 4711 on host alpha"
	Since time.Time     // start of the leadership
	Seen  time.Duration // time since the leader's last heartbeat
	Addrs []string      // addresses at which the leader can be reached, if known

	IsInvocation bool // as in Leader
}

func (e *HeldError) Error() string {
	return "the job is being run by " + e.Owner + ", since " + e.Since.UTC().Format(time.RFC3339)
}
