package pgcatalog

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/parser"
)

// function defines a system function.
type function struct {
	min, max int  // arguments
	loads    bool // it needs the relations
	expand   func(c *Catalog, args []plan.Expr) (plan.Expr, error)
}

var noText = plan.Cast(nil, types.String)

var functions = map[string]function{
	"version":          constant(0, func(*Catalog) any { return "PostgreSQL 15.0 (Sabot)" }),
	"current_database": constant(0, func(c *Catalog) any { return c.Database }),
	"current_catalog":  constant(0, func(c *Catalog) any { return c.Database }),
	"current_user":     constant(0, user),
	"current_role":     constant(0, user),
	"session_user":     constant(0, user),
	"user":             constant(0, user),
	"pg_get_userbyid":  constant(1, user),
	"current_setting":  {1, 2, false, currentSetting},
	"current_schema": {0, 0, true, func(c *Catalog, _ []plan.Expr) (plan.Expr, error) {
		return plan.Call("subscript", list(c.path()), 1), nil
	}},
	"current_schemas": {1, 1, true, func(c *Catalog, a []plan.Expr) (plan.Expr, error) {
		return plan.If(a[0], list(append([]string{catalogSchema}, c.path()...)), list(c.path())), nil
	}},

	"pg_is_in_recovery":          constant(0, func(*Catalog) any { return false }),
	"pg_encoding_to_char":        constant(1, func(*Catalog) any { return "UTF8" }),
	"pg_relation_is_publishable": constant(1, func(*Catalog) any { return false }),
	"pg_type_is_visible":         constant(1, func(*Catalog) any { return true }),

	// There are no comments, rules or statistics.
	"obj_description":                 {1, 2, false, null},
	"col_description":                 {2, 2, false, null},
	"shobj_description":               {2, 2, false, null},
	"pg_get_ruledef":                  {1, 2, false, null},
	"pg_get_statisticsobjdef_columns": {1, 1, false, null},

	"pg_get_expr": {2, 3, false, func(_ *Catalog, a []plan.Expr) (plan.Expr, error) { return a[0], nil }},
	"pg_table_is_visible": {1, 1, true, func(c *Catalog, a []plan.Expr) (plan.Expr, error) {
		var visible mapping
		for _, r := range c.relations {
			found := c.find(r.Name)
			visible.add(r.oid, found != nil && found.oid == r.oid)
			for _, x := range r.indexes {
				visible.add(x.oid, found != nil && found.oid == r.oid)
			}
		}
		return visible.at(a[0]), nil
	}},
	"pg_get_viewdef": definition(2, func(r Relation) (int64, string) { return r.oid, r.Query }),
	"pg_get_constraintdef": definition(2, func(r Relation) (int64, string) {
		return r.indexOID, fmt.Sprintf("PRIMARY KEY (%s)", strings.Join(r.Key, ", "))
	}),
	"pg_get_indexdef":        {1, 3, true, indexDefinition},
	"pg_table_size":          {1, 1, true, relationSize},
	"pg_relation_size":       {1, 1, true, relationSize},
	"pg_total_relation_size": {1, 1, true, relationSize},
	"pg_size_pretty":         {1, 1, false, prettySize},
	"format_type":            {2, 2, true, formatType},

	"regclass":        reference(relationNames, sqlstate.UndefinedTable),
	"regnamespace":    reference(schemaNames, sqlstate.UndefinedObject),
	"regtype":         reference(typeNames, sqlstate.UndefinedObject),
	"to_regclass":     reference(relationNames, ""),
	"to_regnamespace": reference(schemaNames, ""),
	"to_regtype":      reference(typeNames, ""),
	"regproc": {1, 1, false, func(_ *Catalog, a []plan.Expr) (plan.Expr, error) {
		return plan.Call("replace", a[0], catalogSchema+".", ""), nil
	}},
}

// Function returns the expansion of a system function, or nil if there is none with that name.
func (c *Catalog) Function(name string) func(args []plan.Expr) (plan.Expr, error) {
	f, ok := functions[name]
	if !ok {
		return nil
	}
	return func(args []plan.Expr) (plan.Expr, error) {
		if len(args) < f.min || len(args) > f.max {
			return plan.Expr{}, fmt.Errorf("%s takes %d arguments, not %d", name, min(max(len(args), f.min), f.max),
				len(args))
		}
		if f.loads {
			if err := c.load(); err != nil {
				return plan.Expr{}, err
			}
		}
		return f.expand(c, args)
	}
}

func user(c *Catalog) any { return c.User }

func null(*Catalog, []plan.Expr) (plan.Expr, error) { return noText, nil }

func constant(args int, value func(*Catalog) any) function {
	return function{args, args, false, func(c *Catalog, _ []plan.Expr) (plan.Expr, error) {
		return plan.Lit(value(c)), nil
	}}
}

func list(values []string) plan.Expr {
	e := plan.Call("array")
	for _, v := range values {
		e.Args = append(e.Args, plan.Lit(v))
	}
	return plan.Cast(e, types.ListOf(types.String))
}

// mapping is a function of constants.
type mapping struct{ keys, values []any }

func (m *mapping) add(key, value any) {
	m.keys, m.values = append(m.keys, key), append(m.values, value)
}

// find returns the value of a key, or null.
func (m mapping) find(key plan.Expr) plan.Expr {
	return plan.Call("subscript", plan.Call("array", m.values...),
		plan.Call("array_position", plan.Call("array", m.keys...), key))
}

// at is like find for an OID.
func (m mapping) at(oid plan.Expr) plan.Expr { return m.find(plan.Cast(oid, types.Int64)) }

func currentSetting(c *Catalog, args []plan.Expr) (plan.Expr, error) {
	if args[0].Lit.Kind == "string" && len(args) == 1 {
		_, value, err := c.Settings.Get(args[0].Lit.Str)
		return plan.Cast(value, types.String), err
	}
	var values mapping
	for _, s := range c.Settings.All() {
		values.add(strings.ToLower(s[0]), s[1])
	}
	return values.find(plan.Call("lower", args[0])), nil
}

func definition(maxArgs int, of func(Relation) (oid int64, text string)) function {
	return function{1, maxArgs, true, func(c *Catalog, a []plan.Expr) (plan.Expr, error) {
		var texts mapping
		for _, r := range c.relations {
			texts.add(of(r))
		}
		return texts.at(a[0]), nil
	}}
}

func formatType(c *Catalog, a []plan.Expr) (plan.Expr, error) {
	modifier := plan.Cast(a[1], types.Int64).Sub(4)
	numeric := plan.Call("concat", "numeric(", modifier.Div(1<<16), ",", modifier.Mod(1<<16), ")")
	character := plan.If(plan.Cast(a[0], types.Int64).Eq(bpcharOID), "character(", "character varying(")
	name := plan.If(modifier.Gt(0), plan.Call("concat", character, modifier, ")"), typeNames(c).at(a[0]))
	return plan.If(modifier.Ge(1<<16), numeric, name), nil
}

// relationSize is null for a relation whose rows are not in memory.
func relationSize(c *Catalog, a []plan.Expr) (plan.Expr, error) {
	if a[0].Lit.Kind == "string" {
		oid, err := reference(relationNames, sqlstate.UndefinedTable).expand(c, a)
		a = []plan.Expr{oid}
		if err != nil {
			return oid, err
		}
	}
	sizes := mapping{[]any{0}, []any{plan.Cast(nil, types.Int64)}} // an empty array would have no type
	for _, r := range c.relations {
		if r.Bytes != nil {
			sizes.add(r.oid, *r.Bytes)
		}
	}
	return plan.Cast(sizes.at(a[0]), types.Int64), nil
}

// prettySize uses the smallest unit in which a size is below 10,240.
func prettySize(_ *Catalog, a []plan.Expr) (text plan.Expr, _ error) {
	for i, unit := range []string{" TB", " GB", " MB", " kB", " bytes"} {
		scale := int64(1) << (40 - 10*i)
		n := plan.Cast(a[0], types.Int64).Add(scale / 2).Div(scale)
		in := plan.Call("||", n, unit)
		if i == 0 {
			text = in
		} else {
			text = plan.If(n.Lt(10240), in, text)
		}
	}
	return text, nil
}

// reference defines a cast to a type such as regclass. A constant name yields its OID, and an OID
// its name. An unknown name is an error with the given state, or null if that is empty.
func reference(names func(*Catalog) mapping, state sqlstate.Code) function {
	return function{1, 1, true, func(c *Catalog, a []plan.Expr) (plan.Expr, error) {
		m, name := names(c), a[0].Lit.Str
		if a[0].Op == plan.OpCast && a[0].Type == types.ArrowName(types.String) && a[0].Args[0].Lit.Kind == "null" {
			return plan.Cast(nil, types.Int64), nil // a parameter before it is bound
		} else if a[0].Lit.Kind != "string" {
			return m.at(a[0]), nil
		} else if oid, err := strconv.ParseInt(name, 10, 64); err == nil {
			return plan.Lit(oid), nil
		}
		if !strings.Contains(name, `"`) {
			name = strings.ToLower(name)
		}
		for i, known := range m.values {
			if strings.ReplaceAll(known.(string), `"`, "") == strings.ReplaceAll(name, `"`, "") {
				return plan.Lit(m.keys[i]), nil
			}
		}
		if state == "" {
			return plan.Cast(nil, types.Int64), nil
		}
		return plan.Expr{}, &parser.Error{State: state, Message: fmt.Sprintf("%q does not exist", name)}
	}}
}

// relationNames, schemaNames and typeNames map each OID to its names, of which the first is for
// printing.
func relationNames(c *Catalog) (m mapping) {
	for _, r := range c.relations {
		if found := c.find(r.Name); found != nil && found.oid == r.oid {
			m.add(r.oid, quote(r.Name))
		}
		m.add(r.oid, quote(r.Schema)+"."+quote(r.Name))
		for _, x := range r.indexes {
			if found := c.find(r.Name); found != nil && found.oid == r.oid {
				m.add(x.oid, quote(x.name))
			}
			m.add(x.oid, quote(r.Schema)+"."+quote(x.name))
		}
	}
	return m
}

func schemaNames(c *Catalog) (m mapping) {
	for _, name := range c.schemas {
		m.add(c.oids[name], quote(name))
	}
	return m
}

func typeNames(c *Catalog) (m mapping) {
	for _, t := range c.types {
		m.add(int64(t.OID), t.SQLName)
		m.add(int64(t.OID), t.Name)
		m.add(int64(t.OID), schemaOf(t)+"."+t.Name)
		m.add(int64(t.ArrayOID), t.SQLName+"[]")
	}
	return m
}

var plainName = regexp.MustCompile(`^[a-z_][a-z0-9_]*$`)

func quote(name string) string {
	if plainName.MatchString(name) {
		return name
	}
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}
