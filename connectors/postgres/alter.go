package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
)

// alterTable returns the statement that adds or widens the changed columns, or "". It adds the new
// columns to t, so that the other checks see the table as it will be.
func (s *Sink) alterTable(ctx context.Context, db *sinkConn, f *findings, t *table, rows *arrow.Schema,
	changed []string, known userTypes) (string, error) {
	var actions []string
	written, _ := s.columns(rows)
	for _, i := range written {
		field := rows.Field(i)
		c, name, want := t.column(field.Name), quoteIfNeeded(field.Name), known.typeFor(field.Type)
		switch {
		case !s.Create || !slices.Contains(changed, field.Name):
		case c == nil:
			actions = append(actions, "add column if not exists "+name+" "+want)
			t.columns = append(t.columns, column{name: field.Name, category: "S"}) // accepts the field
		case !c.generated && widened(c.sqlType, want) != "":
			if want = widened(c.sqlType, want); c.sqlType == "bigint" && want == "double precision" {
				query := fmt.Sprintf("select case when exists (select from %s where abs(%s::numeric) > %d) "+
					"then 'numeric' else 'double precision' end", t.sql(), name, int64(1)<<53)
				if err := db.queryTable(ctx, t.tableName, query).Scan(&want); err != nil {
					return "", fmt.Errorf("read the range of column %s: %w", name, err)
				}
			}
			actions = append(actions, "alter column "+name+" type "+want)
			if err := checkViews(ctx, db, t, field.Name, want); err != nil {
				return "", err
			}
		}
	}
	if actions == nil {
		return "", nil
	}
	sql, owner := "alter table "+t.display()+" "+strings.Join(actions, ", "), false
	err := db.QueryRow(ctx, "select pg_has_role(relowner, 'usage') from pg_class where oid = $1::bigint::oid",
		int64(t.oid)).Scan(&owner)
	if !owner {
		f.add(sql, "the columns have changed, but user %s does not own table %s", db.Config().User, s.Table)
	}
	dryrun.Note(ctx, "the job will run: %s", sql)
	return sql, err
}

// checkViews fails if a view or rule uses a column, because the server could not retype it.
func checkViews(ctx context.Context, db *sinkConn, t *table, column, want string) error {
	var views string
	err := db.QueryRow(ctx, `select coalesce(string_agg(distinct r.ev_class::regclass::text, ', '), '') from pg_depend d
		join pg_rewrite r on d.classid = 'pg_rewrite'::regclass and r.oid = d.objid
		join pg_attribute a on a.attrelid = d.refobjid and a.attnum = d.refobjsubid
		where d.refclassid = 'pg_class'::regclass and d.refobjid = $1::bigint::oid and a.attname = $2`,
		int64(t.oid), column).Scan(&views)
	if err != nil {
		return fmt.Errorf("find the views of %s: %w", t.display(), err)
	}
	if views != "" {
		return invalid("column %s of table %s must become %s, but is used by %s: drop the views, change the type, "+
			"and create them again", quoteIfNeeded(column), t.display(), want, views)
	}
	return nil
}

// widened returns a numeric SQL type that holds the values of both types, or "" to keep the first.
func widened(has, want string) string {
	digits, scale := digitsOf(has)
	wantDigits, wantScale := digitsOf(want)
	decimal := strings.HasPrefix(has, "numeric")
	switch float := want == "real" || want == "double precision"; {
	case has == "real" && want == "double precision", float && digits > 0 && !decimal:
		return "double precision"
	case digits+scale == 0:
		return ""
	case float, want == "numeric":
		return "numeric"
	case wantDigits <= digits && wantScale <= scale:
		return ""
	case !decimal && !strings.HasPrefix(want, "numeric"):
		return want
	}
	scale = max(scale, wantScale)
	return fmt.Sprintf("numeric(%d, %d)", max(digits, wantDigits)+scale, scale)
}

// digitsOf returns the digits before and after the point of a bounded exact type, or zeros.
func digitsOf(sqlType string) (digits, scale int) {
	if _, err := fmt.Sscanf(sqlType, "numeric(%d,%d)\n", &digits, &scale); err == nil {
		return digits - scale, scale
	}
	return map[string]int{"smallint": 5, "integer": 10, "bigint": 19}[sqlType], 0
}

func alterError(sql string, err error) error {
	if sabot.KindOf(err) == sabot.Invalid {
		return err
	}
	if sqlState(err) != "" && !transient(err) {
		return invalid("adapt the table to the job's new columns: %w. Remove the cause, or run this SQL:\n\n%s;\n",
			withDetail(err), sql)
	}
	return sabot.WithKind(sabot.Retry, fmt.Errorf("%s: %w", sql, err))
}
