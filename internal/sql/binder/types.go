package binder

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/pgcatalog"
	"github.com/sabot-stream/sabot/internal/sql/pgtypes"
)

// typeOf type-checks an expression.
func (b *Binder) typeOf(at node, e plan.Expr) arrow.DataType {
	t, err := b.TypeOf(e)
	unknown, ok := errors.AsType[*kernel.UnknownFunctionError](err)
	b.sawUnknownFunction = ok
	if ok && unknown.Hint == "" {
		names := slices.Concat(aggfunc.Names(), kernel.Functions(), []string{"coalesce", "now", "unnest"})
		b.unknownFunction(at, "function", unknown.Name, names)
	}
	b.check(at, sqlstate.UndefinedFunction, err)
	return t
}

// unknownFunction fails for a function or an aggregate that Sabot lacks. It suggests one of some names only if
// nothing shows that the name is spelled correctly.
func (b *Binder) unknownFunction(at node, kind, name string, known []string) {
	if feature := parser.MissingFeature(name); feature != "" {
		b.fail(at, sqlstate.UndefinedFunction, "the %s %q belongs to %s, which is not supported", kind, name, feature)
	}
	if pgcatalog.InPostgres(name) {
		b.fail(at, sqlstate.UndefinedFunction, "PostgreSQL's %s %q is not supported here", kind, name)
	}
	b.fail(at, sqlstate.UndefinedFunction, "there is no %s %q%s", kind, name, base.DidYouMean(name, known))
}

// typeOrNull returns the null type for an invalid expression, which its caller reports later.
func (b *Binder) typeOrNull(e plan.Expr) arrow.DataType {
	if t, err := b.TypeOf(e); err == nil {
		return t
	}
	return arrow.Null
}

// Zone returns the session time zone. It is nil if that is the zone of a database, and Sabot does not know it.
func (b *Binder) Zone() *calendar.Zone {
	if b.env.Zone == "" {
		return calendar.UTC
	}
	zone, _ := calendar.SQLZone(calendar.SettingZone(b.env.Zone))
	return zone
}

// inZone applies the time zone and the style of the session to the outermost operation of e.
func (b *Binder) inZone(at node, e plan.Expr) plan.Expr {
	e = b.inStyle(at, e)
	zoned, err := b.Checker().InZone(e, kernel.Zones{Session: b.env.Zone, Literals: b.literalZone})
	b.check(at, sqlstate.Unsupported, err)
	if b.Zone() == nil && !algebra.Equal(zoned, e) {
		b.fail(at, sqlstate.Unsupported, "this depends on the time zone %q of the mirrored database, which is not "+
			"supported: SET timezone to a name such as 'Europe/Paris', here or in the database", b.env.Zone)
	}
	if b.env.NotesZones {
		b.noteZones(e, zoned)
	}
	return zoned
}

// noteZones updates b.Zones for an operation, given the result of inZone.
func (b *Binder) noteZones(e, zoned plan.Expr) {
	if !b.Zones.Matters {
		// Any zone will do but UTC, in which operations need no conversion.
		other, err := b.Checker().InZone(e, kernel.Zones{Session: "Etc/GMT-1"})
		b.Zones.Matters = err != nil || !algebra.Equal(other, e)
	}
	if b.literalZone != "" && !b.Zones.HasForeignLiterals {
		own, _ := b.Checker().InZone(e, kernel.Zones{Session: b.env.Zone}) // inZone has reported any error.
		b.Zones.HasForeignLiterals = !b.haveSameConstants(own, zoned)
	}
}

// haveSameConstants reports whether the constants in two expressions of the same shape have equal values.
// A literal with an offset, for example, denotes the same instant in each zone.
func (b *Binder) haveSameConstants(x, y plan.Expr) bool {
	if algebra.Equal(x, y) {
		return true
	}
	if len(x.Columns()) > 0 {
		return slices.EqualFunc(x.Args, y.Args, b.haveSameConstants)
	}
	var values []arrow.Array
	for _, e := range []plan.Expr{x, y} {
		p, err := b.Compile(e, arrow.NewSchema(nil, nil))
		if err != nil {
			return false
		}
		value, err := p.Eval(nil, 1)
		if err != nil {
			return false
		}
		values = append(values, value)
	}
	return array.Equal(values[0], values[1])
}

func mapped(exprs []plan.Expr, f func(plan.Expr) plan.Expr) (out []plan.Expr) {
	for _, e := range exprs {
		out = append(out, f(e))
	}
	return out
}

func isUntyped(e plan.Expr) bool { return e.Lit.Kind == "string" || e.Lit.Kind == "null" }

// cast converts e unless it has the type already.
func (b *Binder) cast(at node, e plan.Expr, to arrow.DataType) plan.Expr {
	e = b.infer(e, to)
	if !arrow.TypeEqual(b.MustTypeOf(e), to) {
		e = b.WithCollationOf(b.inZone(at, plan.Cast(e.As(""), to)), to)
	}
	_, err := b.TypeOf(e)
	b.check(at, sqlstate.DatatypeMismatch, err)
	return e
}

// assign is like cast for a value that is stored in a column. As in Postgres, a string does not become
// another type by itself.
func (b *Binder) assign(at node, e plan.Expr, untyped bool, to arrow.DataType) plan.Expr {
	from := b.MustTypeOf(e)
	fromNumber := types.IsNumeric(from) && !types.IsNumeric(to)
	fromBool := from.ID() == arrow.BOOL && to.ID() != arrow.BOOL
	needsCast := types.IsText(from) || fromNumber || fromBool
	if !untyped && !types.IsText(to) && needsCast {
		b.fail(at, sqlstate.DatatypeMismatch, "a value of type %s cannot be stored in a column of type %s: cast it",
			types.Name(from), types.Name(to))
	}
	if length := types.CharLength(to); length > 0 { // a cast would truncate the value
		e = plan.Call("to_varchar", b.cast(at, e, types.String), length)
	}
	return b.cast(at, e, to)
}

// commonType returns the type in which the values of UNION or VALUES meet. Without values, it is string.
func (b *Binder) commonType(at node, construct string, values []plan.Expr) (common arrow.DataType) {
	for _, e := range values {
		switch t := b.MustTypeOf(e); {
		case t.ID() == arrow.NULL: // takes any type
		case common == nil:
			common = t
		case !arrow.TypeEqual(common, t):
			both, err := b.TypeOf(plan.Coalesce(plan.Cast(nil, common), plan.Cast(nil, t)))
			if err != nil || types.IsText(common) != types.IsText(t) {
				b.fail(at, sqlstate.DatatypeMismatch, "%s cannot combine the types %s and %s: cast one of them",
					construct, types.Name(common), types.Name(t))
			}
			common = both
		}
	}
	if common == nil {
		return types.String
	}
	return common
}

// evaluate computes an expression without columns.
func (b *Binder) evaluate(at node, e plan.Expr) (v types.Value, null bool) {
	p, err := b.Compile(e, arrow.NewSchema(nil, nil))
	b.check(at, sqlstate.DatatypeMismatch, err)
	result, err := p.Eval(nil, 1)
	if failed, ok := errors.AsType[*kernel.RowErrors](err); ok {
		b.fail(at, sqlstate.Of(failed.Reasons[0], sqlstate.DataException), "%v", failed.Reasons[0])
	}
	b.check(at, sqlstate.DatatypeMismatch, err)
	if result.IsNull(0) || result.DataType().ID() == arrow.NULL {
		return v, true
	}
	return vector.ValueAt(result, 0), false
}

// sameType returns e with the type of like.
func (b *Binder) sameType(like, e plan.Expr) plan.Expr {
	if t := b.MustTypeOf(like); t.ID() != arrow.NULL {
		return b.Convert(e, t)
	}
	return e
}

// duration converts an interval that must have a fixed length.
func (b *Binder) duration(at node, v types.Value) time.Duration {
	interval := types.IntervalOf(v.Bytes)
	if interval.Months != 0 {
		b.unsupported(at, "an interval with months here")
	}
	us, _ := interval.TotalMicros()
	return time.Duration(us) * time.Microsecond
}

// withSourceTypes returns a copy of a type name in which the types of other databases are resolved,
// at any depth. It returns nil if there are none.
func (b *Binder) withSourceTypes(name *parser.TypeName) *parser.TypeName {
	resolved := *name
	resolved.Children = slices.Clone(name.Children)
	for i, child := range name.Children {
		resolved.Children[i] = cmp.Or(b.withSourceTypes(child), child)
	}
	if !slices.Equal(resolved.Children, name.Children) {
		return &resolved
	}
	if name.Children != nil || name.Defined != nil {
		return nil
	}
	if resolved.Defined = b.findType(name); resolved.Defined == nil {
		return nil
	}
	b.UsesDatabase = true
	return &resolved
}

// findType returns the enum or domain that a name denotes, or nil if there is none or the type is built in.
// The name may omit any schema.
func (b *Binder) findType(name *parser.TypeName) *parser.UserType {
	var listed *parser.UserType
	if catalog, ok := b.env.Catalog.(DatabaseCatalog); ok {
		var err error
		listed, err = catalog.DatabaseType(name)
		b.check(name, sqlstate.Unsupported, err)
	}
	if _, err := name.Type(); err == nil && listed == nil {
		return nil
	}
	matches := func(t arrow.DataType) bool {
		schema, own := pgtypes.SplitName(t)
		inSchema := name.Schema == "" || name.Schema == strings.ToLower(schema)
		return types.IsEnum(t) && inSchema && name.Name == strings.ToLower(own)
	}
	// A column keeps its labels while the enum gains more, so the name must mean the type of that column.
	for _, t := range b.Enums() {
		isOther := listed != nil && (listed.IsDomain() ||
			(matches(listed.Type) && pgcatalog.TypeName(listed.Type) != pgcatalog.TypeName(t)))
		if matches(t) && !isOther {
			return &parser.UserType{Type: t}
		}
	}
	if listed != nil {
		return listed
	}
	if catalog, ok := b.env.Catalog.(SystemCatalog); ok {
		t, err := catalog.FindType(matches)
		b.check(name, sqlstate.SystemError, err)
		if t != nil {
			return &parser.UserType{Type: t}
		}
	}
	return nil
}

// lowerBound is what the binder knows about the first subscript of an array.
type lowerBound int

const (
	fromOne lowerBound = iota
	fromZero
	fromEither // it may differ between rows
)

func (b *Binder) mayStartAtZero(e plan.Expr) bool { return b.boundOf(e) != fromOne }

// boundOf returns fromZero for a vector, and for a cast of one to an array, which keeps its bounds.
func (b *Binder) boundOf(e plan.Expr) lowerBound {
	t := b.typeOrNull(e)
	switch {
	case types.VectorElement(t) != nil:
		return fromZero
	case b.vectorCasts == nil, t.ID() != arrow.LIST, e.Func == "slice":
		return fromOne
	case e.Op == plan.OpCast && b.isVectorAsList(e.Args[0]):
		return fromZero
	case e.Op == plan.OpCast:
		return b.boundOf(e.Args[0])
	case e.Op == plan.OpCol:
		bound, traced := b.lowerBounds[e.Column]
		// Unions and aggregates do not record where their columns come from, so the type decides.
		if !traced && slices.ContainsFunc(b.vectorCasts, func(c arrow.DataType) bool { return mayBecome(c, t) }) {
			return fromEither
		}
		return bound
	case slices.ContainsFunc(e.Args, b.mayStartAtZero):
		return fromEither
	}
	return fromOne
}

// mayBecome reports whether a union may convert an array of one type to the other.
func mayBecome(from, to arrow.DataType) bool {
	return types.Contains(from, types.IsText) == types.Contains(to, types.IsText)
}

func (b *Binder) isVector(e plan.Expr) bool { return types.VectorElement(b.typeOrNull(e)) != nil }

// isVectorAsList reports whether e is the result of vectorAsList for a vector.
func (b *Binder) isVectorAsList(e plan.Expr) bool {
	if e.Op != plan.OpCast || e.Args[0].Func != "string_to_array" {
		return false
	}
	text := e.Args[0].Args[0]
	return text.Op == plan.OpCast && b.isVector(text.Args[0])
}
