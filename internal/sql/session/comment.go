package session

import (
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/declared"
)

// comment executes COMMENT ON.
func (x *execution) comment(c *parser.Comment) error {
	r, err := x.lookup(c.Relation)
	if err == nil {
		err = x.checkOwner(r)
	}
	if err != nil {
		return x.at(&c.Relation[0], err)
	}
	if err := declared.CheckComment(x.Source, c, r.kind(), r.schema); err != nil {
		return err
	}
	if r.comments == nil {
		r.comments = map[string]string{}
	}
	r.comments[c.Column.Normalized()] = c.Text
	return nil
}
