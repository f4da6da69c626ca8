package objstore

import (
	"context"
	"errors"
	"io"
	"iter"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
)

// Version identifies one content of one object, as reported by the store: an ETag, a generation or
// a hash. The zero Version means that the object is absent.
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

// MayPass reports whether the operation that returned err may succeed if it is retried. It does not
// consider the caller's context.
func MayPass(err error) bool {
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
	Modified time.Time // when it was written; zero if the bucket does not know
	// Tag changes when the content does, even within one tick of Modified. It is empty if the bucket
	// has no such value, and it is not a Version.
	Tag string
}

// Bucket is an object store. Keys are as CheckKey describes; in addition, no key is the folder of
// another, because a file system could not hold both. All methods are safe for concurrent use.
// Implementations do not retry conditional writes, since the first attempt may have taken effect.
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
	// Limits returns the constraints that callers must respect.
	Limits() Limits
	Close() error
}

// Limits describes the constraints and costs of a store.
type Limits struct {
	CASInterval time.Duration // shortest interval between conditional writes of one object; 0: none
	Private     bool          // no other process can reach the bucket
	// Remote also means that reading the gap between two ranges, or caching on disk, is cheaper
	// than a second request.
	Remote bool // each request is a network round trip
}

// Locker is implemented by buckets that can detect whether the process that leads a job is alive.
// The file bucket does so with a file lock; package lease implements Locker for all others.
type Locker interface {
	// Lead makes this process the leader of the job under prefix. If the job has no leader, it
	// returns at once. If another live process leads, it returns a *HeldError. If that process
	// holds the lock but has shown no sign of life for the lease, it is stopped, and Lead takes
	// over; with force it takes over in any case. The leadership's Lost channel is closed when
	// another process takes over.
	Lead(ctx context.Context, prefix string, lease time.Duration, force bool) (Leadership, error)
}

// Leader describes the process that leads a job, for people. Nothing may depend on it.
type Leader struct {
	Owner string   // empty: the job has no leader
	Addrs []string // at which it answers, as far as known
	Alive bool     // it has shown a sign of life within seconds; a lease may be too old to know
}

// LeaderReader is implemented by buckets that are Lockers. Package lease reads the leaders of all others.
type LeaderReader interface {
	Leader(ctx context.Context, prefix string) (Leader, error)
}

// LeaderReaderOf returns b, or the first bucket that it wraps, that is a LeaderReader, or nil if there is none.
func LeaderReaderOf(b Bucket) LeaderReader { return as[LeaderReader](b) }

// LockerOf returns b, or the first bucket that it wraps, that is a Locker, or nil if there is none.
func LockerOf(b Bucket) Locker { return as[Locker](b) }

// Opener is implemented by buckets that can keep an object open for many small reads, each of which
// is then much cheaper than a GetRange. The file bucket does. The object must never be replaced.
type Opener interface {
	OpenObject(ctx context.Context, key string) (ObjectReader, error)
}

// FromLister is implemented by buckets that can begin a listing at a key, so that a listing of the
// last objects costs as little as if there were no others.
type FromLister interface {
	// ListFrom is List without the objects whose keys are less than from.
	ListFrom(ctx context.Context, prefix, from string) iter.Seq2[Object, error]
}

// ListFrom lists the objects whose keys start with prefix and are not less than from. If b cannot
// begin a listing there, it lists all of them.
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

// OpenerOf returns b, or the first bucket that it wraps, that is an Opener, or nil if there is
// none.
func OpenerOf(b Bucket) Opener { return as[Opener](b) }

// Verified is implemented by buckets that check their promises when they are opened, so that there is no need
// for a Probe.
type Verified interface{ Verified() bool }

// IsVerified reports whether Probe would find nothing new about b.
func IsVerified(b Bucket) bool {
	v := as[Verified](b)
	return v != nil && v.Verified()
}

// as returns b, or the first bucket that it wraps, that implements T, or the zero value if there is
// none.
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
	Lost() <-chan struct{}
	Release() error
}

// HeldError reports that another process leads the job.
type HeldError struct {
	Owner string        // e.g. "pid 4711 on host alpha"
	Since time.Time     // start of the leadership
	Seen  time.Duration // time since the leader last showed a sign of life
	Addrs []string      // addresses at which the leader can be reached, if known
}

func (e *HeldError) Error() string {
	return "the job is being run by " + e.Owner + ", since " + e.Since.UTC().Format(time.RFC3339)
}
