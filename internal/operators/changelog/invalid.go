package changelog

import (
	"encoding/json"
	"reflect"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// invalidColumn holds a key's invalidRows as JSON, or null if it has none.
var invalidColumn = arrow.Field{Name: ":invalid", Type: types.Binary, Nullable: true}

// invalidRows lists the copies of a key's row that have invalid values. A table with a key has at
// most one. Without a key, rows are equal even if their nulls stand for different invalid values.
type invalidRows []invalidRow

type invalidRow struct {
	Values []connectors.Invalid `json:"values"`
	Copies int64                `json:"copies"`
}

func invalidAt(c *objstate.Column, slot uint32) invalidRows {
	if c.IsNull(int(slot)) {
		return nil
	}
	var rows invalidRows                                   // declared here, because it escapes to the heap
	_ = json.Unmarshal([]byte(c.String(int(slot))), &rows) // store has written it, and segments have checksums
	return rows
}

// HasInvalidValue reports whether a stored row of the normalize operator n lacks its real value in one of
// some columns.
func HasInvalidValue(n *plan.Node, rows *segment.Rows, i int, columns []string) bool {
	all := invalidAt(&rows.Cols[len(normalizedColumns(n))-2], uint32(i))
	for k := range all {
		if (&batch.Batch{Invalid: all[k:].first()}).Unusable(columns) != nil {
			return true
		}
	}
	return false
}

// CopiesOf returns how often the table has a stored row of the normalize operator n.
func CopiesOf(n *plan.Node, rows *segment.Rows, i int) int64 {
	return rows.Cols[len(normalizedColumns(n))-1].Ints[i]
}

// store writes r to a slot that has been touched.
func (r invalidRows) store(c *objstate.Column, slot uint32) {
	if len(r) == 0 {
		c.Clear(slot)
		return
	}
	encoded, _ := json.Marshal(r) // it has only strings and numbers
	c.Strings[slot], c.Valid[slot] = string(encoded), true
}

func (r invalidRows) index(values []connectors.Invalid) int {
	return slices.IndexFunc(r, func(x invalidRow) bool { return reflect.DeepEqual(x.Values, values) })
}

// with adds one copy.
func (r invalidRows) with(values []connectors.Invalid) invalidRows {
	i := r.index(values)
	if i < 0 {
		return append(r, invalidRow{values, 1})
	}
	r[i].Copies++
	return r
}

// without removes one of a key's copies, preferably one with the given values, and returns the
// invalid values that it had. A delete may not know them: it has only the key, or no event time.
func (r invalidRows) without(values []connectors.Invalid, copies int64) (invalidRows, []connectors.Invalid) {
	valid := copies
	for _, x := range r {
		valid -= x.Copies
	}
	i := r.index(values)
	if i < 0 && valid > 0 {
		return r, nil
	}
	i = max(i, 0)
	values = r[i].Values
	r[i].Copies--
	return slices.DeleteFunc(r, func(x invalidRow) bool { return x.Copies == 0 }), values
}

// first returns the invalid values of the row of a table with a key.
func (r invalidRows) first() []connectors.Invalid {
	if len(r) == 0 {
		return nil
	}
	return r[0].Values
}
