package postgres

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/rowhash"
)

const (
	// checksumPages is the number of pages that one query reads from a table without ranges.
	checksumPages = 4096
	// lookupKeys is the number of keys in one query.
	lookupKeys = 2000
)

// checksumReader implements rowhash.Reader. The server hashes the text of a row constructor, which
// needs no casts, and so runs no code of a type's owner.
type checksumReader struct {
	db      *pgx.Conn // the observer of its reads
	source  Source
	read    tableRead
	sql     rowhash.SQL
	parsers []valueParser
	scratch []byte
}

// OpenChecksums implements rowhash.Source.
func (s Source) OpenChecksums(ctx context.Context, env connectors.Env, described *arrow.Schema, t rowhash.Table) (
	rowhash.Reader, error) {
	r := &checksumReader{source: s.inJob(env)}
	var err error
	if r.db, err = s.database().connect(ctx); err != nil {
		return nil, err
	}
	c, err := r.readCatalog(ctx, env, described)
	if err != nil {
		r.Close()
		return nil, markTransient(err)
	}
	r.use(c, t)
	return r, nil
}

// use prepares the queries for a table with this catalog.
func (r *checksumReader) use(c *catalog, t rowhash.Table) {
	r.read = r.source.reading(c, c.Key)
	r.sql = rowhash.SQL{Table: t, Row: hashOf(t, t.All()), Locator: hashOf(t, t.Locator())}
	if t.HasRanges() {
		r.sql.Leading = identifier(t.Leading().Name)
	}
	for _, f := range t.Columns {
		r.parsers = append(r.parsers, c.column(f.Name).parser(f.Type))
	}
}

// readCatalog returns the table's catalog, if it still has the described columns.
func (r *checksumReader) readCatalog(ctx context.Context, env connectors.Env, described *arrow.Schema) (
	*catalog, error) {
	catalogs, err := readCatalogs(ctx, r.db, []Source{r.source}, nil)
	if err != nil {
		return nil, err
	}
	incarnation, err := incarnationOf(ctx, r.db)
	if err != nil {
		return nil, err
	}
	key, _ := connectors.ChangeKey(described)
	table := connectors.CapturedTable{Source: r.source, Schema: described, Described: described, Key: key}
	planned := newCapture(table, env)
	return catalogs[0], planned.checkListing(catalogs[0], incarnation, r.db.Config().User)
}

// hashOf returns the expression for the rowhash.Hash of some columns.
func hashOf(t rowhash.Table, columns []int) string {
	values := make([]string, len(columns))
	for i, c := range columns {
		values[i] = identifier(t.Columns[c].Name)
		if types.LayoutOf(t.Columns[c].Type) == types.Float { // the server's shortest digits are not always Go's
			values[i] = fmt.Sprintf("case %s::float8 when 'NaN' then 'NaN' "+
				"else encode(float8send(%[1]s::float8), 'hex') end", values[i])
		}
	}
	return fmt.Sprintf("('x' || encode(sha256(convert_to(concat(row(%s)), 'UTF8')), 'hex'))::bit(%d)::int8",
		strings.Join(values, ", "), rowhash.HashBits)
}

// AppendRow implements rowhash.Reader.
func (r *checksumReader) AppendRow(dst []byte, row rowhash.Row, columns []int) []byte {
	dst = append(dst, '(')
	for i, c := range columns {
		if i > 0 {
			dst = append(dst, ',')
		}
		switch cell, t := row[c], r.sql.Table.Columns[c].Type; {
		case cell.Null: // it has no text, unlike the empty string
		case cell.Invalid:
			dst = appendField(dst, []byte(cell.Bytes))
		case types.LayoutOf(t) == types.Float && !math.IsNaN(cell.Float):
			r.scratch = binary.BigEndian.AppendUint64(r.scratch[:0], math.Float64bits(cell.Float))
			dst = hex.AppendEncode(dst, r.scratch)
		default:
			r.scratch = text.AppendPostgres(r.scratch[:0], t, cell.Value, calendar.UTC)
			dst = appendField(dst, r.scratch)
		}
	}
	return append(dst, ')')
}

// appendField appends a value as the server writes it in a record.
func appendField(dst, value []byte) []byte {
	if len(value) > 0 && !bytes.ContainsAny(value, "\"\\(), \t\n\r\v\f") {
		return append(dst, value...)
	}
	dst = append(dst, '"')
	for _, c := range value {
		if c == '"' || c == '\\' {
			dst = append(dst, c)
		}
		dst = append(dst, c)
	}
	return append(dst, '"')
}

// query passes the rows of a query to visit.
func (r *checksumReader) query(ctx context.Context, columns, rest string, visit func([][]byte) error) error {
	return r.run(ctx, func(a admission) boundQuery { return a.query(columns, rest) }, visit)
}

func (r *checksumReader) run(ctx context.Context, build func(admission) boundQuery, visit func([][]byte) error) error {
	err := r.read.query(ctx, r.source.database(), r.db, build, visit)
	if isRedefined(err) {
		return fmt.Errorf("%v: %w", err, connectors.ErrReplan)
	}
	return markTransient(r.source.redact(err))
}

// Bound implements rowhash.Reader.
func (r *checksumReader) Bound(ctx context.Context, after *types.Value, n int64) (last *types.Value, _ error) {
	rest := fmt.Sprintf("%s order by 1 offset %d limit 1", r.sql.Within(rowhash.Range{After: after}), n-1)
	err := r.query(ctx, r.sql.Leading, rest, func(values [][]byte) (err error) {
		last, err = rowhash.ParseBound(r.sql.Table.Leading().Type, string(values[0]))
		return err
	})
	return last, err
}

// eachPart calls use with conditions that together select the rows of s. Without ranges, each has
// some pages of the table. A row that moves between them may be seen twice or not at all, like any
// row that is written.
func (r *checksumReader) eachPart(ctx context.Context, s rowhash.Selection, use func(where string) error) error {
	where := r.sql.Where(s)
	if r.sql.Table.HasRanges() {
		return use(where)
	}
	pages, partitions, err := r.measure(ctx)
	if err != nil {
		return fmt.Errorf("measure the table: %w", err)
	}
	step := max(1, checksumPages/partitions)
	for from := int64(0); ; from += step {
		part := fmt.Sprintf("%s and ctid >= '(%d,0)'", where, from)
		if from+step >= pages {
			return use(part)
		}
		if err := use(fmt.Sprintf("%s and ctid < '(%d,0)'", part, from+step)); err != nil {
			return err
		}
	}
}

// measure returns the pages of the largest partition, and the number of partitions including the table itself.
// It locks all of them, so it must give way like a query of their rows.
func (r *checksumReader) measure(ctx context.Context) (pages, partitions int64, _ error) {
	sql := fmt.Sprintf(`select coalesce(max(pg_relation_size(relid)), 0) / current_setting('block_size')::int8, count(*)
		from (select relid from pg_partition_tree(%d::oid) union select %[1]d::oid::regclass) t`, r.read.catalog.OID)
	err := r.run(ctx, func(admission) boundQuery { return boundQuery{sql: sql} }, func(values [][]byte) error {
		_, err := fmt.Sscan(string(bytes.Join(values, []byte{' '})), &pages, &partitions)
		return err
	})
	return pages, partitions, err
}

// Sums implements rowhash.Reader.
func (r *checksumReader) Sums(ctx context.Context, s rowhash.Selection, bits int,
	visit func(uint64, rowhash.Sum)) error {
	columns, groupBy := r.sql.Sums(bits)
	return r.eachPart(ctx, s, func(where string) error {
		return r.query(ctx, columns, where+groupBy, func(values [][]byte) error {
			prefix, sum, err := rowhash.ParseSum(string(values[0]), string(values[1]), string(values[2]))
			if err == nil {
				visit(prefix, sum)
			}
			return err
		})
	})
}

// Rows implements rowhash.Reader.
func (r *checksumReader) Rows(ctx context.Context, s rowhash.Selection, visit rowhash.Visitor) error {
	return r.eachPart(ctx, s, func(where string) error { return r.rows(ctx, where, visit) })
}

// Lookup implements rowhash.Reader.
func (r *checksumReader) Lookup(ctx context.Context, keys []rowhash.Row, visit rowhash.Visitor) error {
	t := r.sql.Table
	for some := range slices.Chunk(keys, lookupKeys) {
		texts := make([][]string, len(some))
		for k, key := range some {
			for i, c := range t.Key {
				value := text.AppendPostgres(nil, t.Columns[c].Type, key[i].Value, calendar.UTC)
				texts[k] = append(texts[k], string(value))
			}
		}
		// Another writer may have put such a key into the destination.
		texts = slices.DeleteFunc(texts, func(key []string) bool { return !isStorable(strings.Join(key, " ")) })
		if err := r.rows(ctx, r.read.catalog.keyIn(texts), visit); err != nil {
			return err
		}
	}
	return nil
}

func (r *checksumReader) rows(ctx context.Context, where string, visit rowhash.Visitor) error {
	t := r.sql.Table
	names := make([]string, len(t.Columns))
	for i, f := range t.Columns {
		names[i] = f.Name
	}
	rows := rowhash.NewBuffer(t, visit)
	err := r.query(ctx, quoteList(names), where, func(values [][]byte) error {
		appendCells(rows, t, r.parsers, values)
		return rows.EndRow(0)
	})
	if err != nil {
		return err
	}
	return rows.Flush()
}

// appendCells decodes the columns of a table from the first values of a result.
func appendCells(to *rowhash.Buffer, t rowhash.Table, parsers []valueParser, values [][]byte) {
	for i, f := range t.Columns {
		if values[i] == nil {
			to.AppendNull(i)
		} else if !parsers[i].append(to.Builder, i, f.Type, values[i]) {
			to.AppendInvalid(i, string(values[i]))
		}
	}
}

// Close implements rowhash.Reader.
func (r *checksumReader) Close() { release(r.db) }
