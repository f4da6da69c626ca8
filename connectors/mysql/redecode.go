package mysql

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
	"github.com/sabot-stream/sabot/formats"
)

// savedCell is a value of a rejected insert, as its dead letter stores it.
type savedCell struct {
	Column *column.Column `json:"column"`
	Null   bool           `json:"null,omitempty"`
	Number uint64         `json:"number,omitempty"`
	Text   []byte         `json:"text,omitempty"` // in the column's character set
}

// save returns the connectors.BadRecord.Context of a row: its values by column name.
func (t *table) save(row []column.Cell) []byte {
	cells := map[string]savedCell{}
	for c, v := range row[:t.width] {
		if t.writers[c].DiscardedBytes(v) > 0 {
			continue // The row lacks the value, so it cannot be replayed.
		}
		cells[t.Schema.Field(c).Name] = savedCell{t.writers[c].Column, v.Null, v.Number, []byte(v.Text)}
	}
	return []byte(toJSON(cells))
}

// Redecode implements connectors.Redecoder for a source with InsertsOnly.
func (s Source) Redecode(_ context.Context, req connectors.OpenRequest) (connectors.RedecodeFunc, error) {
	return func(to *batch.Builder, _, saved []byte) error {
		var cells map[string]savedCell
		if json.Unmarshal(saved, &cells) != nil {
			return connectors.ErrNoContext
		}
		for i, f := range req.Schema.Fields() {
			v := cells[f.Name]
			if v.Column == nil || !v.Column.ReadableAs(f.Type, false) {
				return fmt.Errorf("it was stored without a column %q of type %s", f.Name, types.Name(f.Type))
			}
			w := v.Column.Writer(f.Type, false)
			w.ReplacesZeroDates = s.ZeroDatesAsNull
			cell := column.Cell{Null: v.Null, Number: v.Number, Text: string(v.Text)}
			if err := w.Append(to, i, cell); err != nil {
				return &formats.Bad{Reason: describeMisfit(w, f.Type, cell, err), Column: f.Name}
			}
		}
		return nil
	}, nil
}
