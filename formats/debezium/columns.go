package debezium

import (
	"fmt"
	"math"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
)

// image is a row of the table before or after a change.
type image struct {
	values  []Value  // by builder column; missing if the row lacks the column
	unknown []string // the members that the table lacks, if they are counted
	schema  *Schema
	plain   bool // Kafka Connect has not written it, so json values are not wrapped in strings
}

// reset removes all values.
func (m *image) reset(schema *Schema, plain bool) {
	clear(m.values)
	m.unknown, m.schema, m.plain = m.unknown[:0], schema, plain
}

// has reports whether the image has all of the columns.
func (m *image) has(columns []formats.Column) bool {
	for _, c := range columns {
		if m.values[c.At].isMissing() {
			return false
		}
	}
	return true
}

// columnGroup decodes either the key or the other columns of an image.
type columnGroup struct {
	columns         []formats.Column
	plans           []columnPlan // parallel to columns
	json            formats.JSONValues
	text, converted []byte // scratch space for the JSON of a value
}

// columnPlan is the decoding plan for one column.
type columnPlan struct {
	converter
	numeric, string bool    // describe the type
	maxInteger      int64   // of a signed integer type; otherwise 0
	row, schema     *Schema // of the last image, and of the column in it
}

func (g *columnGroup) add(c formats.Column, convert converter) {
	p := columnPlan{converter: convert, numeric: types.IsNumeric(c.Type), string: types.IsString(c.Type)}
	if arrow.IsSignedInteger(c.Type.ID()) {
		p.maxInteger = math.MaxInt64 >> (64 - 8*types.Describe(c.Type).Width)
	}
	g.columns, g.plans = append(g.columns, c), append(g.plans, p)
}

// isVerbatim reports whether a value certainly needs no conversion, like most do.
func (p *columnPlan) isVerbatim(value []byte, schema *Schema) bool {
	if p.numeric {
		return value[0] != '"' && value[0] != '{'
	}
	return p.string && (schema == nil || schema.Type == "string")
}

// scalar converts a scalar of a binary format for a column of type t, and reports whether that is as simple
// as it usually is. All other values, and all errors, are left to their JSON.
func (p *columnPlan) scalar(b *Binary, t arrow.DataType) (types.Value, bool) {
	v := b.Scalar
	switch id := b.Type.ID(); {
	case id == arrow.INT64 && isTemporal(t):
		return p.physicalTime(v.Int, t, p.schema)
	case id == arrow.INT64:
		return v, p.maxInteger > 0 && v.Int <= p.maxInteger && v.Int >= -p.maxInteger
	case id != t.ID():
		return v, false
	case id == arrow.STRING:
		return v, p.schema == nil || p.schema.Type == "string"
	case id == arrow.DECIMAL128:
		return v, types.Scale(b.Type) == types.Scale(t) && decimal.Fits(v.Decimal, types.Precision(t))
	case id == arrow.FLOAT32, id == arrow.FLOAT64:
		return v, !math.IsNaN(v.Float) && !math.IsInf(v.Float, 0)
	}
	return v, isTemporal(t) && isOrdinaryTime(v.Int, t)
}

// append appends all columns of the group, and stops at the first bad value.
func (g *columnGroup) append(to *batch.Builder, m *image) error {
	g.json.StartRow()
	for i := range g.columns {
		if err := g.appendColumn(to, m, i); err != nil {
			return err
		}
	}
	return nil
}

// appendColumn appends the value of column i. An error is as for formats.JSONValues.
func (g *columnGroup) appendColumn(to *batch.Builder, m *image, i int) (err error) {
	c, plan := &g.columns[i], &g.plans[i]
	v := m.values[c.At]
	if v.isMissing() {
		return formats.AppendNull(to, c)
	}
	if plan.maxInteger > 0 {
		if n, ok := shortDecimal(text.UnsafeString(v.JSON)); ok && int64(n) <= plan.maxInteger {
			to.AppendInt(c.At, int64(n))
			return nil
		}
	}
	if plan.row != m.schema {
		plan.row, plan.schema = m.schema, m.schema.child(c.Name)
	}
	if v.Binary != nil && v.Binary.Type != nil {
		if scalar, ok := plan.scalar(v.Binary, c.Type); ok {
			to.Append(c.At, scalar)
			return nil
		}
	}
	value := v.text(&g.text)
	if plan.isVerbatim(value, plan.schema) {
		return g.json.Append(to, i, value)
	}
	if v, ok := plan.physical(value, c.Type, plan.schema); ok {
		to.Append(c.At, v)
		return nil
	}
	plan.embedded = !m.plain
	if g.converted, err = plan.append(g.converted[:0], value, c.Type, plan.schema); err != nil {
		bad := formats.BadValue(c.Name, "column %q: %.60s %v", c.Name, value, err)
		bad.Remedy = fmt.Sprintf("declare the type of column %q, set its encoding, as in encodings.%[1]s = 'ms', "+
			"or enable schemas in Kafka Connect; then read the events again, with --resnapshot and the "+
			"source's name", c.Name)
		return bad
	}
	return g.json.Append(to, i, g.converted)
}

func (g *columnGroup) appendNulls(to *batch.Builder) {
	for i := range g.columns {
		to.AppendNull(g.columns[i].At)
	}
}
