package debezium

import (
	"context"
	"fmt"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/jsontext"
	"github.com/sabot-stream/sabot/formats"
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
	columns    []formats.Column
	converters []converter // parallel to columns
	json       formats.Decoder
	object     []byte
}

func (g *columnGroup) append(ctx context.Context, to *batch.Builder, m *image) (err error) {
	g.object = append(g.object[:0], '{')
	for i := range g.columns {
		c, convert := &g.columns[i], g.converters[i]
		value := m.values[c.At]
		if value == nil {
			continue
		}
		g.object, convert.embedded = appendName(g.object, c.Name), !m.plain
		if g.object, err = convert.append(g.object, value, c.Type, m.schema.child(c.Name)); err != nil {
			bad := formats.BadValue(c.Name, "column %q: %.60s %v", c.Name, value, err)
			bad.Remedy = fmt.Sprintf("set the type or encoding of column %q (columns and encodings in a job file), "+
				"or enable schemas in Kafka Connect", c.Name)
			return bad
		}
		g.object = append(g.object, ',')
	}
	g.object = jsontext.Close(g.object, '}')
	return g.json.Decode(ctx, to, g.object)
}

func (g *columnGroup) appendNulls(to *batch.Builder) {
	for _, c := range g.columns {
		to.AppendNull(c.At)
	}
}
