package rowstore

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/zeebo/xxh3"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/evolve"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// Change describes how the fields of stored rows change in an upgrade.
type Change struct {
	Was, Now *Rows // with the same leading columns
	From     []int // by field of Now: the field of Was, or -1 for null (zero if it is not nullable)
	// Hashed is set if the table is a Set in which rows are looked up. The fields of Now must then
	// be in the operator's order.
	Hashed bool
	// Fingerprinted is set if the table is an objstate.Ordered whose suffixes are the rows' fingerprints.
	// With Timed, the event time then follows the count.
	Fingerprinted bool
	Timed         bool // the first column is an event time that distinguishes rows
	// Order is the new order if the table is a Sorted. It must have the same fields as Now.
	Order *Order
	// Unless Untied is nil, no two rows of a key may agree in these fields of Was and in their time.
	Untied []int
}

// Rewrite plans the conversion of a table. extra lists undescribed columns to copy.
func (c Change) Rewrite(was, now *pb.Table, extra ...arrow.Field) (_ *evolve.Rewrite, err error) {
	r := &evolve.Rewrite{From: was, To: now}
	if r.Writes, err = operator.FieldsOf(now.Columns); err != nil {
		return nil, err
	}
	r.Writes = append(r.Writes, extra...)
	for _, column := range slices.Concat(was.Columns, operator.ColumnsOf(extra)) {
		r.Read(column.Name)
	}
	ties := tieDetector{time: max(0, columnNamed(was.Columns, operator.TimeColumn))}
	r.Convert = func(in evolve.Row, emit func([]byte, []evolve.Cell)) error {
		stored := in.Cells[c.Was.First:len(was.Columns)]
		old := c.Was.decode(stored)
		values, err := c.convert(old)
		if err = cmp.Or(err, ties.check(in, old, c.Untied)); err != nil {
			return err
		}
		out := c.Now.encode(slices.Clone(in.Cells[:c.Was.First]), values)
		if len(c.Was.in.strings) > 0 && len(c.Now.in.strings) > 0 && stored[len(stored)-1].Bytes == "" {
			out[len(out)-1].Bytes = "" // marks a row that a join has filtered
		}
		suffix := c.suffix(in, values)
		if c.Fingerprinted {
			suffix = c.fingerprint(out)
		}
		emit(suffix, append(out, in.Cells[len(was.Columns):]...))
		return nil
	}
	copies := c.Now.First - 1
	if c.Fingerprinted || c.Order != nil {
		copies = 0
	}
	if c.Hashed || c.Fingerprinted || c.Order != nil { // rows may have differed only in dropped fields
		r.Merge = func(into, from []evolve.Cell) { into[copies].Int += from[copies].Int }
	}
	return r, nil
}

func (c Change) convert(old []evolve.Cell) (values []evolve.Cell, err error) {
	values = make([]evolve.Cell, len(c.From))
	for i, from := range c.From {
		f := c.Now.Fields[i]
		if from < 0 {
			values[i].Null = f.Nullable || types.LayoutOf(f.Type) == types.Null
		} else if values[i], err = evolve.Convert(old[from], c.Was.Fields[from].Type, f.Type); err != nil {
			return nil, fmt.Errorf("column %q: %w", f.Name, err)
		} else if values[i].Null && !f.Nullable && c.Was.Fields[from].Nullable && types.LayoutOf(f.Type) != types.Bytes {
			return nil, &evolve.LossError{Reason: fmt.Sprintf("column %q cannot hold its stored nulls", f.Name)}
		}
	}
	return values, nil
}

// sortKey mirrors Order.AppendKey.
func (c Change) sortKey(in evolve.Row, values []evolve.Cell) (key []byte) {
	add := func(columns []sortColumn) {
		for i := range columns {
			v := Value{}
			if field := columns[i].field; !values[field].Null {
				v = ValueOf(c.Now.Fields[field].Type, values[field].Value)
			}
			key = columns[i].appendKey(key, v)
		}
	}
	if c.Order.Expires {
		key = objstate.AppendTime(key, Due(in.Cells[c.Order.Time].Int))
	}
	add(c.Order.by)
	if c.Order.Time >= 0 {
		key = appendInt(key, in.Cells[c.Order.Time].Int^c.Order.timeMask)
	}
	add(c.Order.rest)
	return key
}

// suffix returns the suffix under which the operator looks for a row. For a Set, it mirrors
// Rows.Hashes.
func (c Change) suffix(in evolve.Row, values []evolve.Cell) []byte {
	if c.Order != nil {
		return c.sortKey(in, values)
	}
	if !c.Hashed {
		return in.Suffix
	}
	hash := uint64(0)
	for i, v := range values {
		word := uint64(v.Int)
		switch layout := c.Now.in.fields[i].Layout; {
		case v.Null:
			word = nullHash
		case layout == types.Bytes:
			word = xxh3.HashString(v.Bytes)
		case layout == types.Decimal:
			word = mix(uint64(v.Decimal.HighBits()), v.Decimal.LowBits())
		case layout == types.Float:
			word = floatBits(v.Float)
		}
		hash = mix(hash, word)
	}
	if c.Timed {
		hash = mix(hash, uint64(in.Cells[0].Int))
	}
	prefix := slices.Clip(in.Suffix[:max(0, len(in.Suffix)-9)])
	return binary.LittleEndian.AppendUint64(append(prefix, 0), hash)
}

// fingerprint returns the suffix of a converted row.
func (c Change) fingerprint(row []evolve.Cell) []byte {
	time := int64(0)
	if c.Timed {
		time = row[1].Int
	}
	return c.Now.appendStoredFingerprint(nil, row[c.Now.First:], time)
}

// decode returns the value of each field, given the stored columns of a row.
func (s *Rows) decode(stored []evolve.Cell) []evolve.Cell {
	values, encoded := make([]evolve.Cell, len(s.Fields)), ""
	if len(s.in.strings) > 0 {
		encoded = stored[len(s.in.words)].Bytes
	}
	for i := range values {
		switch f := &s.in.fields[i]; f.Layout {
		case types.Bytes:
			values[i].Bytes, values[i].Null, encoded = nextString(encoded)
		case types.Decimal:
			values[i] = evolve.JoinDecimal(stored[f.index], stored[f.index+1])
		default:
			values[i] = stored[f.index]
		}
	}
	return values
}

// encode is the inverse of decode, and appends to dst.
func (s *Rows) encode(dst, values []evolve.Cell) []evolve.Cell {
	var encoded []byte
	for i, v := range values {
		switch layout := s.in.fields[i].Layout; {
		case layout == types.Bytes && v.Null:
			encoded = append(encoded, 0)
		case layout == types.Bytes:
			encoded = append(binary.AppendUvarint(encoded, uint64(len(v.Bytes))+1), v.Bytes...)
		case layout == types.Decimal:
			upper, lower := evolve.SplitDecimal(v)
			dst = append(dst, upper, lower)
		case layout != types.Null:
			dst = append(dst, v)
		}
	}
	if encoded != nil {
		dst = append(dst, evolve.Bytes(encoded))
	}
	return dst
}

// tieDetector finds rows of one key whose order depends on the tie-breakers of Order.
type tieDetector struct {
	time int // column with the event time
	key  string
	seen map[string]bool
}

func (t *tieDetector) check(row evolve.Row, values []evolve.Cell, fields []int) error {
	if fields == nil {
		return nil
	}
	if t.key != string(row.Key) {
		t.key, t.seen = string(row.Key), map[string]bool{}
	}
	id := fmt.Sprint(row.Cells[t.time].Int)
	for _, i := range fields {
		id += fmt.Sprint(values[i])
	}
	if t.seen[id] {
		return &evolve.LossError{Reason: "stored rows are tied, and a column that decided their order was dropped or moved"}
	}
	t.seen[id] = true
	return nil
}
