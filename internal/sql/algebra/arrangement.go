package algebra

import (
	"cmp"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Arrangements connects Optimize with the other statements of a job.
type Arrangements interface {
	// Announce lists the arrangements that the plan could use. It is called first, and at most once.
	Announce(wanted []*plan.Arrangement)
	// Users counts the joins of the job that could use an arrangement of the same Shape.
	Users(wanted *plan.Arrangement) int
	// Provide returns a named arrangement, which has the wanted shape and at least its columns. If primary is not
	// nil, it is an earlier result for the same table, and both must have the same rows at each checkpoint.
	Provide(wanted, primary *plan.Arrangement) *plan.Arrangement
}

// StoredColumn returns the column to which Source gives a name, or false if there is none.
func (t *Table) StoredColumn(stored string) (plan.TableColumn, bool) {
	name := stored
	if t.StoredNames != nil {
		name = ""
		for own, other := range t.StoredNames {
			if other == stored { // if several columns have this name, they are equal
				name = own
			}
		}
	}
	f, ok := t.Schema.FieldsByName(name)
	if !ok {
		return plan.TableColumn{}, false
	}
	return t.identify(name, f[0].Type), true
}

// identify returns the identity and the type of a column of the table's Schema.
func (t *Table) identify(column string, of arrow.DataType) plan.TableColumn {
	id := cmp.Or(t.StoredNames[column], column)
	if t.ColumnID != nil {
		id = t.ColumnID(column)
	}
	return plan.TableColumn{ID: id, Type: types.ArrowName(of)}
}
