package mysql

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	protocol "github.com/go-mysql-org/go-mysql/mysql"
	"github.com/zeebo/xxh3"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
	"github.com/sabot-stream/sabot/connectors/rowhash"
	"github.com/sabot-stream/sabot/internal/base"
)

const (
	// checksumRows is the number of rows that one query reads from a table whose key has no ranges.
	checksumRows = 200_000
	// lookupKeys is the number of keys in one query.
	lookupKeys = 500
	// checksumAttempts is how often a query is tried, over about a minute.
	checksumAttempts = 12
)

// checksumReader implements rowhash.Reader. The server hashes the results of
// column.Writer.Checksum, separated by commas, with a tilde for a null.
type checksumReader struct {
	source    tableSource
	described *arrow.Schema
	table     *server.Table
	lookout   *server.Lookout
	conn      *server.Reader // nil until the next query connects

	from    string
	sql     rowhash.SQL
	writers []*column.Writer
	parts   []string // see eachPart; nil until it is first needed
}

// OpenChecksums implements rowhash.Source.
func (s tableSource) OpenChecksums(ctx context.Context, _ connectors.Env, described *arrow.Schema, t rowhash.Table) (
	rowhash.Reader, error) {
	r := &checksumReader{source: s, described: described}
	settings, table, err := r.describe(ctx)
	if err != nil {
		return nil, err
	}
	r.table, r.from = table, " from "+table.From()+" where "
	r.lookout = s.address.NewLookout(settings.ID)
	for _, f := range t.Columns {
		w := table.Column(f.Name).Writer(f.Type, slices.Contains(table.Key, f.Name))
		w.ReplacesZeroDates = true // without that option, the job has no such row to compare
		r.writers = append(r.writers, w)
	}
	r.sql = rowhash.SQL{Table: t, Row: r.hashOf(t.All()), Locator: r.hashOf(t.Locator())}
	if len(t.Key) > 0 {
		r.sql.Leading = column.Quote(t.Leading().Name)
	}
	return r, nil
}

// describe looks up the table, and checks its columns.
func (r *checksumReader) describe(ctx context.Context) (*server.Settings, *server.Table, error) {
	conn, err := r.source.address.Connect(ctx)
	if err != nil {
		return nil, nil, err
	}
	defer conn.Close()
	settings, table, err := lookUp(conn, r.source.name)
	if err != nil {
		return nil, nil, err
	}
	return settings, table, r.source.checkDescribed(table, r.described)
}

// read runs a query, and runs it again if it has given way or lost its connection. It passes no row to
// q.Row twice: identify returns what tells a row from the others, apart from its duplicates.
func (r *checksumReader) read(ctx context.Context, q server.Query, identify func([]protocol.FieldValue) uint64) error {
	passed, pass := map[uint64]int{}, q.Row
	q.Table = r.table
	var passErr error // a retry would skip the row that has failed
	for attempt, delay := 1, minRetryDelay; ; attempt, delay = attempt+1, min(2*delay, maxRetryDelay) {
		seen := map[uint64]int{}
		q.Row = func(values []protocol.FieldValue) error {
			id := identify(values)
			if seen[id]++; seen[id] <= passed[id] {
				return nil
			}
			passed[id]++
			passErr = pass(values)
			return passErr
		}
		isLost, err := r.attempt(ctx, q)
		if !isLost || passErr != nil || attempt == checksumAttempts {
			return cmp.Or(passErr, err)
		}
		if err := wall.Sleep(ctx, delay); err != nil {
			return err
		}
		// The other session may have altered the table. If it still holds its lock, MariaDB waits for it.
		if _, _, err := r.describe(ctx); err != nil && base.KindOf(err) != base.Retry {
			return err
		}
	}
}

// attempt runs a query once. It reports whether the query has failed with its connection.
func (r *checksumReader) attempt(ctx context.Context, q server.Query) (isLost bool, err error) {
	if r.conn == nil {
		if r.conn, err = r.lookout.Connect(ctx); err != nil {
			return false, err
		}
	}
	err = r.conn.Read(ctx, q)
	if r.conn.End(ctx) == nil {
		return false, err
	}
	r.conn.Close()
	r.conn = nil
	return base.KindOf(err) == base.Retry, err
}

// identifyBy returns a function that hashes some values of a row.
func identifyBy(columns ...int) func([]protocol.FieldValue) uint64 {
	return func(values []protocol.FieldValue) (hash uint64) {
		for _, c := range columns {
			hash = xxh3.HashStringSeed(values[c].String(), hash)
		}
		return hash
	}
}

// checkDescribed returns connectors.ErrReplan unless a table has the columns that the job has
// recorded.
func (s tableSource) checkDescribed(t *server.Table, described *arrow.Schema) error {
	if why := s.problem(t); why != "" {
		return fmt.Errorf("table %s cannot be read, because %s: %w", t.Name, why, connectors.ErrReplan)
	}
	now, _, err := s.schema(t)
	if err != nil {
		return err
	}
	isSame := now.NumFields() == described.NumFields()
	for _, f := range described.Fields() {
		found, ok := now.FieldsByName(f.Name)
		isSame = isSame && ok && arrow.TypeEqual(found[0].Type, f.Type)
	}
	// After a rename, a name may stand for an excluded column.
	if listed := slices.DeleteFunc(slices.Clone(s.listed), isRowID); len(listed) > 0 {
		isSame = isSame && slices.EqualFunc(t.Columns, listed,
			func(c *column.Column, name string) bool { return c.Name == name })
	}
	if !isSame {
		return fmt.Errorf("table %s has other columns: %w", t.Name, connectors.ErrReplan)
	}
	return nil
}

func isRowID(name string) bool { return name == connectors.RowID }

// hashOf returns the expression for the rowhash.Hash of some columns.
func (r *checksumReader) hashOf(columns []int) string {
	values := []string{"''"}
	for _, c := range columns {
		// The cast keeps ifnull from choosing a width or a collation.
		values = append(values, "ifnull(cast(concat("+r.writers[c].Checksum()+") as binary), '~')")
	}
	return fmt.Sprintf("cast(conv(left(sha2(concat_ws(',', %s), 256), %d), 16, 10) as unsigned)",
		strings.Join(values, ", "), rowhash.HashBits/4)
}

// AppendRow implements rowhash.Reader.
func (r *checksumReader) AppendRow(dst []byte, row rowhash.Row, columns []int) []byte {
	for _, c := range columns {
		dst = append(dst, ',')
		switch cell := row[c]; {
		case cell.Null:
			dst = append(dst, '~')
		case cell.Invalid:
			dst = fmt.Appendf(dst, "!%x", cell.Bytes)
		default:
			dst = r.writers[c].AppendChecksum(dst, cell.Value)
		}
	}
	return dst
}

// nthKey returns the first column of the key in the nth row that meets a condition. It reports
// false if there are fewer rows.
func (r *checksumReader) nthKey(ctx context.Context, where string, n int64) (key column.Cell, found bool, err error) {
	w := r.writers[r.sql.Table.Key[0]]
	query := fmt.Sprintf("select %s%s%s order by %s limit 1 offset %d", w.Select(), r.from, where, r.sql.Leading, n-1)
	err = r.read(ctx, server.Query{SQL: query, Row: func(values []protocol.FieldValue) error {
		key, found = w.Copied(&values[0]), true
		key.Text = strings.Clone(key.Text)
		return nil
	}}, identifyBy())
	return key, found, err
}

// Bound implements rowhash.Reader.
func (r *checksumReader) Bound(ctx context.Context, after *types.Value, n int64) (*types.Value, error) {
	key, found, err := r.nthKey(ctx, r.sql.Within(rowhash.Range{After: after}), n)
	if !found || err != nil {
		return nil, err
	}
	return rowhash.ParseBound(r.sql.Table.Leading().Type, r.writers[r.sql.Table.Key[0]].Format(key))
}

// eachPart calls use with conditions that together select the rows of s. Without ranges, the server
// divides the table by the first column of its key. A table without a key has no index by which to
// do so.
func (r *checksumReader) eachPart(ctx context.Context, s rowhash.Selection, use func(where string) error) error {
	if t := r.sql.Table; t.HasRanges() || len(t.Key) == 0 {
		return use(r.sql.Where(s))
	}
	if r.parts == nil {
		var err error
		if r.parts, err = r.divide(ctx); err != nil {
			return err
		}
	}
	for _, part := range r.parts {
		if err := use(part + " and " + r.sql.Where(s)); err != nil {
			return err
		}
	}
	return nil
}

// divide returns conditions for consecutive parts of the table, each of about checksumRows.
func (r *checksumReader) divide(ctx context.Context) (parts []string, _ error) {
	for rest := "true"; ; {
		key, found, err := r.nthKey(ctx, rest, checksumRows)
		if err != nil {
			return nil, err
		} else if !found {
			return append(parts, rest), nil
		}
		bound := r.writers[r.sql.Table.Key[0]].Literal(key)
		parts = append(parts, rest+" and "+r.sql.Leading+" <= "+bound)
		rest = r.sql.Leading + " > " + bound
	}
}

// Sums implements rowhash.Reader.
func (r *checksumReader) Sums(ctx context.Context, s rowhash.Selection, bits int,
	visit func(uint64, rowhash.Sum)) error {
	columns, groupBy := r.sql.Sums(bits)
	text := func(v *protocol.FieldValue) string { return strings.Trim(v.String(), "'") }
	return r.eachPart(ctx, s, func(where string) error {
		query := "select " + columns + r.from + where + groupBy
		return r.read(ctx, server.Query{SQL: query, Row: func(values []protocol.FieldValue) error {
			prefix, sum, err := rowhash.ParseSum(text(&values[0]), text(&values[1]), text(&values[2]))
			if err == nil {
				visit(prefix, sum)
			}
			return err
		}}, identifyBy(0))
	})
}

// Rows implements rowhash.Reader.
func (r *checksumReader) Rows(ctx context.Context, s rowhash.Selection, visit rowhash.Visitor) error {
	return r.eachPart(ctx, s, func(where string) error { return r.rows(ctx, where, visit) })
}

// Lookup implements rowhash.Reader.
func (r *checksumReader) Lookup(ctx context.Context, keys []rowhash.Row, visit rowhash.Visitor) error {
	for some := range slices.Chunk(keys, lookupKeys) {
		conditions := []string{"false"}
		for _, key := range some {
			conditions = append(conditions, r.hasKey(key))
		}
		if err := r.rows(ctx, strings.Join(conditions, " or "), visit); err != nil {
			return err
		}
	}
	return nil
}

// hasKey returns the condition that a row has a key.
func (r *checksumReader) hasKey(key rowhash.Row) string {
	t := r.sql.Table
	terms := make([]string, len(t.Key))
	for i, c := range t.Key {
		w := r.writers[c]
		cell, ok := w.Parse(types.Format(t.Columns[c].Type, key[i].Value))
		if !ok { // another writer has put it into the destination
			return "false"
		}
		terms[i] = column.Quote(w.Name) + " = " + w.Literal(cell)
	}
	return "(" + strings.Join(terms, " and ") + ")"
}

func (r *checksumReader) rows(ctx context.Context, where string, visit rowhash.Visitor) error {
	expressions := make([]string, len(r.writers))
	for i, w := range r.writers {
		expressions[i] = w.Select()
	}
	checkFields := func(fields []*protocol.Field) error {
		for i, w := range r.writers {
			if !w.Returns(fields[i]) {
				return fmt.Errorf("the type of column %s has changed: %w", w.Name, connectors.ErrReplan)
			}
		}
		return nil
	}
	identity := r.sql.Table.Key
	if len(identity) == 0 {
		identity = r.sql.Table.All()
	}
	rows := rowhash.NewBuffer(r.sql.Table, visit)
	query := "select " + strings.Join(expressions, ", ") + r.from + where
	err := r.read(ctx, server.Query{SQL: query, Fields: checkFields, Row: func(values []protocol.FieldValue) error {
		for i, w := range r.writers {
			cell := w.Copied(&values[i])
			if err := w.Append(rows.Builder, i, cell); err != nil {
				rows.AppendInvalid(i, strings.Clone(w.Format(cell)))
			}
		}
		return rows.EndRow(0)
	}}, identifyBy(identity...))
	if err != nil {
		return err
	}
	return rows.Flush()
}

// Close implements rowhash.Reader.
func (r *checksumReader) Close() {
	if r.conn != nil {
		r.conn.Close()
	}
	r.lookout.Close()
}
