package declared

import (
	"fmt"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
)

// CheckComment returns a *parser.Error unless a COMMENT ON fits its relation, which has the given
// kind, such as "view". columns is nil if they are not known yet.
func CheckComment(source string, c *parser.Comment, kind string, columns *arrow.Schema) error {
	relation := c.Relation[len(c.Relation)-1]
	if c.Kind != "column" && c.Kind != kind {
		return &parser.Error{Source: source, Offset: relation.Start, State: sqlstate.WrongObjectType,
			Message: fmt.Sprintf("%q is a %s: use COMMENT ON %s", relation.Name, kind, strings.ToUpper(kind))}
	}
	if c.Kind == "column" && columns != nil && !columns.HasField(c.Column.Normalized()) {
		return &parser.Error{Source: source, Offset: c.Column.Start, State: sqlstate.UndefinedColumn,
			Message: fmt.Sprintf("%q has no column %q", relation.Name, c.Column.Normalized())}
	}
	return nil
}
