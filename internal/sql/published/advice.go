package published

import (
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/strfunc"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/view"
)

// Advisor is called when a query scans a large view for lack of an index. It gets the columns of
// that index as SQL, such as "customer, at DESC".
type Advisor func(columns string)

func (s source) adviseIndex() {
	if s.advise == nil || !s.demand.UsesIndexes || s.view.Rows <= view.SmallRows || s.view.Earlier != nil {
		return
	}
	by := s.idealIndex()
	isBeingBuilt := func(x *view.Index) bool { return slices.Equal(x.By, by) }
	if len(by) == 0 || slices.ContainsFunc(s.view.Indexes(), isBeingBuilt) {
		return
	}
	var columns []string
	for _, o := range by {
		text := strfunc.QuoteIdentifier(o.Column)
		switch {
		case o.Descending && o.NullsFirst:
			text += " DESC"
		case o.Descending:
			text += " DESC NULLS LAST"
		case o.NullsFirst:
			text += " NULLS FIRST"
		}
		columns = append(columns, text)
	}
	s.advise(strings.Join(columns, ", "))
}

// idealIndex returns the columns that the demand equates with constants, followed by its order, or
// else by one column that it limits to a range. It tries an imaginary index on each column.
func (s source) idealIndex() (by []plan.Order) {
	var ranged []plan.Order
	isOrderable := map[string]bool{}
	for _, f := range s.view.Schema.Fields() {
		if isOrderable[f.Name] = types.Orderable(f.Type); !isOrderable[f.Name] {
			continue
		}
		index := &view.Index{By: []plan.Order{{Column: f.Name}}, Fields: []arrow.Field{f}}
		switch r := planScan(s.view, index, s.demand, s.passed).rank(); {
		case r.equalities > 0:
			by = append(by, index.By...)
		case r.bounds > 0 && ranged == nil:
			ranged = index.By
		}
	}
	if len(s.demand.Order) == 0 {
		return append(by, ranged...)
	}
	for _, o := range s.demand.Order {
		if !isOrderable[o.Column] {
			break
		}
		if !slices.ContainsFunc(by, func(earlier plan.Order) bool { return earlier.Column == o.Column }) {
			by = append(by, o)
		}
	}
	return by
}
