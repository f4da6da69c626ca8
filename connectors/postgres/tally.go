package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/connectors"
)

// A run keeps a tally of the keys that it has left in a table: their number, and the sum of their hashes.
// Each output updates it in its own transaction. If the table's keys give the same two numbers, nobody else
// has added a row. The count alone would miss that if others have also deleted one.
//
// The tally is stored in two rows of outputsTable. Their sink is empty, because an edit may rename it.

// tallyRanges returns the values of the column range in the rows with the count and the sum.
func tallyRanges(d *destination) (count, sum string) { return "rows of " + d.name, "keys of " + d.name }

// keyHash returns an expression for the hash of a relation's key. It has 32 bits, so that a sum fits into a
// bigint. It takes the columns in the table's order, which an edit of the job does not change.
func keyHash(d *destination, key []string, relation string) string {
	var values []string
	for _, c := range d.columns {
		if !slices.Contains(key, c.name) {
			continue
		}
		value := relation + "." + identifier(c.name)
		if c.output == "enum_out" { // renaming a label changes the text of the job's own keys
			value = fmt.Sprintf(`(select enumsortorder from pg_enum
				where enumtypid = pg_typeof(%[1]s::%[2]s) and enumlabel = %[1]s::text::name)`, value, c.baseType)
		}
		values = append(values, value)
	}
	return fmt.Sprintf(`hashtext(row(%s)::text collate "C")::bigint`, strings.Join(values, ", "))
}

// tally records the effect that the staged rows are about to have on the keys of the table.
func (w *writer) tally(ctx context.Context, tx pgx.Tx, id connectors.OutputID, m *merge) error {
	staged, stored := keyHash(m.table, m.key, "s"), keyHash(m.table, m.key, "t")
	changes, total := fmt.Sprintf("select 1, %s from %s", staged, m.last(false)), "excluded.number"
	if isTruncated := m.from > 0; !isTruncated {
		// A write may change the spelling of a stored key, and thus its hash.
		isNew := "t." + identifier(m.key[0]) + " is null"
		changes = fmt.Sprintf("select (%s)::int, %s - case when %[1]s then 0 else %[3]s end from %s left join %s t on %s",
			isNew, staged, stored, m.last(false), m.table.sql(), m.sameKey())
		if m.deletes {
			changes += fmt.Sprintf(" union all select -1, -%s from %s t where %s", stored, m.table.sql(), m.removed())
		}
		total = "o.number + excluded.number"
	}
	count, sum := tallyRanges(m.table)
	// The statement is not prepared, because its best plan depends on the number of staged rows.
	_, err := tx.Exec(ctx, fmt.Sprintf(`insert into %s as o (job, run, sink, range, number)
		select $1, $2, '', unnest(array[$3::text, $4::text]), unnest(array[coalesce(sum(n), 0), coalesce(sum(hash), 0)])
		from (%s) changes (n, hash) on conflict (job, run, sink, range) do update set number = %s`,
		w.outputs(), changes, total), pgx.QueryExecModeExec, id.Job, id.Run, count, sum)
	return err
}

// audit compares the table with the tally of a run, both as of one snapshot.
func (s *Sink) audit(ctx context.Context, db *sinkConn, d *destination, job, run string) error {
	query := fmt.Sprintf(`with tally as (select range, number from %s where job = $1 and run = $2 and sink = '')
		select count(*), count(*) - coalesce((select number from tally where range = $3), 0),
			coalesce(sum(%s), 0) = coalesce((select number from tally where range = $4), 0)
		from %s t`, identifier(d.schema, outputsTable), keyHash(d, s.Key, "t"), d.sql())
	count, sum := tallyRanges(d)
	var rows, surplus int64
	var sameKeys bool
	row := db.queryTable(ctx, tableName{d.schema, outputsTable}, query, job, run, count, sum)
	if err := row.Scan(&rows, &surplus, &sameKeys); err != nil {
		return fmt.Errorf("count the rows: %w", err)
	}
	if rows == 0 || (surplus == 0 && sameKeys) {
		return nil
	}
	return &connectors.ForeignRowsError{Rows: min(rows, max(0, surplus))}
}

// guard audits the table, and keeps other writers out of it until the transaction ends.
func (s *Sink) guard(ctx context.Context, w *writer, tx pgx.Tx, id connectors.OutputID) error {
	if _, err := tx.Exec(ctx, "lock table "+w.table.sql()+" in share row exclusive mode"); err != nil {
		return err
	}
	return s.audit(ctx, w.sinkConn, w.table, id.Job, id.Run)
}
