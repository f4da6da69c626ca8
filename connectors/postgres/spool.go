package postgres

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/ledger"
)

// A table without a key must be copied in one snapshot, because the log does not say whether the copy
// has passed a changed row. The log still takes turns with such a copy, so that the slot and the other
// tables advance. The changes of the table itself wait in a spool, and follow the last copied row.
//
// The spool is stored in the reader's state, so its size is not limited by memory. It is useless without
// the snapshot, so it ends with the session. The truncation that begins the next copy clears it.

// spool holds the logged changes of a table since the snapshot of its copy.
type spool struct {
	// Each row in queue is one ledger.Value, whose Number indexes layouts, and whose Text encodes a tuple.
	queue   ledger.Ledger
	layouts [][]string // as in capture
	through int64      // as in feed, when the spool began
	buffer  []byte
}

// takesLog reports whether the stream must decode the changes of the table.
func (t *capture) takesLog() bool { return t.at.follows() || t.spool != nil }

// spoolLog lets the log advance to its end, while the copy of a table without a key pauses.
func (f *feed) spoolLog(ctx context.Context, t *capture, turn *copyTurn) error {
	defer func() { turn.firstBlock = wall.Now() }()
	if t.State == nil { // The caller commits no positions, so it is not a job.
		return nil
	}
	// The copier must keep its observer, to give way to DDL meanwhile.
	db, err := f.connect(ctx)
	if sqlState(err) == tooManyConnections { // That must not make the copy start over.
		return nil
	} else if err != nil {
		return err
	}
	observer := f.queries
	f.queries = db
	defer func() {
		f.queries = observer
		release(db)
	}()
	if t.spool == nil {
		f.dropRenewal() // The log is about to pass it.
		t.spool = &spool{through: f.through, queue: ledger.Ledger{State: t.State, Progress: &ledger.Progress{},
			Tables: []*ledger.Table{{Columns: []ledger.Column{{Name: "row"}}}},
			Yield:  func(context.Context) error { return nil }}}
		t.spool.queue.Init()
	}
	for {
		// The new copy of another table must wait. If it ended this session, this copy might never finish.
		err := f.follow(ctx, nil, func() bool { return true })
		if !errors.Is(err, errCopyDue) || t.at.awaitsTruncation() {
			return err
		}
	}
}

// spoolRow adds an insert or a delete to the spool of a table.
func (f *feed) spoolRow(t *capture, op string, row *tuple) {
	s := t.spool
	if n := len(s.layouts); n == 0 || !slices.Equal(s.layouts[n-1], t.layout) {
		s.layouts = append(s.layouts, t.layout)
	}
	s.buffer = s.buffer[:0]
	for i, value := range row.values {
		// The bucket must not get an excluded column.
		if !slices.Contains(t.columnAt, i) && !slices.Contains(t.generator.inputAt, i) {
			value = nil
		}
		s.buffer = binary.BigEndian.AppendUint32(append(s.buffer, row.kinds[i]), uint32(len(value)))
		s.buffer = append(s.buffer, value...)
	}
	c := ledger.Change{Time: f.commitTime}
	encoded := ledger.Row{{Number: uint64(len(s.layouts) - 1), Text: string(s.buffer)}}
	if op == connectors.OpDelete {
		c.Before = encoded
	} else {
		c.After = encoded
	}
	f.rows++
	f.bytes += s.queue.Spool(c)
}

// drainSpool delivers the spooled changes of a table whose rows have all been copied, and completes its copy.
func (f *feed) drainSpool(ctx context.Context, t *capture, turn *copyTurn) error {
	for progress := t.spool.queue.Progress; progress.HasSpooled(); {
		if err := f.drainSome(ctx, t); err != nil {
			return err
		}
		if f.isOver(ctx, t, turn) {
			if err := f.spoolLog(ctx, t, turn); err != nil {
				return err
			}
		}
	}
	t.spool = nil
	t.finishCopy()
	return f.restart(ctx)
}

// drainSome delivers about a chunk of spooled changes.
func (f *feed) drainSome(ctx context.Context, t *capture) error {
	s, layout := t.spool, -1
	defer func() { f.commitTime = 0 }()
	var row tuple
	end := min(s.queue.Progress.Spooled, s.queue.Progress.Drained+int64(f.maxRows))
	err := s.queue.Drain(ctx, end, func(c ledger.Change) error {
		op, encoded := connectors.OpInsert, c.After
		if c.Before != nil {
			op, encoded = connectors.OpDelete, c.Before
		}
		if next := int(encoded[0].Number); next != layout {
			if err := f.generate(ctx, t); err != nil {
				return err
			}
			layout = next
			t.setLayout(s.layouts[layout])
			t.generator.wholeOldRows = true
		}
		row.reset()
		for w := (wire{b: []byte(encoded[0].Text)}); len(w.b) > 0; {
			kind := w.uint8()
			row.add(kind, w.bytes(int(w.uint32())))
		}
		f.commitTime = c.Time
		f.appendTuple(t, op, &row)
		if f.full() {
			return f.flush(ctx)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return f.flush(ctx)
}
