package declared

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/binder"
)

// maxIndexColumns is the setting max_index_keys.
const maxIndexColumns = 32

// CheckIndex returns a *parser.Error for the forms of CREATE INDEX that a job does not support.
func CheckIndex(source string, c *parser.CreateIndex) error {
	at, message := c.UnsupportedPart()
	if len(c.Keys) > maxIndexColumns {
		at = c.Keys[maxIndexColumns].Expr.Pos()
		message = fmt.Sprintf("an index can have at most %d columns", maxIndexColumns)
	}
	if at == nil {
		return nil
	}
	return &parser.Error{Source: source, Offset: at.Start, State: sqlstate.Unsupported, Message: message}
}

// indexColumn returns the name in a key of an index that CheckIndex has accepted.
func indexColumn(key parser.SortKey) parser.Ident {
	name := key.Expr.(*parser.Name)
	return parser.Ident{Span: name.Span, Identifier: name.Parts[0]}
}

// IndexOrder binds an index that CheckIndex has accepted to the columns of its view. An index has all of
// them, so INCLUDE is only checked. The error is a *parser.Error.
func IndexOrder(source string, c *parser.CreateIndex, columns *arrow.Schema) (by []plan.Order, err error) {
	for _, key := range c.Keys {
		id := indexColumn(key)
		f, err := findIndexColumn(source, id, columns)
		if err != nil {
			return nil, err
		}
		if err := types.CheckOrderable(f.Type); err != nil {
			return nil, &parser.Error{Source: source, Offset: id.Start, State: sqlstate.UndefinedObject,
				Message: fmt.Sprintf("column %q cannot be indexed: %v", f.Name, err)}
		}
		by = append(by, plan.Order{Column: f.Name, Descending: key.Descending, NullsFirst: key.NullsFirst})
	}
	for _, id := range c.Include {
		if _, err := findIndexColumn(source, id, columns); err != nil {
			return nil, err
		}
	}
	return by, nil
}

func findIndexColumn(source string, id parser.Ident, columns *arrow.Schema) (arrow.Field, error) {
	var names []string
	for _, f := range columns.Fields() {
		names = append(names, f.Name)
	}
	if found := binder.Find(names, func(name string) string { return name }, id.Identifier); len(found) == 1 {
		return columns.Field(found[0]), nil
	}
	return arrow.Field{}, &parser.Error{Source: source, Offset: id.Start, State: sqlstate.UndefinedColumn,
		Message: fmt.Sprintf("there is no column %q%s", id.Name, base.DidYouMean(id.Name, names))}
}
