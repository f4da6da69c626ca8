package postgres

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/ledger"
)

// Dropping, detaching, truncating or attaching a partition changes rows without the log, but only within the
// partition's bounds. The reader repairs these rows instead of copying the table again. It takes the keys to
// delete from the table's ledger, because the server no longer has them.
//
// If the log has changes of such a partition, it may have had other bounds at that time. The repair then covers
// all rows outside the partitions that have stayed as they were.

// orderedTypes are those whose values the reader can compare as the server does.
var orderedTypes = []uint32{pgtype.Int2OID, pgtype.Int4OID, pgtype.Int8OID, pgtype.DateOID, pgtype.TimestampOID,
	pgtype.TimestamptzOID, pgtype.UUIDOID}

// trackedColumn returns definition.PartitionedBy for a table whose copy begins.
func (t *capture) trackedColumn(c *catalog) string {
	if !t.source.mirrors() || !slices.Contains(c.Key, c.PartitionColumn) || !containsAll(t.columns, c.Key) {
		return ""
	}
	column := c.column(c.PartitionColumn)
	// Text can be compared only for equality.
	isComparable := slices.Contains(orderedTypes, column.Type) ||
		(c.IsListed && isText(column.Type) && !column.Nondeterministic)
	if !isComparable || !arrow.TypeEqual(t.types[slices.Index(t.columns, column.Name)], column.defaultType()) {
		return ""
	}
	return column.Name
}

// bound is a parsed partition.Bound. Its values are in the server's text form.
type bound struct {
	list     []string
	from, to *string // of a range, which excludes to; nil: it has no such end
}

var (
	rangeBound = regexp.MustCompile(`(?s)^FOR VALUES FROM \((` + boundValue + `)\) TO \((` + boundValue + `)\)$`)
	listBound  = regexp.MustCompile(`(?s)^FOR VALUES IN \((?:(?:` + boundValue + `)(?:, )?)+\)$`)
	listValue  = regexp.MustCompile(`(?s)` + boundValue)
)

const boundValue = `'(?:[^']|'')*'|[\w-]+`

// parseBound reports false for a default partition, or one by hash.
func parseBound(text string) (b bound, ok bool) {
	value := func(token string) *string {
		if quoted, ok := strings.CutPrefix(token, "'"); ok {
			return new(strings.ReplaceAll(quoted[:len(quoted)-1], "''", "'"))
		} else if token == "MINVALUE" || token == "MAXVALUE" || token == "NULL" {
			return nil
		}
		return &token
	}
	if m := rangeBound.FindStringSubmatch(text); m != nil {
		return bound{from: value(m[1]), to: value(m[2])}, true
	}
	if !listBound.MatchString(text) {
		return bound{}, false
	}
	b.list = []string{}
	for _, token := range listValue.FindAllString(strings.TrimPrefix(text, "FOR VALUES IN "), -1) {
		if v := value(token); v != nil { // a key is never null
			b.list = append(b.list, *v)
		}
	}
	return b, true
}

// condition returns the bound in SQL.
func (b bound) condition(column string) string {
	column = identifier(column)
	if b.list != nil {
		conditions := []string{"false"}
		for _, v := range b.list {
			conditions = append(conditions, column+" = "+literal(v))
		}
		return strings.Join(conditions, " or ")
	}
	conditions := []string{"true"}
	if b.from != nil {
		conditions = append(conditions, column+" >= "+literal(*b.from))
	}
	if b.to != nil {
		conditions = append(conditions, column+" < "+literal(*b.to))
	}
	return strings.Join(conditions, " and ")
}

// matcher returns a function that reports whether a value of column c lies within a bound. It returns nil if the
// bound has a value that the column's type in the job cannot hold.
func (t *capture) matcher(c int, b bound) func(ledger.Value) bool {
	isValid := true
	parse := func(text string) (v ledger.Value) {
		build := batch.NewBuilder(arrow.NewSchema(t.Schema.Fields()[c:c+1], nil))
		if !t.parsers[c].append(build, 0, t.types[c], []byte(text)) {
			isValid = false
			return v
		}
		column := build.Build()[0]
		defer column.Release()
		v = toLedger(new(vector.Of(column)), 0)
		v.Text = strings.Clone(v.Text)
		return v
	}
	compare := func(a, b ledger.Value) int {
		return cmp.Or(cmp.Compare(int64(a.Number), int64(b.Number)), strings.Compare(a.Text, b.Text))
	}
	var list []ledger.Value
	for _, text := range b.list {
		list = append(list, parse(text))
	}
	var from, to ledger.Value
	if b.from != nil {
		from = parse(*b.from)
	}
	if b.to != nil {
		to = parse(*b.to)
	}
	if !isValid {
		return nil
	}
	return func(v ledger.Value) bool {
		if b.list != nil {
			return slices.Contains(list, v)
		}
		return (b.from == nil || compare(v, from) >= 0) && (b.to == nil || compare(v, to) < 0)
	}
}

// repairPartitions schedules a repair of the rows of some partitions. It reports false if only a new copy
// can correct them.
func (t *capture) repairPartitions(changed []partition) bool {
	isRepairing := t.at.Repair != nil
	if t.at.Table.PartitionedBy == "" || t.State == nil || t.at.Resync || (t.at.Copying && !isRepairing) {
		return false
	}
	var r repair
	if isRepairing {
		r = *t.at.Repair
	}
	if !r.hasBounds() {
		for _, p := range t.at.Table.Partitions {
			if _, ok := parseBound(p.Bound); ok && !slices.Contains(r.Intact, p.Bound) {
				r.Intact = append(r.Intact, p.Bound)
			}
		}
	}
	r.Intact = slices.DeleteFunc(slices.Clone(r.Intact), func(bound string) bool {
		return slices.ContainsFunc(changed, func(p partition) bool { return p.Bound == bound })
	})
	for _, p := range changed {
		_, ok := parseBound(p.Bound)
		r.IsWide = r.IsWide || !ok
		if ok && !slices.Contains(r.Bounds, p.Bound) {
			r.Bounds = append(slices.Clip(r.Bounds), p.Bound)
		}
		r.Partitions = append(slices.Clip(r.Partitions), p.OID)
	}
	t.at.beginRepair(&r)
	return true
}

// widenRepair makes the table's repair cover all rows outside the intact partitions, and starts it over.
func (f *feed) widenRepair(ctx context.Context, t *capture) error {
	wide := *t.at.Repair
	wide.IsWide = true
	t.at.beginRepair(&wide)
	return cmp.Or(f.flush(ctx), errCopyDue)
}

// deleteByBounds delivers a delete for each row that the job has, and that the bounds of a repair cover.
func (f *feed) deleteByBounds(ctx context.Context, t *capture) error {
	if t.ledger == nil {
		return errBadRepair
	}
	c := slices.Index(t.columns, t.at.Table.PartitionedBy)
	var matchers []func(ledger.Value) bool
	for _, text := range t.at.Repair.bounds() {
		b, _ := parseBound(text) // repairPartitions has checked it
		matches := t.matcher(c, b)
		if matches == nil {
			return errBadRepair
		}
		matchers = append(matchers, matches)
	}
	// The ledger loses these rows when their chunks pass it.
	err := t.ledger.Scan(ctx, func(row ledger.Row) error {
		isWithin := slices.ContainsFunc(matchers, func(matches func(ledger.Value) bool) bool { return matches(row[c]) })
		if isWithin == t.at.Repair.IsWide {
			return nil
		}
		for column, v := range row {
			if v.Null {
				t.build.AppendNull(column)
			} else {
				t.build.Append(column, fromLedger(t.types[column], v))
			}
			f.bytes += len(v.Text)
		}
		f.addChange(t, connectors.OpDelete, connectors.Gaps{})
		f.rows++
		if !f.full() {
			return nil
		}
		return f.flush(ctx)
	})
	if err != nil || f.rows == 0 {
		return err
	}
	return f.flush(ctx)
}
