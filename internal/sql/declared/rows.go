package declared

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/hybrid"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/binder"
)

// Rows is a source whose connector has described its columns.
type Rows struct {
	algebra.Table                 // without Source
	Columns       []plan.Expr     // in terms of the connector's columns; without ProcTime
	Time          plan.Expr       // the event time in the same terms, if there is one
	Checks        []plan.Expr     // the constraints, in terms of Columns; they fail a row, and are never false
	Options       plan.SourceSpec // without the identity
	IDs           IDs

	computed []string // the names of the computed columns
}

// Bind derives the columns of the table from those of its connector.
func (s *Source) Bind(described *arrow.Schema, env binder.Env) (*Rows, error) {
	o := &Options{Source: s.Text}
	r := &Rows{Options: s.sourceOptions}
	r.Name, r.Changing = s.Name, connectors.OfSource(s.Input).IsChangelog()
	r.Fixed = connectors.OfSource(s.Input).Fixed && !r.Changing
	r.Collation = connectors.DefaultCollation(described)
	if _, isCaptured := connectors.AsCapture(s.Input); !isCaptured && !env.KeepsUTC && !calendar.IsUTC(cmp.Or(env.Zone, "UTC")) {
		r.Options.TimeZone = env.Zone
	}
	fields, columns := s.storedColumns(o, described.Fields())
	if o.Err != nil {
		return nil, o.Err
	}
	r.JSONCollations = jsonCollationsOf(columns, described)
	if err := s.compute(r, fields, columns, env); err != nil {
		return nil, err
	}
	r.JSONCollations = jsonCollationsOf(r.Columns, described) // with the computed columns
	if len(r.added()) == 0 && !r.Changing {
		r.Lookup, r.LookupZone = s.LookupTable(), r.Options.TimeZone
	}
	for i := range s.stored {
		r.Checks = append(r.Checks, s.checks(i)...)
	}
	s.setIDs(o, r)
	r.Complete, r.Plain = r.complete, r.plain
	s.setKey(r, described)
	s.setEventTime(o, r)
	if err := hybrid.CheckEventTime(s.Name, s.Input, &r.Options); err != nil {
		o.Fail(s.Tree.Start, "%v", err)
	}
	if s.Fakes != nil {
		s.Fakes.Bound(r)
	}
	return r, o.Err
}

// BindRemaining is like Bind for a captured table whose source has given up columns after a
// migration. It omits these, and the columns that are computed from them.
func (s *Source) BindRemaining(described *arrow.Schema, env binder.Env) (*Rows, error) {
	if s.Table.Columns == nil {
		return s.Bind(described, env)
	}
	fields := described.Fields()
	for k, f := range s.marked() {
		if i, err := formats.MatchField(f, fields); i < 0 && err == nil {
			fields = append(fields, s.Table.Columns.Field(k))
		}
	}
	r, err := s.Bind(arrow.NewSchema(fields, new(described.Metadata())), env)
	if err != nil || len(fields) == described.NumFields() {
		return r, err
	}
	isGone := map[string]bool{}
	for _, e := range r.Columns {
		isGone[e.Name] = slices.ContainsFunc(e.Columns(), func(name string) bool { return !described.HasField(name) })
	}
	r.Columns = slices.DeleteFunc(r.Columns, func(e plan.Expr) bool { return isGone[e.Name] })
	r.Schema = arrow.NewSchema(slices.DeleteFunc(r.Schema.Fields(), func(f arrow.Field) bool { return isGone[f.Name] }), nil)
	return r, nil
}

// jsonCollationsOf returns algebra.Table.JSONCollations for columns that are computed from those of
// a connector. It also covers their old values in a History.
func jsonCollationsOf(columns []plan.Expr, described *arrow.Schema) map[string]string {
	ofInput, all := connectors.JSONCollations(described), map[string]string{}
	for _, e := range columns {
		for _, input := range e.Columns() {
			if name := ofInput[input]; name != "" {
				all[e.Name], all[plan.OldPrefix+e.Name] = name, name
			}
		}
	}
	return all
}

// LookupTable returns the source as the table of a lookup.
func (s *Source) LookupTable() connectors.Table {
	return connectors.WholeTable{Source: s.Input, MaxBytes: connectors.DefaultTableBytes}
}

// checks returns the constraints of a stored column.
func (t *Table) checks(column int) (checks []plan.Expr) {
	c, name := t.stored[column], t.Columns.Field(column).Name
	value := plan.Col(name)
	if c.NotNull {
		checks = append(checks, binder.NotNull(value, name))
	}
	if c.Type == nil { // it is inferred
		return checks
	}
	if n := c.Type.Length(); n > 0 {
		checks = append(checks, plan.Call("to_varchar", value, n).IsNull().Eq(value.IsNull()))
	}
	return checks
}

// Conversions returns the steps that follow the source with a name: the conversions and constraints that all scans of
// the table share, and the removal of repeated ids. The Table's Complete applies the other conversions.
func (r *Rows) Conversions(source string) []plan.Spec {
	return append(r.convert(r.shared), r.IDs.steps(source)...)
}

func (r *Rows) complete(columns []string) []plan.Spec {
	return r.convert(func(column string) bool { return !r.shared(column) && slices.Contains(columns, column) })
}

func (r *Rows) plain(column string) (checks []plan.Expr, ok bool) {
	for _, e := range r.added() {
		if !r.shared(e.Name) && (e.Name == column || slices.Contains(e.Columns(), column)) {
			return nil, false
		}
	}
	for _, e := range r.Checks {
		if e.Columns()[0] == column && !r.shared(column) {
			checks = append(checks, e)
		}
	}
	return checks, true
}

// shared reports whether a bad value in a column rejects its row for all scans. A message that does not
// fit its table is a bad record, which can be replayed because it has had no effect. The rows of a
// changing table exist at their origin whatever they hold, and need no replay.
func (r *Rows) shared(column string) bool {
	servesAll := column == r.EventTime || column == r.IDs.Column
	return !r.Changing && r.Options.History == "" && (servesAll || !slices.Contains(r.computed, column))
}

// convert returns the steps that compute those of the selected columns that the connector lacks or has with other types,
// and check them.
func (r *Rows) convert(selected func(column string) bool) (steps []plan.Spec) {
	added := slices.DeleteFunc(r.added(), func(e plan.Expr) bool { return !selected(e.Name) })
	for i, e := range added {
		added[i].IsTime = r.EventTime != "" && e.Name == r.EventTime && !r.Changing
	}
	if len(added) > 0 {
		steps = append(steps, plan.AddColumns(added...))
	}
	checks := slices.DeleteFunc(slices.Clone(r.Checks), func(e plan.Expr) bool { return !selected(e.Columns()[0]) })
	if len(checks) == 0 {
		return steps
	}
	all := checks[0]
	for _, check := range checks[1:] {
		all = all.And(check)
	}
	if r.Options.History == plan.Versions { // a delete that has overtaken its row may have only a key
		all = plan.If(plan.Col(plan.ChangeColumn).Eq(connectors.OpDelete), true, all)
	}
	return append(steps, plan.FilterSpec{Condition: all})
}

// Derived returns plan.Input.Derived.
func (r *Rows) Derived() (derived map[string][]string) {
	for _, e := range r.added() {
		for _, input := range e.Columns() {
			if !r.Changing || input == e.Name {
				continue
			}
			if derived == nil {
				derived = map[string][]string{}
			}
			derived[input] = append(derived[input], e.Name)
		}
	}
	return derived
}

func (r *Rows) added() (added []plan.Expr) {
	for i := range r.Columns {
		if e := &r.Columns[i]; e.Op != plan.OpCol || e.Column != e.Name {
			added = append(added, *e)
		}
	}
	return added
}

// storedColumns returns the columns that are not computed. A declared type wins over the connector's.
func (s *Source) storedColumns(o *Options, stored []arrow.Field) (fields []arrow.Field, columns []plan.Expr) {
	var names []string
	for _, f := range stored {
		names, columns = append(names, f.Name), append(columns, plan.Col(f.Name).As(f.Name))
	}
	if s.Table.Columns == nil {
		return stored, columns
	}
	fields, columns = s.Table.Columns.Fields(), nil
	marked := s.marked()
	for k, c := range s.stored {
		f := &fields[k]
		i, err := formats.MatchField(marked[k], stored)
		if i < 0 && find(s.options, "then") != nil {
			err = fmt.Errorf("the inputs do not both have the column %q with the same type: declare it with the "+
				"type that the files store", f.Name)
		} else if i < 0 && err == nil {
			err = fmt.Errorf("the input has no column %q%s", f.Name, base.DidYouMean(f.Name, names))
		}
		if err != nil {
			o.Fail(c.Name.Start, "%v", err)
			return nil, nil
		}
		f.Type = refine(f.Type, stored[i].Type)
		value := plan.Col(names[i])
		if !arrow.TypeEqual(stored[i].Type, f.Type) {
			value = plan.Cast(value, f.Type)
		}
		columns = append(columns, value.As(f.Name))
	}
	return fields, columns
}

// refine completes a declared type with what only the input knows: the collation of its strings, whether
// they are varchar, the bounds of a plain numeric, and the current labels of an enum.
func refine(declared, stored arrow.DataType) arrow.DataType {
	switch {
	case declared.ID() == arrow.LIST && stored.ID() == arrow.LIST:
		return types.ListOf(refine(types.Children(declared)[0], types.Children(stored)[0]))
	case declared.ID() == arrow.STRING && types.Is(stored, types.Varchar),
		arrow.TypeEqual(declared, types.Numeric) && stored.ID() == arrow.DECIMAL128,
		types.IsEnum(declared) && arrow.TypeEqual(declared, stored):
		return stored
	case types.Collation(declared) == "":
		return types.WithCollation(declared, types.Collation(stored))
	}
	return declared
}

// indexOf finds a name, or else one that differs only in case. It returns -1 if there is none.
func indexOf(names []string, name string) int {
	if i := slices.Index(names, name); i >= 0 {
		return i
	}
	return slices.IndexFunc(names, func(s string) bool { return strings.EqualFold(s, name) })
}

// compute sets the schema and the columns of r, with the computed columns at their declared positions.
func (s *Source) compute(r *Rows, stored []arrow.Field, columns []plan.Expr, env binder.Env) error {
	input := &algebra.Table{Name: s.Name, Schema: arrow.NewSchema(stored, nil), JSONCollations: r.JSONCollations}
	fields, all := slices.Clone(stored), slices.Clone(columns)
	for i, c := range s.Tree.Columns {
		if c.Computed == nil {
			continue
		}
		f, value := arrow.Field{Name: s.columnName(c.Name), Type: types.TimestampTZ, Nullable: true}, plan.Expr{}
		if call, _ := c.Computed.(*parser.Call); call != nil && call.Name == "proctime" && r.ProcTime == "" {
			r.ProcTime = f.Name
		} else {
			var err error
			if value, f.Type, err = binder.New(env, s.Text).Computed(input, columns, c.Computed); err != nil {
				return err
			}
		}
		r.computed = append(r.computed, f.Name)
		if s.Table.Columns == nil || s.Tree.Infers {
			i = len(fields)
		}
		fields, all = slices.Insert(fields, i, f), slices.Insert(all, i, value.As(f.Name))
	}
	r.Schema = arrow.NewSchema(fields, nil)
	r.Columns = slices.DeleteFunc(all, func(e plan.Expr) bool { return r.ProcTime != "" && e.Name == r.ProcTime })
	return nil
}

// setKey uses the key of a captured table, or else declares the primary key to the source.
func (s *Source) setKey(r *Rows, described *arrow.Schema) {
	key, _ := connectors.ChangeKey(described)
	if !r.Changing {
		key, r.Options.Unique = s.unique, s.unique
	}
	r.SetKey(key)
}

// SetKey sets the primary key to columns of the connector, if the table has them all unchanged.
// Otherwise the table has no key.
func (r *Rows) SetKey(key []string) {
	r.Key = nil
	for _, name := range key { // a cast may make different keys equal
		if !slices.ContainsFunc(r.Columns, func(e plan.Expr) bool { return e.Name == name && e.Column == name }) {
			return
		}
	}
	r.Key = key
}

func (s *Source) setEventTime(o *Options, r *Rows) {
	if s.time == nil {
		return
	}
	t := *s.time
	var names []string
	for _, e := range r.Columns {
		names = append(names, e.Name)
	}
	if t.IsColumn {
		i := indexOf(names, t.Expr.Column)
		at := s.Tree.Start
		if i < 0 {
			if s.Tree.Watermark != nil {
				at = s.Tree.Watermark.Column.Start
			}
			o.Fail(at, "the table has no column %q for the event time%s", t.Expr.Column, base.DidYouMean(t.Expr.Column, names))
			return
		}
		typ := r.Schema.Field(r.Schema.FieldIndices(names[i])[0]).Type
		if typ.ID() == arrow.TIMESTAMP || typ.ID() == arrow.DATE32 {
			r.EventTime = names[i]
		}
		s.checkWatermarkType(o, typ)
		t.Expr, t.IsColumn = r.Columns[i].As(""), r.Columns[i].Op == plan.OpCol
	}
	r.Time, r.Options.TimeSpec = t.Expr, t.InZone(r.Options.TimeZone).Spec()
}

// checkWatermarkType refuses a watermark on a number or a string. The engine would advise the options
// unit and format, but windows in SQL need a column that is a timestamp.
func (s *Source) checkWatermarkType(o *Options, typ arrow.DataType) {
	given := find(s.options, "event_time")
	isConverted := given != nil && (find(given, "unit") != nil || find(given, "format") != nil)
	if s.Tree.Watermark == nil || isConverted {
		return
	}
	column := s.Tree.Watermark.Column
	var conversion string
	switch {
	case types.IsNumeric(typ):
		conversion = "to_timestamp(" + column.In(s.Text) + " / 1000.0)"
	case types.IsText(typ):
		conversion = column.In(s.Text) + "::timestamptz"
	default:
		return
	}
	o.Fail(column.Start, "a watermark needs a timestamp, but %q is %s: add a computed column, as in "+
		"(event_at AS %s, WATERMARK FOR event_at AS event_at)", column.Name, types.SQLName(typ), conversion)
}

// BindInsert binds an INSERT in the given text. If the table declares no columns, it gets those of the query.
func (t *Table) BindInsert(b *binder.Binder, text string, insert *parser.Insert) (binder.Relation, error) {
	if t.Columns == nil {
		query, err := b.Query(insert.Query)
		if err != nil {
			return query, err
		}
		return b.Rename(query, insert.Columns)
	}
	o, target := &Options{Source: text}, binder.Target{Schema: t.Columns, Defaults: t.Defaults, Source: t.Text}
	for _, id := range insert.Columns {
		found := binder.Find(t.Columns.Fields(), func(f arrow.Field) string { return f.Name }, id.Identifier)
		if len(found) != 1 || slices.Contains(target.Columns, found[0]) {
			o.Fail(id.Start, "the column %q is not in the table, or appears twice", id.Name)
			return binder.Relation{}, o.Err
		}
		target.Columns = append(target.Columns, found[0])
	}
	for _, c := range t.stored {
		target.Declared, target.NotNull = append(target.Declared, c.Type), append(target.NotNull, c.NotNull)
	}
	return b.Insert(insert.Query, target)
}
