package file

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats/compression"
	"github.com/sabot-stream/sabot/internal/base/clock"
)

const (
	standardInput = "-"
	// streamAhead is how far a stream is read ahead of its reader.
	streamAhead = 4 << 20
	// maxSpoolBytes limits the uncommitted data. At the limit, the writer of the pipe sees
	// backpressure.
	maxSpoolBytes = 1 << 30
	// streamPause is how long a stream must be idle before its schema is inferred from the rows so
	// far.
	streamPause = time.Second
	// streamVersion, followed by the format, is the version of a stream's split.
	streamVersion = "stream of "
)

// stream is standard input or a named pipe. It cannot be reread, so the process spools uncommitted
// data for replay. A new process can resume only if it receives the same data from the beginning,
// which it verifies against the position's checksum.
//
// A stream and its goroutine live as long as the process, because a blocked read cannot be
// canceled.
type stream struct {
	path    string
	columns header       // CSV only; used by one reader at a time
	notice  func(string) // Env.Notice of Describe; may be nil

	mu      sync.Mutex
	spool   spool
	base    cursor        // first byte still in the spool
	taken   int64         // offset up to which readers have read
	err     error         // io.EOF at the end, or the error that ended the stream
	wake    func()        // wakes the engine; nil if there is no reader
	changed chan struct{} // closed and replaced on every state change
}

// streams is global, like standard input itself, because Source values are copied.
var streams = struct {
	sync.Mutex
	byPath map[string]*stream
}{byPath: map[string]*stream{}}

// isStream reports whether a location can be read only once.
func isStream(location string) bool {
	if location == standardInput {
		return true
	}
	if remote(location) {
		return false
	}
	st, err := os.Stat(location)
	return err == nil && st.Mode()&(fs.ModeNamedPipe|fs.ModeCharDevice|fs.ModeSocket) != 0
}

// beginStream returns the stream for a path, and starts reading it if necessary. A new run cannot
// reuse a stream whose beginning has been released.
func beginStream(path string, newRun bool) *stream {
	streams.Lock()
	defer streams.Unlock()
	s := streams.byPath[path]
	if s == nil || (newRun && s.begin().offset > 0) {
		s = &stream{path: path, base: startOfText, changed: make(chan struct{})}
		streams.byPath[path] = s
		go s.pump()
	}
	return s
}

// begin returns the earliest cursor that can still be read.
func (s *stream) begin() cursor {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.base
}

// pump decompresses the stream into the spool.
func (s *stream) pump() {
	err := func() error {
		f := os.Stdin
		if s.path != standardInput {
			var err error
			if f, err = os.Open(s.path); err != nil { // blocks until a writer opens the pipe
				return err
			}
			defer f.Close()
		}
		r, err := compression.Auto.NewReader(f, maxWindow)
		if err != nil {
			return err
		}
		buf := make([]byte, readAhead)
		for {
			n, err := r.Read(buf)
			if err := s.add(buf[:n]); err != nil {
				return err
			}
			if err != nil {
				return err
			}
		}
	}()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
	s.signal()
}

// add appends to the spool and blocks while it is full.
func (s *stream) add(b []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.spool.append(b); err != nil {
		return err
	}
	s.signal()
	for s.spool.end-s.taken > streamAhead || s.spool.end-s.base.offset > maxSpoolBytes {
		changed := s.changed
		s.mu.Unlock()
		<-changed
		s.mu.Lock()
	}
	return nil
}

// signal wakes the reader and the pump. The caller must hold mu.
func (s *stream) signal() {
	s.signalPump()
	if s.wake != nil {
		s.wake()
	}
}

// read reads at an offset. If no data has arrived, it returns errNotYet and a channel that is
// closed when that changes.
func (s *stream) read(b []byte, at int64) (int, <-chan struct{}, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case at < s.spool.end:
		n, err := s.spool.read(b, at)
		if s.taken < at+int64(n) {
			s.taken = at + int64(n)
			s.signalPump()
		}
		return n, nil, err
	case errors.Is(s.err, io.EOF):
		return 0, nil, io.EOF
	case s.err != nil:
		return 0, nil, invalidf("read %s: %w", s, s.err)
	}
	return 0, s.changed, errNotYet
}

// release drops the data before a cursor.
func (s *stream) release(before cursor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if before.offset > s.base.offset {
		s.base = before
		s.spool.release(before.offset)
		s.signalPump()
	}
}

// signalPump wakes the pump if it is blocked. The caller must hold mu.
func (s *stream) signalPump() {
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *stream) String() string { return displayName(s.path) }

// displayName returns the name of a location for messages.
func displayName(path string) string {
	if path == standardInput {
		return "standard input"
	}
	return path
}

// streamText implements textStream for a pipe.
type streamText struct {
	s  *stream
	at int64
	// sample is set during schema inference. Read then blocks for data, and returns io.EOF when the
	// stream pauses after some lines. If sample is nil, Read returns errNotYet instead of blocking.
	sample context.Context
	lines  int
}

// Read implements io.Reader.
func (t *streamText) Read(b []byte) (int, error) {
	for {
		n, changed, err := t.s.read(b, t.at)
		t.at += int64(n)
		t.lines += bytes.Count(b[:n], []byte{'\n'}) + bytes.Count(b[:n], []byte("}{"))
		if t.sample == nil || !errors.Is(err, errNotYet) {
			return n, err
		}
		pause := clock.Real().NewTimer(streamPause)
		select {
		case <-changed:
		case <-pause.C:
			if t.lines > 1 { // a header and a row
				return 0, io.EOF
			}
			t.s.waiting()
		case <-t.sample.Done():
			return 0, t.sample.Err()
		}
		pause.Stop()
	}
}

// waiting notifies the user, once, that the job is waiting for data.
func (s *stream) waiting() {
	if s.notice != nil {
		s.notice(fmt.Sprintf("Waiting for the first rows on %s, to infer its columns.", s))
		s.notice = nil
	}
}

func (t *streamText) seek(int64) bool { return false }

func (t *streamText) passed(m cursor) {
	if t.sample == nil {
		t.s.release(m)
	}
}

func (t *streamText) progress(int64) float64 { return 0 }

func (t *streamText) Close() error {
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	t.s.wake = nil
	return nil
}

// describeStream is Describe for a pipe. If it must infer the schema, it blocks for the first rows.
func (s Source) describeStream(
	ctx context.Context, req connectors.DescribeRequest, path string,
) (*arrow.Schema, []connectors.Split, error) {
	if s.Partitions != nil || s.hasMetadata(FileColumn) || s.hasMetadata(RowColumn) {
		return nil, nil, invalidf("%s is a pipe, so it cannot have partitions or metadata columns", displayName(path))
	}
	in := beginStream(path, req.Known == nil)
	in.notice = req.Notice
	schema, err := s.declared()
	if err != nil {
		return nil, nil, err
	}
	// A resumed run keeps its format and schema, so it need not wait for data.
	if req.Known != nil && len(req.Known.Splits) == 1 && string(req.Known.Splits[0].ID) == path {
		if schema == nil {
			schema = req.Known.Schema
		}
		return schema, req.Known.Splits, nil
	}
	f, err := s.streamFormat(ctx, in)
	if err != nil {
		return nil, nil, err
	}
	if schema == nil {
		if schema, err = s.infer(ctx, req, []*textFile{{path: path, format: f}}); err != nil {
			return nil, nil, err
		}
		if req.Notice != nil {
			req.Notice(fmt.Sprintf("Types inferred from the first rows of %s, and kept for this run: %s.",
				in, columns(schema)))
		}
	}
	// The version records the format, so that a resumed run need not detect it again.
	split := connectors.Split{ID: connectors.SplitID(path), Version: streamVersion + string(f), Bounded: true}
	return schema, []connectors.Split{split}, nil
}

// streamFormat takes the format from Source.Format or the name, and otherwise sniffs the content.
func (s Source) streamFormat(ctx context.Context, in *stream) (Format, error) {
	f, err := formatOf(in.path, s.Format)
	if err != nil && s.Format != "" {
		return "", err
	}
	if err != nil {
		begin := make([]byte, 64)
		n, err := (&streamText{s: in, sample: ctx}).Read(begin)
		if err != nil && !errors.Is(err, io.EOF) {
			return "", err
		}
		switch begin := bytes.TrimLeft(bytes.TrimPrefix(begin[:n], byteOrderMark), " \t\r\n"); {
		case bytes.HasPrefix(begin, []byte("PAR1")):
			f = Parquet
		case bytes.HasPrefix(begin, []byte("ARROW1")):
			f = Arrow
		case bytes.HasPrefix(begin, []byte("Obj\x01")):
			f = Avro
		case bytes.HasPrefix(begin, []byte("{")), bytes.HasPrefix(bytes.Join(bytes.Fields(begin), nil), []byte("[{")):
			f = JSON
		default:
			f = CSV
		}
	}
	if !f.isText() {
		return "", invalidf("%s has the format %s, which can only be read from files; "+
			"pipe CSV or JSON lines, or name a file", in, f)
	}
	return f, nil
}

func (s Source) openStream(req connectors.OpenRequest) (connectors.Reader, error) {
	split := req.Split
	streams.Lock()
	in := streams.byPath[string(split.ID)]
	streams.Unlock()
	if in == nil {
		return nil, invalidf("%s can be read only by the process that started the job: "+
			"run the job in one process, or put the data into files", displayName(string(split.ID)))
	}
	begin := in.begin()
	t := &streamText{s: in, at: begin.offset}
	f := Format(strings.TrimPrefix(split.Version, streamVersion))
	if !f.isText() {
		err := fmt.Errorf("open %s: %q is not the version of a stream", in, split.Version)
		return nil, sabot.WithKind(sabot.Invalid, err)
	}
	r, err := s.newTextReader(in.String(), t, f, req.Schema, req, req.Position, &in.columns)
	if err != nil {
		return nil, err
	}
	r.in.cursor = begin
	return &streamReader{textReader: r, s: in}, nil
}

// streamReader releases spooled data as positions are committed.
type streamReader struct {
	*textReader
	s       *stream
	reached atomic.Int64 // offset; 0 until the reader has skipped the committed data
}

// Read implements connectors.Reader.
func (r *streamReader) Read(ctx context.Context) (connectors.Chunk, error) {
	c, err := r.textReader.Read(ctx)
	if r.decode != nil {
		r.reached.Store(r.in.offset)
		return c, err
	}
	other := (*prefixMismatchError)(nil)
	if errors.As(err, &other) || (r.from != nil && sabot.KindOf(err) == sabot.Invalid) { // or it has no header
		err = invalidf("%s does not repeat the data that the job has read: %w. "+
			"A job resumes from a pipe only if it gets the same data from the beginning: pipe it again, "+
			"or start over with --fresh", r.s, err)
	}
	return c, err
}

// Committed implements connectors.CommitListener.
func (r *streamReader) Committed(p connectors.Position) {
	if m, err := parseCursor(r.s.path, p); err == nil && m.offset <= r.reached.Load() {
		r.s.release(m)
	}
}

// Notify implements connectors.Notifier.
func (r *streamReader) Notify(wake func()) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	r.s.wake = wake
}
