package view

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// ErrNoHistory is wrapped by the errors for a checkpoint or time that the history of a view does
// not cover. They are of kind Invalid.
var ErrNoHistory = errors.New("outside the history")

// Past is a materialized view as it was: its current rows, without the later changes. It is valid
// until its View is closed.
type Past struct {
	view    *Materialized
	log     *pb.ViewLog
	isLater func(checkpoint uint64, committedUs int64) bool
}

// AtCheckpoint returns the view as it was at a checkpoint, and the cursor from which a Follower
// delivers the later changes.
func (m *Materialized) AtCheckpoint(n uint64) (*Past, Cursor, error) {
	l, err := m.log()
	if err != nil {
		return nil, Cursor{}, err
	}
	first, last := l.Since, checkpoint.WholeEpoch(m.snap.manifest)
	if l.Epoch > 0 { // before a restore, a new definition or a new name, this number stood for other rows
		first = max(first, l.Epoch+1)
	}
	switch {
	case n < first:
		return nil, Cursor{}, m.outsideHistory(fmt.Sprint("checkpoint ", n), fmt.Sprint("begins at checkpoint ", first))
	case n > last:
		return nil, Cursor{}, m.outsideHistory(fmt.Sprint("checkpoint ", n), fmt.Sprint("ends at checkpoint ", last))
	}
	isLater := func(checkpoint uint64, _ int64) bool { return checkpoint > n }
	return &Past{m, l, isLater}, Cursor{Log: m.logID(l), Checkpoint: n}, nil
}

// AsOf returns the view as the job had last committed it at a time, according to the job's clock.
func (m *Materialized) AsOf(t time.Time) (*Past, error) {
	l, err := m.log()
	if err != nil {
		return nil, err
	}
	if since := time.UnixMicro(l.SinceUs); t.Before(since) {
		text := func(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }
		return nil, m.outsideHistory(text(t), "begins at "+text(since))
	}
	return &Past{m, l, func(_ uint64, committedUs int64) bool { return committedUs > t.UnixMicro() }}, nil
}

func (m *Materialized) outsideHistory(what, bound string) error {
	err := fmt.Errorf("%s is %w of view %s, which %s", what, ErrNoHistory, m.QualifiedName(), bound)
	if m.History() == 0 {
		err = fmt.Errorf("%w; to keep its changes, create the view WITH (history = '24h')", err)
	}
	return base.WithKind(base.Invalid, err)
}

// laterChange is the net effect of the later changes on one stored row. If a view updates in place, it is the
// first later change of a key, which deletes the row that the key had, or shows that it had none.
type laterChange struct {
	row    string
	copies int64
}

// laterChangeBytes estimates the memory of a laterChange in a map, apart from its strings.
const laterChangeBytes = 80

// Scan is like Materialized.Scan. It reads all later changes first, and holds their net effect in
// memory. It reports that size to hold, which may be nil, and which ends the scan with an error.
func (p *Past) Scan(ctx context.Context, hold func(bytes int64) error,
	columns ...string) iter.Seq2[arrow.RecordBatch, error] {
	return func(yield func(arrow.RecordBatch, error) bool) {
		later, err := p.laterChanges(ctx, hold)
		if err == nil {
			err = p.undo(ctx, later, columns, yield)
		}
		if err != nil && !errors.Is(err, errStopped) {
			yield(nil, p.view.view.readError(ctx, p.view.snap, p.view.table.Name, err))
		}
	}
}

// laterChanges returns the changes to undo, by stored key.
func (p *Past) laterChanges(ctx context.Context, hold func(int64) error) (map[string]laterChange, error) {
	later, log, bytes := map[string]laterChange{}, newLogReader(p.view, p.log, p.isLater), 0
	for ; ; log.changes = nil {
		if err := log.fill(ctx); err != nil || len(log.changes) == 0 {
			return later, err
		}
		for _, c := range log.changes {
			sum, known := later[c.Key]
			if known && p.view.table.inPlace {
				continue
			}
			if !known {
				sum.row = strings.Clone(c.Row) // a substring would keep the whole frame alive
				bytes += len(c.Key) + len(c.Row) + laterChangeBytes
			}
			sum.copies += c.Copies
			if sum.copies == 0 && sum.row == c.Row {
				delete(later, c.Key)
				bytes -= len(c.Key) + len(c.Row) + laterChangeBytes
			} else {
				later[strings.Clone(c.Key)] = sum
			}
		}
		if hold == nil {
			continue
		}
		if err := hold(int64(bytes)); err != nil {
			return nil, err
		}
	}
}

// undo yields the rows that have not changed since, and then the earlier copies of the others.
func (p *Past) undo(ctx context.Context, later map[string]laterChange, columns []string,
	yield func(arrow.RecordBatch, error) bool) error {
	m := p.view
	partitions, err := m.partitions()
	r, unknown := m.newRowReader(m.table, columns, yield)
	if err := errors.Join(err, unknown); err != nil {
		return err
	}
	read := download(m.view.fetcher.Scan)
	err = r.scanStored(ctx, partitions, nil, read, func(rows *segment.Rows, i int, copies int64) error {
		sum, hasChanged := later[string(rows.Key(i))]
		if !hasChanged {
			return r.add(rows, i)
		}
		if !m.table.inPlace {
			later[string(rows.Key(i))] = laterChange{sum.row, sum.copies - copies}
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := r.flush(); err != nil {
		return err
	}
	decoder := m.newLogDecoder(columns)
	for _, sum := range later {
		for range -sum.copies {
			decoder.Append(sum.row)
			if operator.BatchFull(decoder.Size()) && !yield(decoder.Build(), nil) {
				return nil
			}
		}
	}
	if rows := decoder.Build(); rows != nil {
		yield(rows, nil)
	}
	return nil
}
