package file

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

const (
	// sumDelay is how long an unwatched file is read before hashing starts. Most batch jobs finish
	// a file sooner, and hashing the columns that they skip would add a tenth to their run time.
	sumDelay = 5 * time.Second
	// sumStepBytes is the number of bytes hashed per chunk of rows.
	sumStepBytes = 16 << 20
	// maxSumBytes is the size of the largest file that gets a content checksum.
	maxSumBytes = 1 << 30
	// sumSeparator precedes the content checksum in a position.
	sumSeparator = " content "
)

// guardedReader fails if its file changes while it is being read. A write updates the mtime before
// the data, so a chunk is valid if the mtime is still the same after decoding it.
//
// It also hashes a local file incrementally and appends the checksum to positions. A later poll
// uses the checksum to distinguish an edit from a rename, chmod or touch.
type guardedReader struct {
	connectors.Reader
	source Source
	log    *slog.Logger // may be nil
	path   string
	in     input
	inode  string              // inode and ctime at which the consumed rows were last known to be intact
	at     connectors.Position // after the last chunk, without the content checksum

	hashFrom time.Time
	unhashed *io.SectionReader // nil if hashing is finished or unnecessary
	hash     *xxh3.Hasher
	sum      string // empty until the whole file is hashed
}

// guard wraps a reader that was opened at a position in version v of a file.
func (s Source) guard(
	r connectors.Reader, log *slog.Logger, path string, in input, v version, at connectors.Position,
) *guardedReader {
	g := &guardedReader{Reader: r, source: s, log: log, path: path, in: in, inode: v.inode, at: at, sum: v.content}
	// Either nothing is consumed yet, or openFile has just compared every byte.
	if at == "" || v.content != "" || v.size <= 2*endBytes {
		g.inode = in.stamp().inode
	}
	if s.Watch <= 0 || s.isText(path) { // text positions already have a running checksum
		g.hashFrom = time.Now().Add(sumDelay)
	}
	// The first part hashes a divided file for all parts. If the file has been touched since it was
	// listed, the others may have read different content.
	hashes := s.part.isWhole() || (s.part.number == 1 && in.stamp().inode == v.inode)
	if g.sum == "" && v.tag == "" && hashes && v.size > 2*endBytes && v.size <= maxSumBytes {
		g.unhashed, g.hash = io.NewSectionReader(in, 0, in.Size()), xxh3.New()
	}
	return g
}

// Read implements connectors.Reader.
func (r *guardedReader) Read(ctx context.Context) (connectors.Chunk, error) {
	c, err := r.Reader.Read(ctx)
	r.hashMore(c.Done >= 1)
	if void := r.checkInput(); void != nil {
		if c.Rows != nil {
			c.Rows.Release()
		}
		return connectors.Chunk{}, void
	}
	if err == io.EOF {
		r.source.bucket.finished(r.path)
	}
	// Without Watch, no later poll would notice an edit that restored the mtime.
	if errors.Is(err, io.EOF) && r.source.Watch <= 0 && r.at != "" && r.ctimeChanged() {
		return c, cmp.Or(r.verify(), err)
	}
	r.at = cmp.Or(c.After, r.at)
	if c.After != "" {
		c.After = withChecksum(c.After, r.sum)
	}
	return c, err
}

// checkInput returns an error if the file has changed, or if a request for it has failed. Either
// voids the last result of the decoder.
func (r *guardedReader) checkInput() error {
	if changed := r.in.changed(); changed != nil {
		// The job rolls back to its last checkpoint. Open then decides whether the content differs.
		err := fmt.Errorf("%s was modified while it was read: %w", r.path, &movedError{changed})
		return sabot.WithKind(sabot.Retry, err)
	}
	return causeOf(r.in, nil)
}

// hashMore hashes the next part of the file or, for the last chunk, all the rest.
func (r *guardedReader) hashMore(last bool) {
	if r.unhashed == nil || time.Now().Before(r.hashFrom) {
		return
	}
	n := int64(sumStepBytes)
	if last {
		n = math.MaxInt64
	}
	_, err := io.CopyN(r.hash, r.unhashed, n)
	// If the ctime has changed, the hashed bytes may not be the bytes that were decoded.
	if errors.Is(err, io.EOF) && !r.ctimeChanged() {
		r.sum = formatSum(r.hash)
	}
	if err != nil { // not fatal: the job may not need the unreadable part
		r.unhashed, r.hash = nil, nil
	}
}

func (r *guardedReader) ctimeChanged() bool {
	local, ok := r.in.(*localInput)
	if !ok {
		return false
	}
	now := localInput{File: local.File}
	return now.open() != nil || now.opened.inode != r.inode
}

// verify returns an error if the consumed bytes have changed. Without a checksum it logs a warning.
func (r *guardedReader) verify() error {
	switch m, err := parseCursor(r.path, r.at); {
	case err == nil:
		if sum, _, err := prefixCRC(r.path, r.in, m.offset); ignoreEOF(err) != nil || sum == m.sum {
			return err
		}
	case r.sum != "":
		if sum, err := contentSum(r.in); err != nil || sum == r.sum {
			return err
		}
	default:
		cmp.Or(r.log, slog.Default()).Warn(unverified(r.path))
		return nil
	}
	return changedError(r.path, r.in.stamp(), errReplaced)
}

// Lag implements connectors.Lagger.
func (r *guardedReader) Lag() connectors.Lag {
	return connectors.Lag{Rows: rowsLeft(r.Reader), Bytes: -1, Behind: -1}
}

// withChecksum appends a content checksum, which may be empty, to a position.
func withChecksum(at connectors.Position, sum string) connectors.Position {
	if sum == "" {
		return at
	}
	return at + connectors.Position(sumSeparator+sum)
}

// splitChecksum splits a position into the reader's position and the content checksum, which may be empty.
func splitChecksum(at connectors.Position) (connectors.Position, string) {
	row, sum, _ := strings.Cut(string(at), sumSeparator)
	return connectors.Position(row), sum
}
