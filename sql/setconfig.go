package sql

import (
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/parser"
)

const setConfig = "set_config"

// configuration is a query whose last outputs call set_config. Expressions have no effects, so the query
// only computes the arguments, and its output changes the settings for each row.
type configuration struct {
	// query returns the value in the place of each call. The name and is_local of each follow at the end.
	query *parser.Query
	calls int
}

func (c *configuration) hiddenColumns() int { return 2 * c.calls }

// configurationOf returns nil unless a query is a configuration.
func configurationOf(q *parser.Query) *configuration {
	body, ok := q.Body.(*parser.Select)
	if !ok || body.Distinct || q.Offset != nil {
		return nil
	}
	first := len(body.Items)
	for first > 0 && isSetConfig(body.Items[first-1].Expr) {
		first--
	}
	if first == len(body.Items) {
		return nil
	}
	c, selection := &configuration{query: new(*q), calls: len(body.Items) - first}, *body
	c.query.Body, selection.Items = &selection, slices.Clone(body.Items)
	for i := first; i < len(body.Items); i++ {
		item := &selection.Items[i]
		call := item.Expr.(*parser.Call)
		if i > first && readsSetting(call) { // it would not see the earlier calls
			return nil
		}
		argument := func(n int, as string) parser.Expr {
			return &parser.Cast{Span: call.Span, Of: call.Args[n], Type: &parser.TypeName{Span: call.Span, Name: as}}
		}
		item.Expr = argument(1, "text")
		if item.Alias.Name == "" {
			item.Alias.Name = setConfig
		}
		selection.Items = append(selection.Items, parser.SelectItem{Expr: argument(0, "text")},
			parser.SelectItem{Expr: argument(2, "boolean")})
	}
	return c
}

func isSetConfig(e parser.Expr) bool {
	call, ok := e.(*parser.Call)
	return ok && call.Name == setConfig && len(call.Args) == 3
}

func readsSetting(e parser.Statement) (found bool) {
	_ = parser.Walk(e, func(node parser.Statement, _ int) error { // the visitor never fails
		call, ok := node.(*parser.Call)
		found = found || (ok && call.Name == "current_setting")
		return nil
	})
	return found
}

// refuseSetConfig binds a call that is not part of a configuration.
func refuseSetConfig([]plan.Expr, []arrow.DataType) (plan.Expr, error) {
	return plan.Expr{}, problem(sqlstate.Unsupported, "set_config is supported only at the end of a statement's "+
		"select list: run SELECT set_config(name, value, is_local) by itself")
}

// configuringOutput takes the rows of a configuration.
type configuringOutput struct {
	Output
	*configuration
	settings *Settings
}

func (o *configuringOutput) Begin(columns []Column) error {
	return o.Output.Begin(columns[:len(columns)-o.hiddenColumns()])
}

func (o *configuringOutput) Rows(rec arrow.RecordBatch) error {
	columns, shown := Vectors(rec), int(rec.NumCols())-o.hiddenColumns()
	first := shown - o.calls
	result := newRecordBuilder(arrow.NewSchema(rec.Schema().Fields()[:shown], nil))
	for i := range int(rec.NumRows()) {
		for c := range first {
			if columns[c].IsNull(i) {
				result.AppendNull(c)
			} else {
				result.Append(c, columns[c].Value(i))
			}
		}
		for k := range o.calls {
			value, err := o.set(&columns[shown+2*k], &columns[first+k], &columns[shown+2*k+1], i)
			if err != nil {
				return err
			}
			result.AppendString(first+k, value)
		}
		result.rows++
	}
	return o.Output.Rows(result.record())
}

// set applies row i of a call's arguments, and returns the new value. A null value resets the setting.
func (o *configuringOutput) set(names, values, isLocal *vector.Vector, i int) (string, error) {
	if names.IsNull(i) {
		return "", problem("22004", "set_config needs the name of a setting, not null")
	}
	name, set := strings.Clone(names.String(i)), o.settings.Set
	if !isLocal.IsNull(i) && isLocal.Value(i).Int != 0 {
		set = o.settings.SetLocal
	}
	var value []string
	if !values.IsNull(i) {
		value = []string{strings.Clone(values.String(i))}
	}
	if err := set(name, value...); err != nil {
		return "", err
	}
	_, normal, err := o.settings.Get(name)
	return normal, err
}
