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
	own    int64  // the number for this run and table
	table  string // the value of the column sink
}

// handedMarkPrefix and its OID replace the name of a table that is handed over, because all schemas share one
// outputsTable then. A table that takes its place starts without marks, and so is taken over too.
const handedMarkPrefix = "table "

// handedStorage is an expression that describes how the relation c stores its rows. It is part of the mark of a
// table that is handed over, because the owner's migrations can change rows without the privilege to write
// them: by TRUNCATE, by ALTER TYPE ... USING, or by dropping or renaming columns. After a harmless rewrite, such as
// VACUUM FULL, the new copy writes nothing.
const handedStorage = `(select string_agg(attnum || ' ' || attname, ' ' order by attnum) || ' ' || c.relfilenode
	from pg_attribute where attrelid = c.oid and attnum > 0)`

// markOf returns marks.own, given the OIDs of a table and of its outputsTable, and any handedStorage.
func markOf(id connectors.OutputID, table, outputs uint32, storage string) int64 {
	h := fnv.New32a()
	fmt.Fprintf(h, "%q %q %d%s", id.Job, id.Run, table, storage) // never fails
	return int64(outputs)<<32 | int64(h.Sum32())
}

func (w *writer) readMarks(ctx context.Context, t *table, id connectors.OutputID) (marks, error) {
	outputs, err := w.oidOfOutputs(ctx)
	if err != nil {
		return marks{}, err
	}
	m := marks{stored: map[string]int64{}, table: t.name}
	if w.handedOver {
		m.table = fmt.Sprint(handedMarkPrefix, t.oid)
	}
	var storage string
	err = w.queryTable(ctx, w.outputsName(), `select coalesce(json_object_agg(range, number), '{}'),
			coalesce((select `+handedStorage+` from pg_class c where $2 and oid = $3::bigint::oid), '')
		from `+w.outputs()+` where job = '' and run = '' and sink = $1`, m.table, w.handedOver, int64(t.oid)).
		Scan(&m.stored, &storage)
	m.own = markOf(id, t.oid, outputs, storage)
	return m, err
}

// hasOtherWriter reports whether the table has been marked by a run that is not one of the job's.
func (w *writer) hasOtherWriter(ctx context.Context, job string, runs []string) (bool, error) {
	t, err := describe(ctx, w.sinkConn, w.table.schema+"."+w.table.name)
	if t == nil {
		return false, err
	}
	if outputs, err := w.oidOfOutputs(ctx); outputs == 0 {
		return false, err
	}
	for _, run := range runs {
		m, err := w.readMarks(ctx, t, connectors.OutputID{Job: job, Run: run})
		mark, isMarked := m.stored[""]
		if isRestored := mark>>32 != m.own>>32; err != nil || !isMarked || isRestored || mark == m.own {
			return false, err
		}
	}
	if w.handedOver { // The mark may stem from a job that has been removed.
		return w.hasOtherRuns(ctx, runs)
	}
	return true, nil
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

// identifyMirrored returns the run's last output. It returns an error from connectors.Changed if the table is
// missing, or does not have the run's mark.
func (s *Sink) identifyMirrored(ctx context.Context, w *writer, req connectors.InspectRequest) (
	now connectors.Identity, err error) {
	if err := s.checkWritable(ctx, w.sinkConn); err != nil { // a standby may only be behind
		return now, err
	}
	t, err := describe(ctx, w.sinkConn, w.table.schema+"."+w.table.name)
	switch {
	case err != nil:
		return now, err
	case t == nil:
		return now, s.errNoTable()
	case !req.Identity.HasOutputs(): // the first one writes the marks
		return now, nil
	}
	last, err := lastOutput(ctx, w.sinkConn, w.outputsName().schema, sinkID(req))
	if err != nil {
		return now, err
	}
	marks, err := w.readMarks(ctx, t, sinkID(req))
	if err != nil {
		return now, err
	}
	return connectors.Identity{LastOutput: &last}, marks.check(t, nil)
}

// writeMarks marks the table and the columns from layOut.
func (w *writer) writeMarks(ctx context.Context, m marks) error {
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
		on conflict (job, run, sink, range) do update set number = excluded.number`, m.table, unmarked, m.own)
	return err
}

// highestOutput returns the highest output that any sink of a run has recorded in the outputsTable.
func (w *writer) highestOutput(ctx context.Context, id connectors.OutputID) (highest uint64, _ error) {
	if outputs, err := w.oidOfOutputs(ctx); outputs == 0 {
		return 0, err
	}
	err := w.queryTable(ctx, w.outputsName(), "select coalesce(max(number), 0) from "+w.outputs()+
		" where job = $1 and run = $2 and sink <> ''", id.Job, id.Run).Scan(&highest)
	return highest, err
}
