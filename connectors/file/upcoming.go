package file

import (
	"context"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/internal/storage/readahead"
	"github.com/sabot-stream/sabot/objstore"
)

const (
	// A lane requests its next files until they reach one of these limits, together with the
	// current file. A large file needs the budget for itself.
	maxUpcomingFiles = 32
	maxUpcomingBytes = 16 << 20
	// abandonedAfter is how long a download is kept once no call of Open announces its file
	// anymore.
	abandonedAfter = 10 * time.Minute
)

// upcomingFiles sends the first request of a file's reader before the file is opened. It is safe
// for concurrent use.
type upcomingFiles struct {
	reader *readahead.Reader

	mu    sync.Mutex
	reads map[upcomingKey]*upcomingRead
}

type upcomingKey struct {
	path    string
	version objstore.Version
}

type upcomingRead struct {
	*readahead.Read
	cancel    context.CancelFunc // interrupts Take
	announced time.Time
}

// requestUpcoming plans the downloads for the files that follow the one that is being opened.
func (s Source) requestUpcoming(req connectors.OpenRequest) {
	c := s.bucket
	if !c.shared { // no later reader would find them
		return
	}
	bytes := req.Split.Bytes
	for _, split := range req.Upcoming[:min(len(req.Upcoming), maxUpcomingFiles)] {
		path := string(split.ID)
		v, err := parseVersion(split.Version)
		if err != nil || v.tag == "" || split.Ended || wholeOf(split.ID) != split.ID {
			continue
		}
		if _, ok := c.cached(path, v); !ok {
			key, span := upcomingKey{path, objstore.Version(v.tag)}, s.firstSpan(path, v.size)
			c.upcoming.plan(key, span.Length, func(ctx context.Context) ([]byte, error) {
				return c.GetRangeIf(ctx, c.keyOf(path), span.Offset, span.Length, key.version)
			})
		}
		if bytes += v.size; bytes >= maxUpcomingBytes {
			break
		}
	}
	c.upcoming.dropAbandoned()
}

// plan adds a download, unless it is planned already.
func (u *upcomingFiles) plan(key upcomingKey, bytes int64, get func(context.Context) ([]byte, error)) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if r := u.reads[key]; r != nil {
		r.announced = time.Now()
		return
	}
	wanted, cancel := context.WithCancel(context.Background())
	read := u.reader.Plan(bytes, func(ctx context.Context) ([]byte, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(wanted, cancel)()
		return get(ctx)
	})
	if u.reads == nil {
		u.reads = map[upcomingKey]*upcomingRead{}
	}
	u.reads[key] = &upcomingRead{Read: read, cancel: cancel, announced: time.Now()}
}

// dropAbandoned returns the memory of files that were never opened to the budget.
func (u *upcomingFiles) dropAbandoned() {
	u.mu.Lock()
	defer u.mu.Unlock()
	for key, r := range u.reads {
		if time.Since(r.announced) >= abandonedAfter {
			r.Drop()
			r.cancel()
			delete(u.reads, key)
		}
	}
}

// take waits for a planned download from a bucket. It reports false if there is none, or if it has
// failed. The error may be long past, so the caller sends a request of its own.
func (u *upcomingFiles) take(ctx context.Context, bucket, path string, v objstore.Version) ([]byte, bool) {
	key := upcomingKey{path, v}
	u.mu.Lock()
	r := u.reads[key]
	delete(u.reads, key)
	u.mu.Unlock()
	if r == nil {
		return nil, false
	}
	defer r.cancel()
	defer context.AfterFunc(ctx, r.cancel)()
	defer silence.Begin(ctx, bucket).End()
	data, err := r.Take()
	return data, err == nil
}
