package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
)

// A changing result is only right in the table if distinct keys of the job stay distinct there. A
// key column can break this in two ways:
//
//   - It normalizes or rounds values, as uuid and numeric(10, 2) do. The original is lost, so a
//     collision cannot be detected later. Only keys that survive a round trip are accepted.
//   - It stores values verbatim, but has a coarser equality, as citext does. The merge then finds
//     actual collisions by comparing the spellings of equal keys.
//
// The first rule also refuses keys that would never collide, such as UUIDs that are all in upper
// case. Finding only actual collisions would need a second table with the original of every key.

// Conversely, keys that are equal in the job must be equal in the table. Otherwise an upsert of ANN would
// not replace the row of ann. That depends only on the types, so it is checked at the start.

// checkKeyEquality adds a finding for each key column that tells spellings of one key apart.
func (s *Sink) checkKeyEquality(f *findings, d *destination, rows *arrow.Schema) {
	columns, op := s.bind(d, rows)
	for _, c := range columns {
		from := rows.Field(c.index).Type
		// No column has the equality of a MySQL collation. None needs it, because both the source and the
		// operators delete a key before they insert another spelling of it.
		if op < 0 || !c.respelled || types.Nondeterministic(from) != nil {
			continue
		}
		stored := targetColumn{output: cmp.Or(c.elementOutput, c.output)}
		isCaseless := types.Is(leafType(from), types.CIText) && stored.output == "citextout"
		isPadded := types.IsPadded(leafType(from)) && stored.output == "bpcharout"
		if stored.isString() && !isCaseless && !isPadded {
			f.add("", "key column %q of table %s is %s, in which equal values of the rows' %s may differ: change "+
				"the column's type, or cast the key to text in a select", c.name, s.Table, c.sqlType, types.Name(from))
		}
	}
}

// checkNewKey is like checkKeyEquality for a table that is yet to be created.
func (s *Sink) checkNewKey(f *findings, rows *arrow.Schema, known userTypes) {
	for _, field := range rows.Fields() {
		leaf := leafType(field.Type)
		lacksType := types.Is(leaf, types.CIText) && known.typeFor(leaf) == "text"
		if lacksType && slices.Contains(s.Key, field.Name) && rows.HasField(connectors.OpColumn) {
			f.add("create extension citext", "key column %q is citext, which %s lacks", field.Name, s.database())
		}
	}
}

// convertsKey reports whether c is a key column that may alter values of the given type.
func (c *boundColumn) convertsKey(from arrow.DataType) bool {
	if from.ID() == arrow.LIST && c.isArray() {
		element := boundColumn{key: c.key}
		element.output, element.baseType = c.elementOutput, strings.TrimSuffix(c.baseType, "[]")
		return element.convertsKey(leafType(from))
	}
	if types.IsPadded(from) && c.output == "bpcharout" { // both ignore trailing spaces
		return false
	}
	if isWrittenAsText(from) {
		return c.key && c.baseType != "character varying" &&
			!slices.Contains([]string{"", "textout", "citextout", "enum_out"}, c.output)
	}
	return c.key && rounds(from, c.baseType)
}

// roundTrip returns an expression for the string v as the column returns it, and a type in which to
// compare the two.
func (c *boundColumn) roundTrip(from arrow.DataType) (stored, comparedAs string) {
	// concat formats values as the source does. A cast to text also strips the padding of
	// character(n).
	stored = "concat(v::" + c.baseType + ")"
	switch {
	case from.ID() == arrow.LIST && c.elementOutput == "bpcharout":
		return "v::" + c.baseType + "::text[]::text", "text[]"
	case from.ID() == arrow.LIST:
		return stored, typeFor(leafType(from)) + "[]"
	case c.isString():
		return "v::" + c.baseType + "::text", "text"
	case !types.IsNumeric(from):
		return stored, typeFor(from)
	case strings.HasPrefix(c.output, "time"):
		return stored, "time"
	case c.baseType == "money":
		return "v::money::numeric::text", "numeric"
	}
	return stored, "numeric"
}

// replacesCharacters reports whether a value has a string in which appendEscaped substitutes U+FFFD.
func replacesCharacters(values arrow.Array, row int) bool {
	if list, ok := values.(*array.List); ok {
		for from, to := list.ValueOffsets(row); from < to; from++ {
			if v := list.ListValues(); v.IsValid(int(from)) && replacesCharacters(v, int(from)) {
				return true
			}
		}
	}
	if !isWrittenAsText(values.DataType()) {
		return false
	}
	s := values.ValueStr(row)
	return strings.IndexByte(s, 0) >= 0 || !utf8.ValidString(s)
}

// refuseAlteredKeys adds a refusal for each row whose key the table would not store exactly.
// Refused must already have the rows whose values cannot be converted at all.
func (w *writer) refuseAlteredKeys(ctx context.Context, c boundColumn, all []boundColumn, rec arrow.RecordBatch,
	refused map[int]connectors.Refusal) error {
	refuse := func(row int, stored string) {
		refused[row] = connectors.Refusal{
			Row:    row,
			Column: c.name,
			Reason: fmt.Sprintf("key column %q of table %s (%s) would store the value as %.60q, "+
				"so it could overwrite another key", c.name, w.table.name, c.sqlType, stored),
			Remedy: "normalize the key before grouping by it, with lower or cast, or change the column's type",
		}
	}
	column := rec.Column(c.index)
	converts := c.convertsKey(column.DataType())
	var rows []int
	var values []string
	for row := range column.Len() {
		switch _, done := refused[row]; {
		case done || nullKey(all, rec, row) != "":
		case replacesCharacters(column, row):
			refuse(row, string(appendValue(nil, column, row)))
		case converts:
			text := unescapeCopy.Replace(string(c.appendCell(nil, column, row)))
			rows, values = append(rows, row), append(values, text)
		}
	}
	if len(rows) == 0 {
		return nil
	}

	// Use the output formats of the source even if the URL has others, so that captured values always pass.
	options := pgx.TxOptions{BeginQuery: "begin isolation level read committed; " + setLocally(map[string]string{
		"timezone": commonSettings["timezone"], "datestyle": commonSettings["datestyle"]})}
	return pgx.BeginTxFunc(ctx, w, options, func(tx pgx.Tx) error {
		if err := w.admitWrites(ctx); err != nil {
			return err
		}
		expr, comparedAs := c.roundTrip(column.DataType())
		altered, _ := tx.Query(ctx, fmt.Sprintf(`select n, %s from unnest($1::text[]) with ordinality u(v, n)
			where %[1]s::%[2]s <> v::%[2]s`, expr, comparedAs), values)
		n, stored := 0, ""
		_, err := pgx.ForEachRow(altered, []any{&n, &stored}, func() error { // also returns the error of Query
			refuse(rows[n-1], stored)
			return nil
		})
		return err
	})
}

var errKeyCollision = errors.New("the table treats distinct keys of the job as equal")

// checkCollisions returns errKeyCollision if the output would leave two spellings of a key alive.
func (m merge) checkCollisions(ctx context.Context, tx pgx.Tx) error {
	// Serialize the table's publishers, which could otherwise each insert one of the spellings.
	if _, err := tx.Exec(ctx, "select pg_advisory_xact_lock(hashtextextended($1, 0))", m.table.sql()); err != nil {
		return err
	}
	// Stored rows count as writes that precede the output.
	var spellings string
	err := tx.QueryRow(ctx, fmt.Sprintf(`select string_agg(_sabot_key, ' and ') from (
		select distinct on (%[1]s, _sabot_key) * from (
			select %[1]s, %[2]s as _sabot_key, %[3]s, %[4]s from %[5]s t
			union all
			select %[1]s, %[2]s, false, 0 from %[6]s t where exists (select from %[5]s s where %[7]s)
		) u where %[4]s >= %[8]d order by %[1]s, _sabot_key, %[4]s desc
	) l where not %[3]s group by %[1]s having count(*) > 1 limit 1`, quoteList(m.key), m.spelling("t"),
		connectors.OpColumn, numberColumn, m.staged(), m.table.sql(), m.sameKey(), m.from)).Scan(&spellings)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil
	} else if err != nil {
		return err
	}
	return fmt.Errorf("%w, %.200s: column %s needs the type text with a deterministic collation",
		errKeyCollision, spellings, nameList(m.spelled()))
}
