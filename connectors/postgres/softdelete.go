package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/mirroring"
)

// applyKeeping is merge.apply for a mirror that keeps deleted rows; see connectors.MirrorChanges. It merges the last
// write of each key, even if a delete or a truncation follows it, and then marks the rows that these concern.
func (s *Sink) applyKeeping(ctx context.Context, tx pgx.Tx, m merge, marks mirroring.Marks) error {
	exec := func(statements ...string) error {
		_, err := tx.Conn().PgConn().Exec(ctx, strings.Join(statements, "; ")).ReadAll()
		return err
	}
	var truncation int64
	if s.mirrored.KeepsRows() {
		truncation, m.from = m.from, 0
	}
	if !marks.IsSoft() {
		return m.apply(ctx, tx)
	}
	deleted, changedAt := identifier(s.mirrored.Changes.SoftDeleteColumn), identifier(s.mirrored.Changes.ChangeTimeColumn)
	mark := func(at, rest string) string {
		set := deleted + " = true"
		if marks.Time >= 0 {
			set += ", " + changedAt + " = " + at
		}
		return fmt.Sprintf("update %s t set %s %s and t.%s is not true", m.table.sql(), set, rest, deleted)
	}
	var afterwards []string
	if m.deletes {
		const deletes = "pg_temp.sabot_deleted"
		err := exec(fmt.Sprintf("create temporary table %s on commit drop as select * from %s", deletes, m.last(true)),
			fmt.Sprintf("delete from %s where %s", m.staged(), connectors.OpColumn), "analyze "+deletes)
		if err != nil {
			return err
		}
		m.deletes = false
		afterwards = append(afterwards, mark("s."+changedAt, fmt.Sprintf("from %s s where %s", deletes, m.sameKey())))
	}
	if truncation > 0 {
		afterwards = append(afterwards, noNestedLoops+mark(literal(m.truncatedAt), fmt.Sprintf(
			"where not exists (select from %s s where s.%s >= %d and %s)", m.staged(), numberColumn, truncation, m.sameKey())))
	}
	if err := m.apply(ctx, tx); err != nil || afterwards == nil {
		return err
	}
	return exec(afterwards...)
}

// hasSameKey reports whether the rows of a table keep their identity under the key and the columns from layOut.
func (w *writer) hasSameKey(t *table, key []string) bool {
	if !hasIndexOn([][]string{t.primary}, key) {
		return false
	}
	for _, wanted := range w.table.columns {
		if !slices.Contains(key, wanted.name) {
			continue
		}
		stored := t.column(wanted.name).sqlType
		digits, _ := digitsOf(stored) // a wider text type, such as citext, may equate keys
		isWiderNumber := digits > 0 && (holdsType(wanted.sqlType, stored) || holdsType(stored, wanted.sqlType))
		if stored != wanted.sqlType && !isWiderNumber {
			return false
		}
	}
	return true
}

// clearUnwritten resets the columns that the run has filled, and that layOut lacks. If they have been excluded, their
// values must not survive in the rows that a truncation keeps.
func (w *writer) clearUnwritten(ctx context.Context, t *table, m marks) error {
	var names []string
	for _, c := range t.columns {
		_, wasFilled := m.stored[c.name]
		isWritten := slices.ContainsFunc(w.table.columns, func(wanted targetColumn) bool { return wanted.name == c.name })
		if wasFilled && !isWritten && !c.generated {
			names = append(names, c.name)
		}
	}
	if names == nil {
		return nil
	}
	_, err := w.Exec(ctx, fmt.Sprintf("update %s set %s where num_nonnulls(%s) > 0", t.sql(),
		sqlList("%s = default", ", ", names), quoteList(names)))
	return err
}
