package verify

import (
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

// excludedIn returns the excluded columns of a table that existed in an edition, with the names that they had.
func excludedIn(t plan.MirrorTable, e plan.Edition) (known []plan.ExcludedColumn) {
	for i, name := range t.ExcludedNamesIn(e, t.Excluded) {
		if name != "" {
			c := t.Excluded[i]
			c.Name = name
			known = append(known, c)
		}
	}
	return known
}

// withExcluded adds a null for each excluded column to an item of FROM, whose columns have the names that are
// not empty. A query may name such a column, and the job has checked that its result does not depend on it.
func withExcluded(table string, names []string, excluded []plan.ExcludedColumn) string {
	if len(excluded) == 0 {
		return table
	}
	items := make([]string, len(names))
	for i, name := range names {
		if name != "" {
			items[i] = parser.QuoteName(name)
		}
	}
	items = plan.WithExcluded(items, excluded, func(c plan.ExcludedColumn) string {
		return fmt.Sprintf("null::%s as %s", types.SQLName(builtInType(c.Field().Type)), parser.QuoteName(c.Name))
	})
	items = slices.DeleteFunc(items, func(item string) bool { return item == "" })
	return fmt.Sprintf("(select %s from %s t)", strings.Join(items, ", "), table)
}

// builtInType replaces the types that a user may have defined with text, so that no cast runs a user's code.
func builtInType(t arrow.DataType) arrow.DataType {
	if list, ok := t.(*arrow.ListType); ok {
		return types.ListOf(builtInType(list.Elem()))
	}
	if types.IsText(t) || types.IsEnum(t) || types.IsNested(t) {
		return types.String
	}
	return t
}
