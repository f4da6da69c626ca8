package binder

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

// DatabaseCatalog is a Catalog that has the functions and types of a mirrored database. Those of
// FunctionCatalog hide all that have the same name.
type DatabaseCatalog interface {
	// DatabaseFunctions returns the overloads that a call may denote.
	DatabaseFunctions(parser.FunctionName) []*Function
	// DatabaseType returns an enum or a domain, or nil if the name denotes no type of the database. It is
	// also asked for the names of built-in types.
	DatabaseType(*parser.TypeName) (*parser.UserType, error)
	// DatabaseOperators returns the operators and casts that the database would consider.
	DatabaseOperators() []Operator
	// DatabaseCollation returns the default collation, as in algebra.Table.
	DatabaseCollation() string
}

// Origin identifies a definition in a mirrored database. It is zero for any other definition.
type Origin struct {
	ID     string
	Object string // such as "view public.large"
	Remedy string // a sentence without its period
}

// Explain returns the error of a statement that cannot use the definition. It has no position.
func (o Origin) Explain(err error) *parser.Error {
	state, cause := sqlstate.Unsupported, err.Error()
	if e, ok := errors.AsType[*parser.Error](err); ok {
		state, cause = e.State, e.Message
	}
	message := fmt.Sprintf("the database's %s cannot be used: %s. %s", o.Object, strings.TrimSpace(cause), o.Remedy)
	return &parser.Error{State: state, Message: message}
}

// blame must be deferred while a definition with an origin is bound. The author of the statement has
// not seen its text, so an error moves to the place that uses it, in the given source.
func (b *Binder) blame(o Origin, at node, source string) {
	p := recover()
	if e, ok := p.(*parser.Error); ok && e.Source != "" { // A limit of the whole statement has no source.
		b.source = source
		b.refuse(o, at, e)
	}
	if p != nil {
		panic(p)
	}
}

// refuse fails because of a definition. If definitions are nested, the error names the innermost and
// the outermost.
func (b *Binder) refuse(o Origin, at node, cause error) {
	if b.refusal == nil {
		b.refusal = o.Explain(cause)
		b.fail(at, b.refusal.State, "%s", b.refusal.Message)
	}
	b.fail(at, b.refusal.State, "in %s: %s", o.Object, b.refusal.Message)
}

// overloadsOf returns the user-defined functions that a call may denote.
func (b *Binder) overloadsOf(name string, written parser.FunctionName) []*Function {
	own := b.functionsNamed(name)
	catalog, ok := b.env.Catalog.(DatabaseCatalog)
	if own != nil || !ok {
		return own
	}
	written.Name = cmp.Or(written.Name, name) // It is empty in the calls that the binder makes up.
	found := catalog.DatabaseFunctions(written)
	for _, f := range found {
		b.UsesDatabase = true
		b.SpendBytes(int64(len(f.Source)))
	}
	return found
}

// inCatalogOf resolves names as in the text of f, until the returned function is called.
func (b *Binder) inCatalogOf(f *Function) (restore func()) {
	outer := b.env.Catalog
	if f.Catalog != nil {
		b.env.Catalog = f.Catalog
	}
	return func() { b.env.Catalog = outer }
}

// is reports whether two functions have the same definition. A database's functions are parsed
// for each call.
func (f *Function) is(other *Function) bool {
	return f == other || (f.Origin.ID != "" && f.Origin.ID == other.Origin.ID)
}

// identity is equal for all entries of one view.
func (v *View) identity() any {
	if v.Origin.ID != "" {
		return v.Origin.ID
	}
	return v.Query
}

// zoneSetting binds current_setting where there is no session.
func (b *Binder) zoneSetting(c *parser.Call) plan.Expr {
	name := c.Args[0]
	if cast, ok := name.(*parser.Cast); ok { // as pg_dump writes it
		name = cast.Of
	}
	if l, ok := name.(*parser.Literal); !ok || !strings.EqualFold(l.Text, "timezone") {
		b.fail(c, sqlstate.Unsupported, "a view has no session, so current_setting can only return 'timezone': write "+
			"the value instead")
	}
	b.Zones.Matters = true
	return plan.Cast(b.zoneName, types.String)
}

// settingIn returns the call in (SELECT current_setting('name')), and nil for any other subquery.
// Applications write that so that Postgres reads the setting only once. As a constant, it needs no
// join, and may be repeated in GROUP BY and DISTINCT ON.
func settingIn(s *parser.Subquery) (call *parser.Call, name string) {
	body, ok := s.Query.Body.(*parser.Select)
	if !ok || s.Kind != parser.ScalarSubquery || len(body.Items) != 1 {
		return nil, ""
	}
	call, ok = body.Items[0].Expr.(*parser.Call)
	if !ok || call.Name != "current_setting" || len(parser.NodesOf[*parser.Call](call)) > 1 {
		return nil, ""
	}
	bare := &parser.Query{Span: s.Query.Span, Body: &parser.Select{Span: body.Span, Items: body.Items}}
	if !reflect.DeepEqual(s.Query, bare) {
		return nil, ""
	}
	return call, cmp.Or(body.Items[0].Alias.Normalized(), call.Name)
}

// foreignOperand binds a parser.ForeignOperator. The operators of citext are the only ones of an
// extension that Sabot has.
func (k *block) foreignOperand(c *parser.Call) plan.Expr {
	e := k.expr(c.Args[0])
	if !types.Is(k.MustTypeOf(e), types.CIText) {
		k.fail(c, sqlstate.Unsupported, "the operator %s.%s belongs to an extension or a user: use a built-in operator",
			c.Written.Schema, c.Written.Name)
	}
	return e
}
