package debezium

import (
	"context"
	"fmt"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

// image is a row of the table before or after a change.
type image struct {
	values [][]byte // JSON by builder column; nil if the row lacks the column
	schema *Schema
	plain  bool // Kafka Connect has not written it, so json values are not wrapped in strings
}

// has reports whether the image has all of the columns.
func (m *image) has(columns []formats.Column) bool {
	for _, c := range columns {
		if m.values[c.At] == nil {
			return false
		}
	}
	return true
}

// columnGroup decodes either the key or the other columns of an image.
type columnGroup struct {
	columns []formats.Column
	plans   []columnPlan // parallel to columns
	json    formats.Decoder
	object  []byte
}

// columnPlan is the decoding plan for one column.
type columnPlan struct {
	converter
	name            string // in JSON, with its colon
	numeric, string bool   // describe the type
}

func (g *columnGroup) add(c formats.Column, convert converter) {
	g.columns = append(g.columns, c)
	g.plans = append(g.plans, columnPlan{convert, string(appendName(nil, c.Name)), types.IsNumeric(c.Type),
		types.IsString(c.Type)})
}

// isVerbatim reports whether a value certainly needs no conversion, like most do.
func (p *columnPlan) isVerbatim(value []byte, schema *Schema) bool {
	if p.numeric {
		return value[0] != '"' && value[0] != '{'
	}
	return p.string && schema == nil
}

func (g *columnGroup) append(ctx context.Context, to *batch.Builder, m *image) (err error) {
	g.object = append(g.object[:0], '{')
	for i := range g.columns {
		c, plan := &g.columns[i], &g.plans[i]
		value := m.values[c.At]
		if value == nil {
			continue
		}
		g.object = append(g.object, plan.name...)
		if plan.isVerbatim(value, m.schema) {
			g.object = append(append(g.object, value...), ',')
			continue
		}
		plan.embedded = !m.plain
		if g.object, err = plan.append(g.object, value, c.Type, m.schema.child(c.Name)); err != nil {
			bad := formats.BadValue(c.Name, "column %q: %.60s %v", c.Name, value, err)
			bad.Remedy = fmt.Sprintf("declare the type of column %q, set its encoding, as in encodings.%[1]s = 'ms', "+
				"or enable schemas in Kafka Connect; then read the events again, with --resnapshot and the "+
				"source's name", c.Name)
			return bad
		}
		g.object = append(g.object, ',')
	}
	g.object = jsontext.Close(g.object, '}')
	return g.json.Decode(ctx, to, g.object)
}

func (g *columnGroup) appendNulls(to *batch.Builder) {
	for i := range g.columns {
		to.AppendNull(g.columns[i].At)
	}
}
