package mysql

import (
	"fmt"
	"slices"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/plancheck"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
)

// A value that exceeds the connectors.RowLimit never reaches memory: server.Sieve discards it from the
// binlog, and a query asks only for its size. Its cell then fails like any value that cannot be read.

// sieve returns the sieve for the feed's binlogs.
func (f *feed) sieve() server.Sieve {
	return server.Sieve{Limit: f.req.RowLimit, Needs: f.neededColumns}
}

// neededColumns implements server.Sieve.Needs.
func (f *feed) neededColumns(e *replication.TableMapEvent) []bool {
	name := connectors.TableName{Schema: string(e.Schema), Table: string(e.Table)}
	targets := f.targets[f.settings.FoldTable(name)]
	if len(targets) == 0 {
		return nil
	}
	needs := make([]bool, len(e.ColumnName))
	for c, name := range e.ColumnName {
		for _, to := range targets {
			needs[c] = needs[c] || (to.relation != nil && to.relation.writer(string(name)) >= 0)
		}
	}
	return needs
}

// skipStatement handles a statement that was too large to keep, and so may have changed any table.
func (f *feed) skipStatement(e server.Event) error {
	return f.abandonAll(f.req.RowLimit.Explain("a statement of transaction "+f.transaction(), e.TooLarge))
}

// selectAdmitted returns the expressions for a column that is null if it exceeds the limit, and for its size.
func (r *relation) selectAdmitted(w *column.Writer) (value, size string) {
	size = "length(" + column.Quote(w.Name) + ")"
	return fmt.Sprintf("if(%s > %d, null, %s)", size, r.rowLimit, w.Select()), size
}

// isLimited reports whether a query must use selectAdmitted for a column.
func (r *relation) isLimited(w *column.Writer) bool { return r.rowLimit > 0 && w.MayBeLarge() }

// whyUnidentified describes a discarded value that identifies a row of a relation, or returns "". In a
// table without a key, all values do. Such a row cannot merely fail, because under another memory limit
// its delete would not match it.
func (t *table) whyUnidentified(r *relation, row []column.Cell) string {
	// The cells of an ancestor are its keys and foreign keys.
	allIdentify := r.index > 0 || (len(r.keyAt) == 0 && !t.insertsOnly)
	for c, w := range r.writers {
		if size := w.DiscardedBytes(row[c]); size > 0 && (allIdentify || slices.Contains(r.keyAt, c)) {
			return t.rowLimit.ExplainValue(r.catalog.Name.String(), w.Name, size)
		}
	}
	return ""
}

// checkIdentified returns an error for the whole table if whyUnidentified has a reason for a copied row.
func (t *table) checkIdentified(b rowBatch) error {
	if t.role == mirrored { // Its bad record already sets the table aside.
		return nil
	}
	for _, row := range b.rows {
		if why := t.whyUnidentified(b.relation, row); why != "" {
			return plancheck.Blame(t.Name, server.Invalid("%s: %s", why, connectors.LargeValueRemedy(t.keepsTable())))
		}
	}
	return nil
}
