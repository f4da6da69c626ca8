package lane

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// A reader decodes the columns of all results at once, and rejects a record if any of these values
// is bad. The lane then decodes that record again for each planner.Branch of its source. Branches
// that can use it get its row, at its place among the other rows. Each of the others gets a dead
// letter, which counts only against that branch, and which a replay passes only to that branch.
//
// This applies to append-only sources. A table that changes stores its bad values; see guard.

// edge connects a node to one of its consumers.
type edge struct {
	consumer *planner.Node
	target   target
}

// router passes the rows of a source to some of its branches.
type router struct {
	source    *planner.Node
	branches  func() []*planner.Branch // computed for the first bad value
	isUniform func() bool              // each branch uses all columns of the source
	// redecode returns a decoder for some columns of a split's bad records.
	redecode func(connectors.SplitID, *arrow.Schema) (connectors.RedecodeFunc, error)
	counts   map[*planner.Node]counts // of the heads of branches, since the last barrier
}

func (l *sourceLane) newRouter(ctx context.Context, g *planner.Graph, in *sourceInput) *router {
	source := in.recorder.source
	r := &router{
		source:   source,
		branches: sync.OnceValue(func() []*planner.Branch { return g.Branches(source) }),
		counts:   map[*planner.Node]counts{},
		redecode: func(split connectors.SplitID, columns *arrow.Schema) (connectors.RedecodeFunc, error) {
			impl, ok := in.impl.(connectors.Redecoder)
			if !ok {
				return nil, connectors.ErrNoContext
			}
			req := in.request(l.request, connectors.Split{ID: split})
			req.Schema = arrow.NewSchema(columns.Fields(), new(req.Schema.Metadata()))
			return impl.Redecode(ctx, req)
		},
	}
	for _, n := range source.ShufflesAtForks() { // They count no rows themselves; see takeCounts.
		r.count(n, counts{})
	}
	r.isUniform = sync.OnceValue(func() bool {
		for _, b := range r.branches() {
			if !slices.EqualFunc(source.ColumnsFor(b).Fields(), in.requested().Fields(), pack.SameField) {
				return false
			}
		}
		return true
	})
	return r
}

// restrict connects a source only to the given branches, until the returned function is called.
func (l *sourceLane) restrict(in *sourceInput, only []*planner.Branch) (restore func()) {
	isReached := map[*planner.Node]bool{}
	targetsOf := map[*planner.Node]*[]target{in.router.source: &in.to}
	for _, b := range only {
		for _, n := range b.Consumers {
			isReached[n] = true
		}
		for _, n := range b.Trunk {
			isReached[n] = true
			if targetsOf[n] == nil {
				targetsOf[n] = &l.nodeNamed(n.Spec.Name).to
			}
		}
	}
	saved := map[*planner.Node][]target{}
	for n, to := range targetsOf {
		saved[n], *to = *to, nil
		for _, e := range l.edges[n.Spec.ID] {
			if isReached[e.consumer] {
				*to = append(*to, e.target)
			}
		}
	}
	return func() {
		for n, to := range targetsOf {
			*to = saved[n]
		}
	}
}

// branchesOf returns the branches that take the replay of a record which some nodes lack. There are
// several if an edit has divided a branch. If holders is nil, it returns nil, which means all.
func (r *router) branchesOf(holders []string) (lacking []*planner.Branch, _ error) {
	if holders == nil {
		return nil, nil
	}
	for _, b := range r.branches() {
		if b.IsCoveredBy(holders) {
			lacking = append(lacking, b)
		}
	}
	if lacking == nil {
		return nil, errResultsGone
	}
	return lacking, nil
}

// blamed returns the node that counts the bad records of some branches. nil means all branches.
func (r *router) blamed(only []*planner.Branch) *planner.Node {
	// The dead letters of a sink are the rows that its destination refuses, which have no limit.
	if len(only) != 1 || only[0].Head == nil || only[0].Head.Spec.Sink != nil {
		return r.source
	}
	return only[0].Head
}

func (r *router) count(n *planner.Node, c counts) {
	if n != r.source {
		c.label = n.Spec.Label()
	}
	r.counts[n] = r.counts[n].plus(c)
}

// takeCounts moves the router's counts to those of a snapshot, for which the source has emitted the
// given number of rows.
func (r *router) takeCounts(to map[string]counts, rows int64) {
	for n, c := range r.counts {
		c = to[n.Spec.Name].plus(c)
		// The limit on bad records needs their total, but a shuffle counts no rows, and the trunk may
		// have filtered most of them out.
		c.in = max(c.in, rows)
		if n.Shuffles() {
			c.out = c.in - c.dead
		}
		if !c.isZero() {
			to[n.Spec.Name] = c
		}
		r.counts[n] = counts{}
	}
}

// widen returns n rows of a builder in a source's schema, with nulls in all other columns and
// fields. The caller releases them.
func widen(from *batch.Builder, narrow, wide *arrow.Schema, n int) (_ arrow.RecordBatch, err error) {
	decoded := from.Build()
	defer pack.Release(decoded)
	var columns []arrow.Array
	defer func() { pack.Release(columns) }()
	for _, f := range wide.Fields() {
		var c arrow.Array
		if at := narrow.FieldIndices(f.Name); len(at) == 0 {
			c = batch.Nulls(f.Type, n)
		} else if c, err = batch.Project(decoded[at[0]], f.Type); err != nil {
			return nil, fmt.Errorf("column %q: %w", f.Name, err)
		}
		columns = append(columns, c)
	}
	return array.NewRecordBatch(batch.SchemaOf(wide, columns), columns, int64(n)), nil
}

// columnDecoder decodes some columns of bad records.
type columnDecoder struct {
	columns *arrow.Schema
	decode  connectors.RedecodeFunc
	err     error // why there is no decode
	rows    *batch.Builder
}

func (r *router) newDecoder(split connectors.SplitID, branches ...*planner.Branch) *columnDecoder {
	d := &columnDecoder{columns: r.source.ColumnsFor(branches...)}
	d.rows = batch.NewBuilder(d.columns)
	d.decode, d.err = r.redecode(split, d.columns)
	return d
}

// append appends the row of a record, or nothing if it returns an error.
func (d *columnDecoder) append(bad connectors.BadRecord) error {
	if d.err != nil {
		return d.err
	}
	before := d.rows.Len()
	err := d.decode(d.rows, bad.Raw, bad.Context)
	if err == nil && d.columns.NumFields() > 0 && d.rows.Len() != before+1 {
		err = errors.New("it is not exactly one row")
	}
	if err != nil {
		d.rows.Truncate(before)
	}
	return err
}

// observeTimes lets the bad records of a chunk advance the watermark if their event times are good.
// Otherwise the windows of one result would depend on whether another result accepts a record.
func (s *activeSplit) observeTimes(records []connectors.BadRecord, now time.Time) error {
	if s.in.time == nil || !slices.ContainsFunc(records, s.in.mayBeUsable) {
		return nil
	}
	d, n := s.in.router.newDecoder(s.id), 0
	for _, bad := range records {
		if !s.in.mayBeUsable(bad) {
			continue
		}
		if err := d.append(bad); err == nil {
			n++
		} else if isOutage(err) {
			return fmt.Errorf("decode %s of source %q: %w", bad.Position, s.in.label, err)
		}
	}
	if n == 0 {
		return nil
	}
	rows, err := widen(d.rows, d.columns, s.in.schema, n)
	if err != nil {
		return fmt.Errorf("rows of source %q: %w", s.in.label, err)
	}
	defer rows.Release()
	b := batch.FromRecord(rows)
	defer b.Release()
	s.in.time.From, s.in.time.Until = s.from, s.until
	ignore := func(int, string, string) (bool, error) { return false, nil } // The record has its dead letter.
	if err := s.in.time.Assign(b, now, ignore); err != nil {
		return err
	}
	s.collectTimes(now)
	return nil
}

// isOutage reports whether a decoder has failed through no fault of the record, as when its schema
// registry is down.
func isOutage(err error) bool {
	return base.KindOf(err) == base.Retry || errors.Is(err, context.Canceled)
}

// mayBeUsable reports whether a bad record may be good for results that read fewer columns. It
// need not name a column: a Protobuf decoder notices a malformed field only if it reads that field.
func (in *sourceInput) mayBeUsable(bad connectors.BadRecord) bool {
	return in.spec.Capture == nil && bad.Row > 0 && bad.Incomplete == ""
}

// usableRun is a sequence of adjacent bad records that the same branches can use.
type usableRun struct {
	after    int64 // the number of the chunk's rows that precede it
	branches []*planner.Branch
	records  []connectors.BadRecord
}

// triage writes the dead letters of a chunk, and returns the records that some branches can use.
func (l *sourceLane) triage(s *activeSplit, records []connectors.BadRecord) (runs []usableRun, _ error) {
	decoders := map[*planner.Branch]*columnDecoder{}
	for _, bad := range records {
		accepting, err := l.offer(s, bad, decoders)
		if err != nil {
			return nil, err
		}
		if accepting == nil {
			continue
		}
		after := int64(bad.Row - 1)
		if n := len(runs); n == 0 || runs[n-1].after != after || !slices.Equal(runs[n-1].branches, accepting) {
			runs = append(runs, usableRun{after: after, branches: accepting})
		}
		last := &runs[len(runs)-1]
		last.records = append(last.records, bad)
	}
	return runs, nil
}

// offer returns the branches that can use a bad record, and rejects it for the others.
func (l *sourceLane) offer(s *activeSplit, bad connectors.BadRecord, decoders map[*planner.Branch]*columnDecoder) (
	accepting []*planner.Branch, _ error) {
	if !s.in.mayBeUsable(bad) || (!s.sharesReads() && s.in.router.isUniform()) {
		return nil, l.reject(s, bad, nil)
	}
	var rejecting []*planner.Branch
	var reasons []connectors.BadRecord
	for _, b := range s.in.router.branches() {
		if decoders[b] == nil {
			decoders[b] = s.in.router.newDecoder(s.id, b)
		}
		err := decoders[b].append(bad)
		decoders[b].rows.Truncate(0)
		if err == nil {
			accepting = append(accepting, b)
			continue
		}
		if isOutage(err) {
			return nil, fmt.Errorf("decode %s of source %q: %w", bad.Position, s.in.label, err)
		}
		own := bad
		if why := formats.AsBad(err); why != nil && why.Column != bad.Column {
			own.Reason, own.Column, own.Remedy = why.Reason, why.Column, why.Remedy
		}
		rejecting = append(rejecting, b)
		reasons = append(reasons, own)
	}
	if accepting == nil {
		if len(reasons) == 1 { // The reader may have named the column of a twin.
			bad = reasons[0]
		}
		return nil, l.reject(s, bad, nil)
	}
	for i, b := range rejecting {
		if err := l.reject(s, reasons[i], b); err != nil {
			return nil, err
		}
	}
	return accepting, nil
}

// reject writes the dead letter of a record for one branch, or for all if b is nil.
func (l *sourceLane) reject(s *activeSplit, bad connectors.BadRecord, b *planner.Branch) error {
	r := s.in.router
	letter := s.in.recorder.letterOf(string(s.id), bad)
	var only []*planner.Branch
	if b != nil {
		only = append(only, b)
		if letter.Record != nil {
			letter.Record.Results = b.Holders
		}
	}
	if n := r.blamed(only); n != r.source {
		letter.Operator = n.Spec.Label()
		r.count(n, counts{in: 1, dead: 1, undecoded: 1})
	} else {
		s.in.counts.dead++
		s.dead++
	}
	return l.dead.add(letter, bad.Column, bad.Remedy)
}

// takeInOrder processes and releases the rows of a chunk, with the usable records in their places.
// It ignores the reader's selection, which is safe because the filter operator still runs.
func (l *sourceLane) takeInOrder(s *activeSplit, rows arrow.RecordBatch, runs []usableRun, now time.Time) error {
	var total, taken, inserted int64
	if rows != nil {
		defer rows.Release()
		total = rows.NumRows()
	}
	takeUntil := func(end int64) error {
		from := taken
		if end <= from {
			return nil
		}
		taken = end
		return l.take(s, connectors.Chunk{Rows: rows.NewSlice(from, end)}, s.rows+inserted+from, nil, now)
	}
	var d *columnDecoder
	for i, run := range runs {
		if err := takeUntil(min(run.after, total)); err != nil {
			return err
		}
		if i == 0 || !slices.Equal(run.branches, runs[i-1].branches) {
			d = s.in.router.newDecoder(s.id, run.branches...)
		}
		for _, bad := range run.records {
			if err := d.append(bad); err != nil {
				return fmt.Errorf("decode %s of source %q: %w", bad.Position, s.in.label, err)
			}
		}
		usable, err := widen(d.rows, d.columns, s.in.schema, len(run.records))
		if err != nil {
			return fmt.Errorf("rows of source %q: %w", s.in.label, err)
		}
		only := run.branches
		if len(only) == len(s.in.router.branches()) && d.columns.NumFields() > 0 {
			only = nil // The rows are complete, because only a twin reads the bad values.
		}
		if err := l.take(s, connectors.Chunk{Rows: usable}, s.rows+inserted+taken, only, now); err != nil {
			return err
		}
		inserted += int64(len(run.records))
	}
	return takeUntil(total)
}
