package verify

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/rowhash"
	"github.com/sabot-stream/sabot/internal/control/fresh"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/view"
)

// relationIn returns the relation of an active copied view, without connectors.RowID.
func (t Table) relationIn(p *plan.Plan) *plan.Relation {
	r := *p.Relation(plan.SinkRelation.ID(t.Source))
	r.Columns = slices.DeleteFunc(slices.Clone(r.Columns), func(c plan.Column) bool { return c.Name == connectors.RowID })
	return &r
}

// openView is open for a copied view. The source of the comparison is the job's own result.
func (j *Job) openView(ctx context.Context, t Table) (*comparison, error) {
	if !isCopied(t.manifest, t) {
		return nil, errCopying
	}
	if err := j.catchUp(ctx, t); err != nil && !errors.As(err, new(*stoppedError)) { // A repair may be pending.
		return nil, err
	}
	r := &resultReader{job: j, view: t, commits: view.NewCache(j.Store.Bucket, 0)}
	rows, err := r.newest(ctx)
	if err == nil {
		r.definition = rows.definition
		r.comparison, err = j.newComparison(t, arrow.NewSchema(rows.columns, nil), rows.key)
	}
	if err != nil {
		r.Close()
		return nil, err
	}
	c := r.comparison
	c.source, c.keyMayBeNull, c.needsCopy = r, true, true
	c.catchUp, c.sleep = r.catchUp, r.awaitSample
	return c, nil
}

// compareWithQuery completes the result of comparing a copied view with its destination. The destination
// equals the query only if the job's own result does, too.
func (j *Job) compareWithQuery(ctx context.Context, r Result) Result {
	t := r.table
	commits := view.NewCache(j.Store.Bucket, 0)
	defer commits.Close()
	c := viewComparison{Job: j, commits: commits, find: t.copiedRows}
	c.queryIn = func(p *plan.Plan) (*viewQuery, error) {
		return newViewQuery(p, j.Outline, t.relationIn(p), plan.Target{Mirror: t.Mirror, Schema: t.Schema, Name: t.Table})
	}
	own := c.conclude(ctx)
	if c.query != nil {
		r.findings.read += c.query.inputRows(t.manifest)
	}
	switch {
	case own.Verdict == Different:
		own.Reason = "the job's own result differs from that of the database"
		r.findings.staleInputs = c.query.mirroredTables()
	case own.Verdict == Equal, r.Verdict != Equal:
		return r
	}
	r.Verdict, r.Reason, r.Differing, r.Differences = own.Verdict, own.Reason, own.Differing, own.Differences
	return r
}

// resultReader implements rowhash.Reader for the result table of a copied view. Each call reads the whole
// table, as of the newest checkpoint.
type resultReader struct {
	job        *Job
	view       Table
	commits    *view.Cache
	definition string // as in storedRows
	comparison *comparison

	sampled   *pb.Manifest // of the last scan
	published *pb.Manifest // one whose outputs were all published at the last catch-up; nil if there was none
}

// catchUp implements comparison.catchUp.
func (r *resultReader) catchUp(ctx context.Context) error {
	if err := r.job.catchUp(ctx, r.view); err != nil {
		return err
	}
	manifest, err := r.job.readManifest(ctx, r.view)
	if err != nil {
		return err
	}
	r.published = manifest
	if _, _, hasOutputs := outputsOf(manifest, r.view); hasOutputs {
		r.published = nil
	}
	return nil
}

// awaitSample implements comparison.sleep. The result changes only at a checkpoint, so a mere pause would yield
// the same sample again.
func (r *resultReader) awaitSample(ctx context.Context, _ time.Duration) error {
	sink := r.view.Sink
	if r.published != nil && checkpoint.RowsInto(r.published, sink) == checkpoint.RowsInto(r.sampled, sink) {
		return errSteady
	}
	return r.job.Sync(ctx, false)
}

// newest returns the rows as of a checkpoint between two source transactions. The destination gets no others.
func (r *resultReader) newest(ctx context.Context) (*storedRows, error) {
	for range maxAlignments {
		at, err := r.commits.Newest(ctx, r.job.Store.Paths.Job())
		if err != nil {
			return nil, err
		} else if at.Manifest().Transaction == nil {
			r.sampled = at.Manifest()
			return r.view.copiedRows(at)
		}
		if err := r.job.Sync(ctx, false); errors.Is(err, fresh.ErrUnreachable) {
			return nil, fmt.Errorf("the job has applied only a part of a large transaction, and %w", err)
		} else if err != nil {
			return nil, err
		}
	}
	return nil, errors.New("the job is busy with large transactions: verify the view at a quieter time")
}

// scan visits all rows, with the types of the comparison.
func (r *resultReader) scan(ctx context.Context, visit func(rowhash.Row) error) error {
	rows, err := r.newest(ctx)
	if err != nil {
		return err
	} else if rows.definition != r.definition {
		return errReplaced
	}
	converts := map[int]func(types.Value) rowhash.Cell{}
	for i, f := range r.comparison.table.Columns {
		if stored := rows.columns[i].Type; types.Contains(stored, types.IsEnum) {
			converts[i] = rowhash.Converter(stored, f.Type)
		}
	}
	return rows.each(ctx, func(row rowhash.Row) error {
		for i, convert := range converts {
			if !row[i].Null {
				row[i] = convert(row[i].Value)
			}
		}
		return visit(row)
	})
}

// AppendRow implements rowhash.Reader.
func (r *resultReader) AppendRow(dst []byte, row rowhash.Row, columns []int) []byte {
	for _, column := range columns {
		dst = r.comparison.appendText(dst, row, column)
	}
	return dst
}

// Bound implements rowhash.Reader. The table is ordered by hash, so it is a single range.
func (r *resultReader) Bound(context.Context, *types.Value, int64) (*types.Value, error) {
	return nil, nil
}

// Sums implements rowhash.Reader.
func (r *resultReader) Sums(ctx context.Context, s rowhash.Selection, bits int, visit func(uint64, rowhash.Sum)) error {
	c := r.comparison
	columns, locator := c.table.All(), c.table.Locator()
	return r.Rows(ctx, s, func(row rowhash.Row, _ uint64) error {
		visit(c.prefixOf(row, locator, bits), rowhash.Sum{Rows: 1, Hash: c.prefixOf(row, columns, rowhash.HashBits)})
		return nil
	})
}

// Rows implements rowhash.Reader.
func (r *resultReader) Rows(ctx context.Context, s rowhash.Selection, visit rowhash.Visitor) error {
	prefixes, locator := slices.Sorted(slices.Values(s.Prefixes)), r.comparison.table.Locator()
	return r.scan(ctx, func(row rowhash.Row) error {
		if _, found := slices.BinarySearch(prefixes, r.comparison.prefixOf(row, locator, s.Bits)); !found && s.Bits > 0 {
			return nil
		}
		return visit(row, 0)
	})
}

// Lookup implements rowhash.Reader.
func (r *resultReader) Lookup(ctx context.Context, keys []rowhash.Row, visit rowhash.Visitor) error {
	c := r.comparison
	isWanted, padded := map[string]bool{}, make(rowhash.Row, len(c.table.Columns))
	for _, key := range keys {
		for i, column := range c.table.Key {
			padded[column] = key[i]
		}
		isWanted[c.idOf(padded)] = true
	}
	return r.scan(ctx, func(row rowhash.Row) error {
		if !isWanted[c.idOf(row)] {
			return nil
		}
		return visit(row, 0)
	})
}

// Close implements rowhash.Reader.
func (r *resultReader) Close() { r.commits.Close() }
