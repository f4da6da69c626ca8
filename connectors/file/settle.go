package file

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
)

const (
	// quietTime is how long a poll waits after the last write to a local file. Programs such as cp
	// write in place, and a second write within one timestamp tick would be undetectable.
	quietTime     = 300 * time.Millisecond
	defaultSettle = 20 * time.Second
)

// awaitWriters debounces recently written files and defers files that are still changing. A text
// file that only grows is not deferred, or a busy log would starve. With ByName, new files that
// sort after a changing new file are deferred to preserve the order.
func (p *poll) awaitWriters(ctx context.Context) error {
	if p.Watch <= 0 || remote(p.URL) { // objects appear atomically
		return nil
	}
	wait := time.Duration(0)
	for _, c := range p.candidates {
		if !c.deferred {
			wait = max(wait, quietTime-time.Since(c.modified).Abs())
		}
	}
	if wait == 0 {
		return nil
	}
	if err := clock.Real().Sleep(ctx, wait); err != nil {
		return err
	}
	blocked := false
	for _, c := range p.candidates {
		now, err := statFile(c.path)
		changing := err == nil && (now.stamp.size != c.stamp.size || !now.modified.Equal(c.modified))
		appended := now.stamp.size > c.stamp.size && p.appendable(c.path)
		beingRewritten := changing && !appended
		waitsItsTurn := blocked && c.previous == nil
		c.deferred = c.deferred || beingRewritten || waitsItsTurn
		blocksLaterFiles := changing && p.Order == ByName && c.previous == nil
		blocked = blocked || blocksLaterFiles
	}
	return nil
}

// refuseHalfLines fails if an unwatched source, which cannot wait, would read a partly written
// line.
func (p *poll) refuseHalfLines() error {
	for _, c := range p.candidates {
		if p.Watch <= 0 && p.appendable(c.path) && endsMidLine(c.listedFile) && p.writers.has(c.path) {
			return fatal(fmt.Errorf("%s ends in the middle of a line and is still open for writing: start the job "+
				"when the file is complete, or set watch = '10s'", c.path))
		}
	}
	return nil
}

func endsMidLine(f listedFile) bool {
	in, err := os.Open(f.path)
	if err != nil {
		return false // identify reports it
	}
	defer in.Close()
	last := byteAt(in, f.stamp.size-1)
	return f.stamp.size > 0 && last != '\n' && last != '\r'
}

// appendable reports whether a location is a local, uncompressed text file.
func (s Source) appendable(path string) bool {
	_, compressed := trimCompression(path)
	return !remote(path) && !compressed && s.isText(path)
}

func (s Source) isText(path string) bool {
	f, _ := formatOf(path, s.Format) // the reader reports an unknown format
	return f.isText()
}

// isBeingWritten reports whether a watched local file may still be being written.
func (p *poll) isBeingWritten(f listedFile) bool {
	if p.Watch <= 0 || remote(f.path) {
		return false
	}
	if now, err := statFile(f.path); err == nil {
		f = now
	}
	return time.Since(f.modified).Abs() < cmp.Or(p.Settle, defaultSettle) || p.writers.has(f.path)
}

// writers finds the files that are open for writing. It sees only the processes that /proc shows to
// this user, and none on systems without /proc. The zero value is ready for use.
type writers struct {
	descriptors map[string][]string // /proc paths by the target's base name; loaded lazily
}

func (w *writers) has(path string) bool {
	if w.descriptors == nil {
		w.descriptors = map[string][]string{}
		all, _ := filepath.Glob("/proc/[0-9]*/fd/*") // fails only for a bad pattern
		for _, fd := range all {
			if target, err := os.Readlink(fd); err == nil {
				name := filepath.Base(target)
				w.descriptors[name] = append(w.descriptors[name], fd)
			}
		}
	}
	return slices.ContainsFunc(w.descriptors[filepath.Base(path)], func(fd string) bool {
		link, err := os.Lstat(fd) // the link's permissions reflect the open mode
		return err == nil && link.Mode()&0o200 != 0 && sameFile(fd, path)
	})
}

// sameFile reports whether two local paths currently refer to the same file.
func sameFile(a, b string) bool {
	x, errA := os.Stat(a)
	y, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(x, y)
}
