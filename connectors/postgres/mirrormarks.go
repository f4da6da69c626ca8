package postgres

import (
	"context"
	"fmt"
	"hash/fnv"

	"github.com/sabot-stream/sabot/connectors"
)

// marks record which run has filled a mirrored table, and which of its columns. The engine's record cannot
// do that, because the sink creates tables and columns while it publishes.
//
// They are rows of outputsTable without a job and a run. The column sink has the name of the table,
// and range has the name of a column, or is empty for the table itself. The lower half of the
// number is a hash of the run and of the table's OID. The upper half is the OID of outputsTable: a
// restore from a dump changes all OIDs, and the marks then start over.
type marks struct {
	stored map[string]int64
	own    int64 // the number for this run and table
}

func (w *mirrorWriter) readMarks(ctx context.Context, t *table, id connectors.OutputID) (marks, error) {
	outputs, err := w.oidOf(ctx, outputsTable)
	if err != nil {
		return marks{}, err
	}
	h := fnv.New32a()
	fmt.Fprintf(h, "%q %q %d", id.Job, id.Run, t.oid) // never fails
	m := marks{stored: map[string]int64{}, own: int64(outputs)<<32 | int64(h.Sum32())}
	err = w.queryTable(ctx, tableName{w.table.schema, outputsTable},
		"select coalesce(json_object_agg(range, number), '{}') from "+w.outputs()+
			" where job = '' and run = '' and sink = $1", t.name).Scan(&m.stored)
	return m, err
}

// hasOtherWriter reports whether another run than that of id has marked the table.
func (w *mirrorWriter) hasOtherWriter(ctx context.Context, id connectors.OutputID) (bool, error) {
	t, err := describe(ctx, w.sinkConn, w.table.schema+"."+w.table.name)
	if t == nil {
		return false, err
	}
	if outputs, err := w.oidOf(ctx, outputsTable); outputs == 0 {
		return false, err
	}
	m, err := w.readMarks(ctx, t, id)
	mark, isMarked := m.stored[""]
	isRestored := mark>>32 != m.own>>32
	return isMarked && !isRestored && mark != m.own, err
}

// check returns an error from connectors.Changed unless the table has the run's values in the wanted columns.
func (m marks) check(t *table, wanted []targetColumn) error {
	mark, isMarked := m.stored[""]
	isRestored := isMarked && mark>>32 != m.own>>32
	if mark != m.own && !isRestored {
		return connectors.Changed(connectors.Replaced, "table "+t.display(), "it does not have the rows of this run")
	}
	for _, c := range wanted {
		if m.stored[c.name] == mark && t.column(c.name) == nil {
			return connectors.Changed(connectors.Dropped, fmt.Sprintf("column %q", c.name), "")
		}
	}
	return nil
}

// Verify implements connectors.Verifier.
func (m *mirrorSink) Verify(ctx context.Context, id connectors.OutputID, recorded connectors.Identity) error {
	return m.with(ctx, m.pool.others, func(w *mirrorWriter) error {
		if err := m.sink.checkWritable(ctx, w.sinkConn); err != nil { // a standby may only be behind
			return err
		}
		t, err := describe(ctx, w.sinkConn, w.table.schema+"."+w.table.name)
		switch {
		case err != nil:
			return err
		case t == nil:
			return m.sink.errNoTable()
		case !recorded.HasOutputs(): // the first one writes the marks
			return nil
		}
		last, err := lastOutput(ctx, w.sinkConn, w.table.schema, id)
		if err != nil {
			return err
		}
		if err := recorded.Compare(connectors.Identity{LastOutput: &last}, nil); err != nil {
			return err
		}
		marks, err := w.readMarks(ctx, t, id)
		if err != nil {
			return err
		}
		return marks.check(t, nil)
	})
}

// writeMarks marks the table and the columns from layOut.
func (w *mirrorWriter) writeMarks(ctx context.Context, m marks) error {
	var unmarked []string
	for _, c := range append([]targetColumn{{}}, w.table.columns...) {
		if m.stored[c.name] != m.own {
			unmarked = append(unmarked, c.name)
		}
	}
	if unmarked == nil {
		return nil
	}
	_, err := w.Exec(ctx, "insert into "+w.outputs()+` (job, run, sink, range, number)
		select '', '', $1::text, unnest($2::text[]), $3::bigint
		on conflict (job, run, sink, range) do update set number = excluded.number`, w.table.name, unmarked, m.own)
	return err
}
