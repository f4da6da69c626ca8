package postgres

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/ledger"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/worker/readerstate"
)

// capture is the decoding state for one table of a feed. The embedded Position is the last
// delivered position.
type capture struct {
	connectors.CapturedTable
	source  Source
	anyKey  bool             // the job does not depend on the table's key
	columns []string         // of the table that the job reads
	types   []arrow.DataType // by column

	rowLimit connectors.RowLimit

	identity  connectors.Identity // of Described, for the table of a mirror
	due       bool                // this session copies the table
	postponed postponement
	skipsGap  bool // for Chunk.FollowsGap of the next chunk

	isClearing   bool  // see beginClearing
	copiedBefore int64 // position.Copied at the beginning of the last turn

	numbered *arrow.Schema  // the job's schema, if that has connectors.RowID; Schema then lacks it
	ledger   *ledger.Ledger // may be nil
	spool    *spool         // nil unless the log advances while the table is copied without a key
	lacksRow bool           // the log has deleted a row that the ledger lacks

	encoder   positionEncoder
	delivered position // Position, decoded
	at        position // after the rows decoded so far
	step      int64    // changes of the table in the current transaction, including skipped changes
	catalog   *catalog
	order     keyOrder

	layout    []string      // the columns of incoming tuples
	columnAt  []int         // by column: its index in a tuple, or -1; those in generator follow the layout
	keyAt     []int         // by key column
	parsers   []valueParser // by column
	enumAt    []int         // the indices in a tuple of the enums in use
	generator generator
	mismatch  string // why the log's tuples cannot be decoded; empty if they can

	build   *batch.Builder
	changes connectors.Changes // of the rows in build
	bad     []connectors.BadRecord
	block   block // rows of the copy, which take the place of those in build
}

// decoder measures the rows that it appends to captures.
type decoder struct {
	lsn         lsn // as in position
	rows, bytes int // decoded and not yet delivered
	maxRows     int
	maxBytes    int
	commitTime  int64 // of the transaction that is being decoded, in microseconds; 0: none
	pace        connectors.Pace
}

func (d *decoder) full() bool { return d.rows >= d.pace.Limit(d.maxRows) || d.bytes >= d.maxBytes }

func newCapture(table connectors.CapturedTable, env connectors.Env) *capture {
	source := table.Source.(interface{ options() Source }).options().inJob(env)
	var numbered *arrow.Schema
	if stored, ok := withoutRowID(table); ok && source.takesUpserts() {
		numbered, table = table.Schema, stored
		if table.State == nil {
			table.State = readerstate.New(table.Name, readerstate.Options{})
		}
	}
	t := &capture{
		CapturedTable: table,
		numbered:      numbered,
		source:        source,
		anyKey:        source.InsertsOnly,
		rowLimit:      env.RowLimit,
		build:         batch.NewBuilder(table.Schema),
	}
	if source.mirror != nil {
		t.identity = connectors.IdentityOf(table.Described)
	}
	for _, f := range table.Schema.Fields() {
		t.columns, t.types = append(t.columns, f.Name), append(t.types, f.Type)
	}
	return t
}

// fork returns a capture that decodes the rows of a copy independently of t.
func (t *capture) fork() *capture {
	f := &capture{CapturedTable: t.CapturedTable, source: t.source, columns: t.columns, types: t.types,
		rowLimit: t.rowLimit, build: batch.NewBuilder(t.Schema)}
	f.at.Upserts = t.at.Upserts
	f.define(t.at.Table, t.catalog)
	// The server computes the generated columns, so their inputs, which may be excluded, are not
	// needed.
	layout := slices.Clone(t.columns)
	for _, name := range t.at.Table.Key {
		if !slices.Contains(layout, name) {
			layout = append(layout, name)
		}
	}
	f.setLayout(layout)
	return f
}

// define adopts a definition of the table.
func (t *capture) define(d *definition, c *catalog) {
	c.keepExpressions(t.catalog)
	if t.at.Copying && t.at.After == nil { // a copy keeps the order with which it has begun
		t.at.Upserts = t.KeepsInvalid && !t.NeedsTimes // a history would record a repeated row
	}
	t.at.Table, t.catalog = d, c
	t.order, t.parsers = orderOf(d, t.at.Upserts || t.source.takesUpserts()), nil
	for i, name := range t.columns {
		t.parsers = append(t.parsers, d.column(name).parser(t.types[i]))
	}
}

// setLayout sets the columns of the tuples that follow. No rows may be waiting for the generator.
func (t *capture) setLayout(layout []string) {
	t.layout, t.keyAt, t.enumAt = layout, indicesOf(t.at.Table.Key, layout), nil
	t.generator = newGenerator(t.at.Table, t.catalog, t.columns, layout)
	t.columnAt = indicesOf(t.columns, slices.Concat(layout, t.generator.fetched, t.generator.columns))
	for at, name := range layout {
		if column := t.at.Table.column(name); column != nil && column.isEnum() {
			t.enumAt = append(t.enumAt, at)
		}
	}
}

// indicesOf returns the index of each name in all, or -1.
func indicesOf(names, all []string) (at []int) {
	for _, name := range names {
		at = append(at, slices.Index(all, name))
	}
	return at
}

// keyOf returns the key of a row, or nil if the table has none.
func (t *capture) keyOf(row *tuple) (key []string) {
	for _, k := range t.keyAt {
		key = append(key, string(row.values[k]))
	}
	return key
}

// copied reports whether the snapshot may have passed a row's key.
func (t *capture) copied(row *tuple) bool {
	return t.at.hasAllRows() || !t.order.comparable() || t.order.compare(t.keyOf(row), t.at.After) <= 0
}

// appendRow decodes and appends a row. A value may not fit its Arrow type, such as NaN in a decimal,
// or may have been too large to receive. Unless the job keeps such rows, the row then becomes a dead
// letter. It must be absent from the results, so an update turns into a delete.
func (d *decoder) appendRow(t *capture, op string, row *tuple) {
	rows := t.changes.Len()
	var gaps connectors.Gaps
	for c, at := range t.columnAt {
		if at < 0 { // the change is older than the column
			t.build.AppendNull(c)
			continue
		}
		value := row.values[at]
		d.bytes += len(value)
		switch {
		case row.kinds[at] == textValue && !isPlaceholder(value) && t.parsers[c].append(t.build, c, t.types[c], value):
		case row.kinds[at] == unchangedValue && op == connectors.OpUpdate:
			t.build.AppendNull(c)
			gaps.Omitted = append(gaps.Omitted, c)
		case row.kinds[at] == nullValue, row.kinds[at] == unchangedValue,
			op == connectors.OpDelete && len(t.keyAt) > 0 && !slices.Contains(t.keyAt, at):
			t.build.TruncateColumn(c, rows) // the parser may have left elements
			t.build.AppendNull(c)
		case t.KeepsInvalid && !slices.Contains(t.keyAt, at): // a null in the key could merge two rows
			t.build.TruncateColumn(c, rows)
			t.build.AppendNull(c)
			reason, remedy := t.explain(c, row)
			gaps.Invalid = append(gaps.Invalid,
				connectors.Invalid{Columns: t.columns[c : c+1], Reason: reason + ": " + remedy})
		default:
			t.build.Truncate(rows)
			if op != connectors.OpDelete {
				reason, remedy := t.explain(c, row)
				d.reject(t, row, t.columns[c], reason, remedy)
			}
			if op == connectors.OpUpdate {
				d.appendRow(t, connectors.OpDelete, row)
			}
			return
		}
	}
	d.addChange(t, op, gaps)
	d.rows++
}

// addChange describes the row that has just been appended to a table.
func (d *decoder) addChange(t *capture, op string, gaps connectors.Gaps) {
	t.changes.Add(op, gaps)
	if t.NeedsTimes && d.commitTime != 0 {
		t.changes.SetCommitTime(d.commitTime)
	}
}

// correctRow is the remedy for any bad row.
const correctRow = "correct the row in the table"

// explain describes a value that does not fit the type of column c.
func (t *capture) explain(c int, row *tuple) (reason, remedy string) {
	value := row.values[t.columnAt[c]]
	if row.kinds[t.columnAt[c]] == failedValue {
		return fmt.Sprintf("column %q cannot be generated: %.200s", t.columns[c], value), correctRow
	}
	if isPlaceholder(value) {
		return t.explainPlaceholder(t.columns[c], value), connectors.LargeValueRemedy(t.source.mirrors())
	}
	reason = fmt.Sprintf("column %q: %.60q is not a value of type %s", t.columns[c], value, types.Name(t.types[c]))
	if t.source.mirror != nil {
		return reason, t.mirrorRemedy(c)
	}
	if t.types[c].ID() == arrow.DECIMAL128 { // the value is NaN
		return reason, fmt.Sprintf("%s, or declare the column as numeric, as in (*, %s numeric)",
			correctRow, t.columns[c])
	}
	if !nestedOrJSON(t.types[c]) {
		return reason, correctRow
	}
	return reason, fmt.Sprintf("%s, or read the column verbatim by declaring it as text, as in "+
		"(*, %s text)", correctRow, t.columns[c])
}

// mirrorRemedy returns the remedy for a value that does not fit column c of a mirror, which cannot
// declare types.
func (t *capture) mirrorRemedy(c int) string {
	remedy, name := correctRow, t.columns[c]
	if t.source.takesUpserts() && !slices.Contains(t.at.Table.Key, name) {
		remedy += ", or add the column to the mirror's exclude option"
	}
	var wider string
	switch column := t.at.Table.column(name); {
	case column.Type != column.Base:
		// A new type would drop the checks of the domain.
	case t.types[c].ID() == arrow.DECIMAL128:
		wider = "numeric"
	case t.types[c].ID() == arrow.LIST: // with two dimensions, the column is opaque
		wider = t.catalog.table.column(name).sqlType + "[]"
	}
	if wider == "" {
		return remedy
	}
	return fmt.Sprintf("%s, or run: alter table %s alter %s type %s (if views use the column, drop them first and "+
		"create them again, all in one transaction)", remedy, t.catalog.table.display(), quoteIfNeeded(name), wider)
}

// reject records a row as a bad record.
func (d *decoder) reject(t *capture, row *tuple, column, reason, remedy string) {
	values := row.values
	if t.source.mirror != nil { // the row may have excluded columns
		values = nil
		for _, at := range t.columnAt {
			if at >= 0 {
				values = append(values, row.values[at])
			}
		}
	}
	raw := bytes.Join(values, []byte{'\t'})
	t.bad = append(t.bad, connectors.BadRecord{
		Raw:      raw[:min(len(raw), 64<<10)],
		Position: "LSN " + d.lsn.String(),
		Reason:   reason,
		Column:   column,
		Remedy:   remedy,
		Context:  t.save(row),
		Row:      t.changes.Len() + 1,
	})
	d.rows, d.bytes = d.rows+1, d.bytes+len(raw)
}

// savedValue is a value of a rejected insert, as its dead letter stores it.
type savedValue struct {
	Column *sourceColumn `json:"column"`
	Text   *string       `json:"text"` // nil: null
}

// save returns the connectors.BadRecord.Context of a row: its values by column name.
func (t *capture) save(row *tuple) []byte {
	if !t.source.InsertsOnly {
		return nil
	}
	values := map[string]savedValue{}
	for c, at := range t.columnAt {
		v := savedValue{Column: t.at.Table.column(t.columns[c])}
		if at < 0 || at >= len(row.kinds) || row.kinds[at] == failedValue || isPlaceholder(row.values[at]) {
			continue // the row lacks the value, so it cannot be replayed
		}
		if row.kinds[at] == textValue {
			v.Text = new(string(row.values[at]))
		}
		values[t.columns[c]] = v
	}
	encoded, _ := json.Marshal(values) // it has only strings and finite numbers
	return encoded
}

// Redecode implements connectors.Redecoder for a source with InsertsOnly.
func (Source) Redecode(_ context.Context, req connectors.OpenRequest) (
	connectors.RedecodeFunc, error) {
	return func(to *batch.Builder, _, saved []byte) error {
		var values map[string]savedValue
		if json.Unmarshal(saved, &values) != nil {
			return connectors.ErrNoContext
		}
		for i, f := range req.Schema.Fields() {
			v := values[f.Name]
			if v.Column == nil || !v.Column.readableAs(f.Type) {
				return fmt.Errorf("it was stored without a column %q of type %s", f.Name, types.Name(f.Type))
			}
			parser := v.Column.parser(f.Type)
			if v.Text == nil {
				to.AppendNull(i)
			} else if !parser.append(to, i, f.Type, []byte(*v.Text)) {
				return formats.BadValue(f.Name, "column %q: %.60q is not a value of type %s", f.Name, *v.Text,
					types.Name(f.Type))
			}
		}
		return nil
	}, nil
}

// discard drops the decoded rows.
func (t *capture) discard() {
	t.build.Truncate(0)
	t.block.release()
	t.changes, t.bad, t.generator.waiting, t.block = connectors.Changes{}, nil, nil, block{}
}

// done returns connectors.Chunk.Done.
func (t *capture) done() float64 {
	switch {
	case !t.at.Copying:
		return 1
	case t.catalog == nil || t.catalog.Rows == 0:
		return 0
	}
	return min(0.99, float64(t.at.Copied)/float64(t.catalog.Rows))
}

// chunk removes the decoded rows and returns them with the position, of which shared is the encoded
// part.
func (t *capture) chunk(ctx context.Context, shared string) (connectors.Chunk, error) {
	c := t.block.Chunk
	if t.block.rows == 0 {
		c = t.takeRows()
	}
	t.block = block{}
	c.FollowsGap, t.skipsGap = t.skipsGap, false
	err := t.track(ctx, &c)
	c.After, c.Unordered, c.Done = t.encoder.encode(&t.at, shared), t.at.Copying, t.done()
	return c, err
}

// takeRows removes the decoded rows and returns them.
func (t *capture) takeRows() connectors.Chunk {
	c := connectors.Chunk{Bad: t.bad}
	t.bad = nil
	if rows := t.changes.Len(); rows > 0 {
		if !t.source.InsertsOnly {
			c.Changes = t.changes
		}
		t.changes = connectors.Changes{}
		columns := t.build.Build()
		c.Rows = array.NewRecordBatch(t.Schema, columns, int64(rows))
		for _, column := range columns {
			column.Release()
		}
	}
	return c
}
