package iceberg

import (
	"context"

	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/internal/storage/readahead"
)

// maxUpcomingFiles is how far a reader looks for small files to download while it decodes another.
const maxUpcomingFiles = 32

// downloads are the requests for a reader's next small files.
type downloads struct {
	ahead   *readahead.Reader
	byTask  map[int]*readahead.Read
	planned int // the first task that has not been considered
}

// download requests the next small files, and returns the content of the current one. It returns
// nil if that file is large or local. It also does if the request has failed, so that opening the
// file repeats it.
func (r *reader) download(ctx context.Context) []byte {
	if r.downloads == nil {
		ahead := readahead.New(context.WithoutCancel(ctx)) // the requests outlive this call
		r.downloads = &downloads{ahead: ahead, byTask: map[int]*readahead.Read{}, planned: r.file}
	}
	d, scanner := r.downloads, r.scanner
	for ; d.planned < min(len(r.tasks), r.file+maxUpcomingFiles); d.planned++ {
		task := r.tasks[d.planned]
		if size := task.File.FileSizeBytes(); lake.IsSmallObject(task.File.FilePath(), size) && !r.isExcluded(task) {
			d.byTask[d.planned] = d.ahead.Plan(size, func(ctx context.Context) ([]byte, error) {
				return scanner.Download(ctx, task)
			})
		}
	}
	read := d.byTask[r.file]
	if read == nil {
		return nil
	}
	delete(d.byTask, r.file)
	stop := context.AfterFunc(ctx, d.ahead.Close)
	content, err := read.Take()
	if !stop() || err != nil {
		r.stopDownloads()
		return nil
	}
	return content
}

func (r *reader) stopDownloads() {
	if r.downloads != nil {
		r.downloads.ahead.Close()
		r.downloads = nil
	}
}
