package sql

import (
	"context"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/sql/internal/pgtypes"
	"github.com/sabot-stream/sabot/sql/parser"
)

// resolveJobTypes links the unknown type names of a query to the enums in the views of jobs. Tools find these
// names in the catalog, and cast their parameters to them.
func (x *execution) resolveJobTypes(ctx context.Context) error {
	switch x.Tree.(type) {
	case *parser.Query, *parser.CopyOut, *parser.Subscribe, *parser.Describe, *parser.Explain:
	default: // a table or view would keep the labels, which a job may change
		return nil
	}
	if x.jobs.Bucket == nil {
		return nil
	}
	unknown := x.db.types.Unknown(x.Tree)
	if unknown == nil {
		return nil
	}
	x.Plan = nil // it would keep the labels too
	return x.locked(ctx, func() error {
		// Two jobs may have different enums of one name, so the views of the query come first.
		if linkEnums(unknown, x.namedJobViews(ctx)) {
			return nil
		}
		all, err := x.listJobViews(ctx)
		views := x.namedJobViews(ctx)
		for _, v := range all {
			views = append(views, v.Columns)
		}
		linkEnums(unknown, views)
		return err
	})
}

// namedJobViews returns the columns of the views that the statement names. The caller holds the lock.
func (x *execution) namedJobViews(ctx context.Context) (views []*arrow.Schema) {
	_ = parser.Walk(x.Tree, func(node parser.Statement, _ int) error { // binding reports any errors
		if table, ok := node.(*parser.TableRef); ok {
			if _, v, _ := x.findJobView(ctx, table.Name); v != nil {
				views = append(views, v.Schema)
			}
		}
		return nil
	})
	return views
}

// linkEnums links each name to its first enum in some views, and reports whether all have one.
func linkEnums(names []*parser.TypeName, views []*arrow.Schema) bool {
	enums := map[[2]string]*parser.UserType{} // by schema and name
	for _, columns := range views {
		types.MapLeaves(types.StructOf(columns.Fields()...), func(t arrow.DataType) arrow.DataType {
			if !types.IsEnum(t) {
				return t
			}
			schema, name := pgtypes.SplitName(t)
			for _, schema := range []string{strings.ToLower(schema), ""} { // a name may omit any schema
				if key := [2]string{schema, strings.ToLower(name)}; enums[key] == nil {
					enums[key] = &parser.UserType{Type: t}
				}
			}
			return t
		})
	}
	complete := true
	for _, name := range names {
		name.Defined = enums[[2]string{name.Schema, name.Name}]
		complete = complete && name.Defined != nil
	}
	return complete
}
