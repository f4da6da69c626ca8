package conntest

import (
	"context"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
)

// sizes are the values of OpenRequest.MaxRows with which a source is read.
var sizes = []int{1, 7, 8192}

// timeout is how long an unbounded split may stay silent before its rows count as missing.
const timeout = 10 * time.Second

// Source checks that a source is replayable. Open returns a new source over the same data at each
// call. Want lists the expected rows in split order. Without it, the source is only compared with
// itself, and its splits must be bounded. The test takes quadratic time, so use about a hundred
// rows.
func Source(t *testing.T, open func() connectors.Source, want ...arrow.RecordBatch) {
	t.Helper()
	for _, conflict := range sourceConflicts(open()) {
		t.Errorf("Capabilities: %s", conflict)
	}
	ctx := t.Context()
	schema, splits, err := open().Describe(ctx, connectors.DescribeRequest{Env: env()})
	if err != nil {
		t.Fatalf("Describe: %v", err)
	}
	checkDescription(t, open, schema, splits)
	if t.Failed() {
		return
	}

	s := &suite{open: open, schema: schema, splits: splits, contents: make([]content, len(splits))}
	defer s.close(t)
	if len(want) > 0 {
		s.total = new(int)
		for _, r := range want {
			*s.total += int(r.NumRows())
		}
	}
	// The first pass is the reference for all replays.
	s.readAll(t)
	if len(want) > 0 {
		expect := rowsOf(t, schema, want...)
		var got []string
		for _, c := range s.contents {
			got = append(got, c.rows...)
		}
		if d := cmp.Diff(expect, got); d != "" {
			t.Fatalf("rows of all splits (-want +got):\n%s", d)
		}
	}
	for name, fields := range projections(schema) {
		p := arrow.NewSchema(fields, nil)
		for _, n := range sizes {
			t.Run(fmt.Sprintf("%s/%d rows", name, n), func(t *testing.T) { s.resume(t, p, n) })
		}
	}
	t.Run("Pace", s.pace)
	t.Run("ProbeEnd", s.probeEnd)
	t.Run("canceled context", s.canceledContext)
	t.Run("Close", s.closes)
	t.Run("changed version", s.changedVersion)
}

func env() connectors.Env { return connectors.Env{Job: "conntest", Run: "r1", Now: time.Now} }

func checkDescription(t *testing.T, open func() connectors.Source, schema *arrow.Schema, splits []connectors.Split) {
	t.Helper()
	seen := map[connectors.SplitID]bool{}
	for _, s := range splits {
		if seen[s.ID] {
			t.Errorf("Describe: two splits are called %q", s.ID)
		}
		seen[s.ID] = true
	}
	again, splitsAgain, err := open().Describe(t.Context(), connectors.DescribeRequest{Env: env()})
	if err != nil {
		t.Fatalf("Describe, again: %v", err)
	}
	if !schema.Equal(again) {
		t.Errorf("Describe, again: schema is %v, want %v", again, schema)
	}
	if d := cmp.Diff(splits, splitsAgain); d != "" {
		t.Errorf("Describe, again: splits (-want +got):\n%s", d)
	}
	// Otherwise check and plan --diff would take an unchanged source for a changed one.
	if _, dry, err := open().Describe(dryrun.With(t.Context(), nil),
		connectors.DescribeRequest{Env: env()}); err != nil || !cmp.Equal(splits, dry) {
		t.Errorf("Describe in a dry run: splits (-want +got):\n%s%v", cmp.Diff(splits, dry), err)
	}
	resumed := connectors.DescribeRequest{Env: env(), Known: &connectors.Known{Schema: schema, Splits: splits}}
	if _, known, err := open().Describe(t.Context(), resumed); err != nil || !cmp.Equal(splits, known) {
		t.Errorf("Describe of a resumed run: splits (-want +got):\n%s%v", cmp.Diff(splits, known), err)
	}
}

// suite is a source under test and its expected contents.
type suite struct {
	open     func() connectors.Source
	schema   *arrow.Schema
	splits   []connectors.Split
	contents []content // contents of each split, with all columns
	total    *int      // number of rows of all splits; nil: unknown
	shared   connectors.SharedClients
	paced    bool // the limit on rows is passed as Pace instead of MaxRows
}

// request returns the request with which the suite opens a reader.
func (s *suite) request(schema *arrow.Schema, split connectors.Split, at connectors.Position,
	maxRows int) connectors.OpenRequest {
	req := connectors.OpenRequest{
		Env:          env(),
		Schema:       schema,
		Split:        split,
		Position:     at,
		MaxRows:      maxRows,
		Described:    s.schema,
		SharedClient: s.shared.Of("source"),
	}
	if s.paced {
		req.MaxRows, req.Pace = 8192, func() int { return maxRows }
	}
	return req
}

// close closes the readers' shared clients.
func (s *suite) close(t *testing.T) {
	if err := s.shared.Close(); err != nil {
		t.Errorf("close the shared clients: %v", err)
	}
}

// content is the result of reading a split.
type content struct {
	rows  []string
	bad   []string
	marks []mark
}

// mark is a position, with the number of rows and bad records before it.
type mark struct {
	at        connectors.Position
	rows, bad int
	lag       int64 // -1: unknown
}

// after returns the part of c that follows a mark.
func (c content) after(m mark) content { return content{rows: c.rows[m.rows:], bad: c.bad[m.bad:]} }

// readAll reads every split once. Unbounded splits are polled round-robin until all rows have
// arrived, because the distribution of rows among them is unknown.
func (s *suite) readAll(t *testing.T) {
	t.Helper()
	got, unbounded := 0, []int{}
	for i, sp := range s.splits {
		if !sp.Bounded {
			unbounded = append(unbounded, i)
			continue
		}
		s.contents[i] = s.read(t, s.schema, i, "", 8192, nil)
		got += len(s.contents[i].rows)
		checkLag(t, sp.ID, s.contents[i])
	}
	// An unbounded split never returns io.EOF, so only the expected row count can end the read.
	if len(unbounded) == 0 {
		return
	}
	if s.total == nil {
		t.Fatal("the source has unbounded splits: pass the expected rows to conntest.Source")
	}
	readers := make([]*readerRun, len(unbounded))
	for k, i := range unbounded {
		readers[k] = s.begin(t, s.schema, i, "", 8192)
		defer readers[k].close(t)
	}
	// The timeout restarts with each new row, so it fails a stalled source but not a slow one.
	for last := time.Now(); got < *s.total; {
		for _, r := range readers {
			n := len(r.content.rows)
			r.step(t, t.Context())
			if n < len(r.content.rows) {
				got, last = got+len(r.content.rows)-n, time.Now()
			} else {
				r.wait()
			}
		}
		if time.Since(last) > timeout {
			t.Fatalf("the source returned %d rows and then nothing, want %d", got, *s.total)
		}
	}
	for k, i := range unbounded {
		s.contents[i] = readers[k].content
		readers[k].checkEmpty(t)
	}
}

// checkEmpty checks the lags of an unbounded split that has been read to its present end. If a
// reader reported too early that nothing was left, the split would count as idle, and rows would be
// late.
func (r *readerRun) checkEmpty(t *testing.T) {
	t.Helper()
	l, ok := r.reader.(connectors.Lagger)
	if !ok {
		return
	}
	for _, m := range r.content.marks {
		if left := len(r.content.rows) - m.rows + len(r.content.bad) - m.bad; m.lag == 0 && left > 0 {
			t.Errorf("Lag of split %q after position %q is 0, but %d rows follow", r.split.ID, m.at, left)
		}
	}
	for last := time.Now(); !l.Lag().Empty(); r.wait() {
		r.step(t, t.Context())
		if time.Since(last) > timeout {
			t.Errorf("Lag of split %q is %+v at its end, want an empty one", r.split.ID, l.Lag())
			return
		}
	}
}

// checkLag checks the lags that the reader of a bounded split has reported, if any.
func checkLag(t *testing.T, id connectors.SplitID, c content) {
	t.Helper()
	for _, m := range c.marks {
		if left := len(c.rows) - m.rows + len(c.bad) - m.bad; m.lag >= 0 && m.lag != int64(left) {
			t.Errorf("Lag of split %q after position %q is %d, want %d", id, m.at, m.lag, left)
		}
	}
}

// resume reads every split in chunks of n rows, and then again from each of its positions.
func (s *suite) resume(t *testing.T, schema *arrow.Schema, n int) {
	for i, sp := range s.splits {
		whole := s.read(t, schema, i, "", n, &s.contents[i])
		if len(s.contents[i].bad) == 0 { // a record that is bad because of one column may be good without it
			want := content{rows: project(s.schema, schema, s.contents[i].rows)}
			compare(t, fmt.Sprintf("split %q from the beginning", sp.ID), want, whole)
		}
		for k, m := range whole.marks {
			want := whole.after(m)
			rest := s.read(t, schema, i, m.at, sizes[k%len(sizes)], &want)
			compare(t, fmt.Sprintf("split %q after position %q, which follows %d rows and %d bad records", sp.ID, m.at,
				m.rows, m.bad), want, rest)
			if t.Failed() {
				return
			}
		}
	}
}

// pace checks that readers honor OpenRequest.Pace, without which slow functions delay checkpoints.
func (s *suite) pace(t *testing.T) {
	s.paced = true
	defer func() { s.paced = false }()
	for i, sp := range s.splits {
		compare(t, fmt.Sprintf("split %q", sp.ID), s.contents[i], s.read(t, s.schema, i, "", 2, &s.contents[i]))
	}
}

func compare(t *testing.T, what string, want, got content) {
	t.Helper()
	if d := cmp.Diff(want.rows, got.rows, cmpopts.EquateEmpty()); d != "" {
		t.Errorf("%s: rows (-want +got):\n%s", what, d)
	}
	if d := cmp.Diff(want.bad, got.bad, cmpopts.EquateEmpty()); d != "" {
		t.Errorf("%s: bad records (-want +got):\n%s", what, d)
	}
}

// read reads a split to its end. An unbounded split ends when it has returned as many rows as
// expect has.
func (s *suite) read(t *testing.T, schema *arrow.Schema, split int, at connectors.Position, n int,
	expect *content) content {
	t.Helper()
	r := s.begin(t, schema, split, at, n)
	defer r.close(t)
	if s.splits[split].Bounded {
		for r.step(t, t.Context()) {
		}
		if len(r.content.marks) > 0 && r.done != 1 {
			t.Errorf("split %q after position %q: Done is %v at the end, want 1", s.splits[split].ID, at, r.done)
		}
		return r.content
	}
	for last := time.Now(); len(r.content.rows) < len(expect.rows) && time.Since(last) < timeout; {
		if n := len(r.content.marks); r.step(t, t.Context()) && n < len(r.content.marks) {
			last = time.Now()
		} else {
			r.wait()
		}
	}
	r.step(t, t.Context()) // one more read, to detect surplus rows
	return r.content
}

// readerRun is an open reader and everything it has returned.
type readerRun struct {
	s       *suite
	split   connectors.Split
	schema  *arrow.Schema
	maxRows int
	reader  connectors.Reader
	woken   chan struct{} // nil: the reader does not announce new rows
	content content
	at      connectors.Position
	done    float64
}

func (s *suite) begin(t *testing.T, schema *arrow.Schema, split int, at connectors.Position, n int) *readerRun {
	t.Helper()
	sp := s.splits[split]
	r, err := s.open().Open(t.Context(), s.request(schema, sp, at, n))
	if err != nil {
		t.Fatalf("Open split %q at position %q: %v", sp.ID, at, err)
	}
	out := &readerRun{s: s, split: sp, schema: schema, maxRows: n, reader: r, at: at}
	if n, ok := r.(connectors.Notifier); ok {
		out.woken = make(chan struct{}, 1)
		n.Notify(func() {
			select {
			case out.woken <- struct{}{}:
			default:
			}
		})
	}
	return out
}

// wait waits a moment for new rows, like the engine after a Read without any.
func (r *readerRun) wait() {
	select {
	case <-r.woken:
	case <-time.After(time.Millisecond):
	}
}

// lag returns the lag that the reader reports, or -1 if it does not know it.
func (r *readerRun) lag() int64 {
	if l, ok := r.reader.(connectors.Lagger); ok {
		return l.Lag().Rows
	}
	return -1
}

func (r *readerRun) close(t *testing.T) {
	t.Helper()
	if err := r.reader.Close(); err != nil {
		t.Errorf("Close of split %q: %v", r.split.ID, err)
	}
}

// step reads one chunk and checks the properties that every chunk must have. It reports whether the
// split continues.
func (r *readerRun) step(t *testing.T, ctx context.Context) bool {
	t.Helper()
	c, err := r.reader.Read(ctx)
	if err == io.EOF {
		if !r.split.Bounded {
			t.Errorf("Read of split %q: it ended, but Describe returned an unbounded split", r.split.ID)
		}
		return false
	}
	if err != nil {
		t.Fatalf("Read of split %q after %d rows: %v", r.split.ID, len(r.content.rows), err)
	}
	if c.Rows != nil {
		defer c.Rows.Release()
		if n := int(c.Rows.NumRows()); n > r.maxRows {
			t.Errorf("Read of split %q returned %d rows, more than Pace.Limit(MaxRows), %d", r.split.ID, n, r.maxRows)
		}
		r.content.rows = append(r.content.rows, rowsOf(t, r.schema, c.Rows)...)
	}
	for _, b := range c.Bad {
		if b.Reason == "" || b.Position == "" {
			t.Errorf("Read of split %q: bad record %q has position %q and reason %q; users need both", r.split.ID,
				b.Raw, b.Position, b.Reason)
		}
		r.content.bad = append(r.content.bad, fmt.Sprintf("%s: %q: %s", b.Position, b.Raw, b.Reason))
	}
	empty := (c.Rows == nil || c.Rows.NumRows() == 0) && len(c.Bad) == 0
	samePosition := c.After == "" || c.After == r.at
	if empty && samePosition {
		return true // no new rows at the moment
	}
	if c.After == "" {
		t.Fatalf("Read of split %q returned rows or bad records without a position after them", r.split.ID)
	}
	if c.Done < r.done || c.Done > 1 {
		t.Errorf("Read of split %q: Done went from %v to %v, want it to rise monotonically, up to 1", r.split.ID,
			r.done, c.Done)
	}
	r.done, r.at = c.Done, c.After
	// A checkpoint may follow any chunk, so record each position as a point to resume from.
	r.content.marks = append(r.content.marks, mark{c.After, len(r.content.rows), len(r.content.bad), r.lag()})
	return true
}
