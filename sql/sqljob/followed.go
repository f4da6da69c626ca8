package sqljob

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/sql/internal/declared"
	"github.com/sabot-stream/sabot/sql/parser"
)

// lookup finds a relation of the script. Any schema other than public is a job in the same bucket,
// whose views are tables with the connector view.
func (c catalog) lookup(name []parser.Ident) (*relation, error) {
	if len(name) != 2 || name[0].Normalized() == "public" {
		return c.script.lookup(name)
	}
	job, view := name[0].Normalized(), name[1].Normalized()
	reader := c.binding[len(c.binding)-1]
	r := &relation{name: job + "-" + view, source: reader.source, offset: reader.offset}
	if strings.Contains(view, "-") { // the name must tell where that of the job ends
		r.name = job + "/" + view
	}
	if slices.ContainsFunc(c.script.relations, func(other *relation) bool { return other.name == r.name }) {
		return nil, fmt.Errorf("the source for %s.%s needs the name %q: rename the table or view that has it", job,
			view, r.name)
	}
	r.follows = reference{Job: job, View: view}
	var err error
	r.table, err = declared.JobView(r.text, parser.Span{Start: r.offset}, job, view)
	return r, err
}
