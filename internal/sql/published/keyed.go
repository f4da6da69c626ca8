package published

import (
	"context"
	"io"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// Keyed returns a table of a database whose scans set connectors.OpenRequest.Keys, if conditions or joins
// limit the leading columns of t.Key to a few values. The input must have these columns with the same types.
// readFrom returns the Table.Source for a connector.
func Keyed(t algebra.Table, input connectors.Source,
	readFrom func(connectors.Source) func(name string) []plan.Spec) *algebra.Table {
	var key []arrow.Field
	for _, name := range t.Key {
		fields, ok := t.Schema.FieldsByName(name)
		if !ok { // The mirror excludes it.
			break
		}
		key = append(key, fields[0])
	}
	var narrow func(algebra.Demand) *algebra.Table
	narrow = func(d algebra.Demand) *algebra.Table {
		narrowed := t
		narrowed.Source = readFrom(keyedSource{Source: input, key: key, conditions: d.Conditions})
		if keys := leadingKeys(d.Conditions, nil, key); keys != nil {
			// A join then reads this table first, and passes its keys to the other input.
			narrowed.Rows, narrowed.WholeRows = min(t.Rows, float64(keys[0].Len())), t.Rows
		} else {
			narrowed.Narrow = narrow // further conditions may follow
		}
		return &narrowed
	}
	return narrow(algebra.Demand{})
}

// leadingKeys is like keysOf for as many leading fields of the key as possible.
func leadingKeys(conditions []plan.Expr, passed passedKeys, key []arrow.Field) []arrow.Array {
	for n := len(key); n > 0; n-- {
		if keys := keysOf(conditions, passed, key[:n]); keys != nil {
			return keys
		}
	}
	return nil
}

// keyedSource tells the readers of a source which keys the query needs.
type keyedSource struct {
	connectors.Source
	key        []arrow.Field
	conditions []plan.Expr
	passed     passedKeys
}

// Among implements inline.Searchable.
func (s keyedSource) Among(values map[string][]types.Value) connectors.Source {
	s.passed = passedKeys{}
	for _, field := range s.key {
		if some, ok := values[field.Name]; ok {
			s.passed[field.Name] = columnsOf(some, field)
		}
	}
	return s
}

// Open implements connectors.Source.
func (s keyedSource) Open(ctx context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	for _, values := range s.passed {
		if len(values) == 0 {
			return noRows{}, nil
		}
	}
	keys := leadingKeys(s.conditions, s.passed, s.key)
	if keys == nil {
		return s.Source.Open(ctx, req)
	}
	var err error
	if req.Keys, err = distinctKeys(s.key[:len(keys)], keys); err != nil {
		return nil, err
	}
	if req.Keys.NumRows() == 0 {
		return noRows{}, nil
	}
	return s.Source.Open(ctx, req)
}

// distinctKeys removes the repeated keys, and those with a null, which no key of a database contains.
func distinctKeys(fields []arrow.Field, keys []arrow.Array) (arrow.RecordBatch, error) {
	encoder, err := rowkey.NewEncoder(fields)
	if err != nil {
		return nil, err
	}
	var encoded rowkey.Column
	encoder.Encode(keys, keys[0].Len(), &encoded)
	rows, seen := []int32{}, map[string]bool{}
	for i := range keys[0].Len() {
		hasNull := slices.ContainsFunc(keys, func(column arrow.Array) bool { return column.IsNull(i) })
		if key := string(encoded.At(i)); !hasNull && !seen[key] {
			seen[key] = true
			rows = append(rows, int32(i))
		}
	}
	distinct := make([]arrow.Array, len(keys))
	for i, column := range keys {
		distinct[i] = batch.Take(column, rows)
	}
	return array.NewRecordBatch(arrow.NewSchema(fields, nil), distinct, int64(len(rows))), nil
}

// noRows is the reader of a scan that needs no key at all.
type noRows struct{}

func (noRows) Read(context.Context) (connectors.Chunk, error) { return connectors.Chunk{}, io.EOF }
func (noRows) Close() error                                   { return nil }
