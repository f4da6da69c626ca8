package lake

import (
	"context"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/objstore"
)

const (
	// heldBytes limits the files that wait in one Uploads.
	heldBytes = 512 << 10
	// recentBytes limits the files of the last commit that a Storage keeps in memory.
	recentBytes = 128 << 10
)

// Uploads holds back small new files of a table, so that Commit can send them together with its
// manifests and its manifest list. These refer to one another only by name and size, and nobody
// reads any of them before the catalog has the new version.
//
// The zero value is ready to use. It is safe for concurrent use, except with a Commit.
type Uploads struct {
	mu    sync.Mutex
	files []heldFile
	bytes int
}

type heldFile struct {
	location string
	body     []byte
}

// Add holds a file back if there is room for it, and otherwise writes it. If u is nil, it always
// writes it. The location must never be used for another file.
func (u *Uploads) Add(ctx context.Context, to *Storage, location string, body objstore.Pieces) error {
	if u == nil || !u.hold(location, body) {
		return to.Put(objstore.WithUniqueKeys(ctx), location, body)
	}
	return nil
}

func (u *Uploads) hold(location string, body objstore.Pieces) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.bytes+body.Len() > heldBytes {
		return false
	}
	u.bytes += body.Len()
	u.files = append(u.files, heldFile{location, slices.Concat(body...)})
	return true
}

// flush writes the files that are held back. The storage keeps some in memory, because the next
// commit and the table's maintenance read them again.
func (u *Uploads) flush(ctx context.Context, to *Storage) error {
	all, ctx := errgroup.WithContext(objstore.WithUniqueKeys(ctx))
	all.SetLimit(Concurrency)
	for _, f := range u.files {
		all.Go(func() error { return to.Put(ctx, f.location, objstore.Pieces{f.body}) })
	}
	if err := all.Wait(); err != nil {
		return err
	}
	recent, room := map[string][]byte{}, recentBytes
	for _, f := range slices.Backward(u.files) { // the manifest list comes last, and is always needed
		if len(f.body) <= room {
			recent[f.location], room = f.body, room-len(f.body)
		}
	}
	u.files, u.bytes = nil, 0
	to.mu.Lock()
	defer to.mu.Unlock()
	to.recent = recent
	return nil
}
