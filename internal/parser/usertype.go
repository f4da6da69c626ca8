package parser

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// CreateType is CREATE TYPE AS ENUM, or CREATE DOMAIN.
type CreateType struct {
	Span
	Name      []Ident
	Temporary bool
	Labels    []string // of an enum

	// The other fields belong to a domain.
	Base    *TypeName
	NotNull bool
	Default Expr   // may be nil
	Checks  []Expr // conditions on VALUE
}

// Tag returns the statement's command tag.
func (c *CreateType) Tag() string {
	if c.Base != nil {
		return "CREATE DOMAIN"
	}
	return "CREATE TYPE"
}

func (p *parser) createEnum() Statement {
	c := &CreateType{Name: p.qualifiedName()}
	if !p.take("as", "enum") {
		p.unsupported("CREATE TYPE is supported only for enums: use struct(name type, ...) for a composite type")
	}
	p.expect("(")
	p.until(")", func() {
		if p.peek(0).kind != text {
			p.expected("a label in single quotes")
		}
		if slices.Contains(c.Labels, p.peek(0).text) {
			p.fail("the enum has the label %s twice", p.peek(0))
		}
		c.Labels = append(c.Labels, p.next().text)
	})
	return c
}

func (p *parser) createDomain() Statement {
	c := &CreateType{Name: p.qualifiedName()}
	p.take("as")
	c.Base = p.typeName()
	for {
		if p.take("constraint") {
			p.ident()
		}
		switch {
		case p.take("collate"):
			c.Base.Collation = p.collation().Text
		case p.take("not", "null"):
			c.NotNull = true
		case p.take("null"):
		case p.take("default"):
			c.Default = p.above(precMembership)
		case p.take("check"):
			p.expect("(")
			c.Checks = append(c.Checks, p.expr())
			p.expect(")")
		default:
			return c
		}
	}
}

const domainValue = "value"

// UserTypes holds definitions by their names in the schema public. The zero value has none. It is safe
// for concurrent use.
type UserTypes struct {
	Outer *UserTypes // has further types, which these cannot hide; may be nil

	mu     sync.RWMutex
	byName map[string]*UserType
}

// Define adds the type of a statement, whose type names must have been resolved.
func (u *UserTypes) Define(source string, c *CreateType) (err error) {
	defer Catch(&err)
	u.mu.Lock()
	defer u.mu.Unlock()
	name := strings.ToLower(c.Name[len(c.Name)-1].Name) // as in TypeName
	fail := func(state sqlstate.Code, format string, args ...any) error {
		return &Error{Source: source, Offset: c.Name[0].Start, Message: fmt.Sprintf(format, args...), State: state}
	}
	switch {
	case len(c.Name) > 2 || (len(c.Name) == 2 && c.Name[0].Normalized() != "public"):
		return fail(sqlstate.InsufficientPrivilege, "types can only be created in the schema public")
	case u.byName[name] != nil || u.Outer.named(name) != nil || isBuiltIn(name):
		return fail(sqlstate.DuplicateObject, "there is already a type %q", name)
	}
	labels := make([]types.Label, len(c.Labels))
	for i, label := range c.Labels {
		labels[i] = types.Label{Text: label, Order: float32(i + 1)}
	}
	t := &UserType{Type: types.Enum(name, labels...), name: name, base: c.Base, notNull: c.NotNull}
	if c.Base != nil {
		if t.Type, err = c.Base.Type(); err != nil {
			return fail(sqlstate.UndefinedObject, "%v", err)
		}
	}
	if c.Base != nil {
		t.initial = ColumnDefinition{Type: c.Base, Default: c.Default}.DefaultValue()
	}
	// The default is bound as part of other statements, in whose text its positions mean nothing.
	_ = Walk(c.Default, func(node Statement, _ int) error { // the visitor never fails
		*node.Pos() = Span{}
		return nil
	})
	for _, check := range c.Checks {
		condition := (&Lowering{Source: source}).lower(check)
		if slices.ContainsFunc(condition.Columns(), func(column string) bool { return !strings.EqualFold(column, domainValue) }) {
			return fail(sqlstate.UndefinedColumn, "the constraint of a domain can only refer to VALUE")
		}
		t.checks = append(t.checks, condition)
	}
	if u.byName == nil {
		u.byName = map[string]*UserType{}
	}
	u.byName[name] = t
	return nil
}

// DefaultValue returns the default of a column, or else that of its domain, or nil.
func (c ColumnDefinition) DefaultValue() Expr {
	if c.Default == nil && c.Type != nil && c.Type.Defined != nil {
		return c.Type.Defined.initial
	}
	return c.Default
}

// Lookup returns the type with a qualified name, or nil.
func (u *UserTypes) Lookup(name []Ident) *UserType {
	if len(name) > 2 || (len(name) == 2 && name[0].Normalized() != "public") {
		return nil
	}
	return u.named(strings.ToLower(name[len(name)-1].Name))
}

// named returns a type of u or of u.Outer, or nil. The receiver may be nil.
func (u *UserTypes) named(name string) *UserType {
	if u == nil {
		return nil
	}
	u.mu.RLock()
	defer u.mu.RUnlock()
	return cmp.Or(u.byName[name], u.Outer.named(name))
}

// isUnused reports whether no type has ever been defined. The receiver may be nil.
func (u *UserTypes) isUnused() bool {
	if u == nil {
		return true
	}
	u.mu.RLock()
	defer u.mu.RUnlock()
	return u.byName == nil && u.Outer.isUnused()
}

// Drop removes a definition.
func (u *UserTypes) Drop(t *UserType) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.byName, t.name)
}

// UserTypesIn returns the definitions that a resolved statement names.
func UserTypesIn(s Statement) (used []*UserType) {
	_ = Walk(s, func(node Statement, _ int) error { // the visitor never fails
		if t, ok := node.(*TypeName); ok && t.Defined != nil {
			used = append(used, t.Defined)
		}
		return nil
	})
	return used
}

// Name returns the name of t without its schema.
func (t *UserType) Name() string { return t.name }

// IsDomain reports whether t is a domain, and not an enum.
func (t *UserType) IsDomain() bool { return t.base != nil }

// Resolve links the type names in a statement to their definitions. It leaves unknown names alone.
func (u *UserTypes) Resolve(s Statement) {
	if u.isUnused() {
		return
	}
	_ = Walk(s, func(node Statement, _ int) error { // the visitor never fails
		// A type cannot be dropped while a view names it, so a tree that others may be reading is
		// not written again.
		t, ok := node.(*TypeName)
		if ok && u.named(t.Name) != t.Defined && (t.Schema == "" || t.Schema == "public") {
			t.Defined = u.named(t.Name)
		}
		return nil
	})
}

// constrain returns a value of the base type, or fails its row if it violates a constraint of the domain.
// It does nothing for an enum.
func (t *UserType) constrain(value plan.Expr) plan.Expr {
	checked := value
	require := func(condition plan.Expr, what string, code sqlstate.Code) {
		message := fmt.Sprintf("the value violates the %s constraint of the domain %s", what, t.name)
		checked = plan.If(plan.Call("assert", plan.Coalesce(condition, true), message, string(code)), checked, nil)
	}
	for _, check := range t.checks {
		require(withValue(check, value), "check", sqlstate.CheckViolation)
	}
	if t.notNull {
		require(value.IsNotNull(), "not-null", sqlstate.NotNullViolation)
	}
	return checked
}

// withValue replaces the column in a constraint.
func withValue(e, value plan.Expr) plan.Expr {
	if e.Op == plan.OpCol {
		return value
	}
	e.Args = slices.Clone(e.Args)
	for i, arg := range e.Args {
		e.Args[i] = withValue(arg, value)
	}
	return e
}
