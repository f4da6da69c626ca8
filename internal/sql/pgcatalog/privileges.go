package pgcatalog

import (
	"fmt"
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/plan"
)

// The arguments of has_table_privilege and the like are an optional role, the object, and a list of
// privileges. The catalog has no other users, so the answer is always that for the session.

// isAmong reports whether the text of an array has any of the privileges of the last argument.
func (c call) isAmong(held plan.Expr) plan.Expr {
	return expand(`a::text[] && regexp_split_to_array(upper(btrim(b)), ' *, *')`, held, c.args[len(c.args)-1])
}

func (c call) relationPrivilege(argument int) plan.Expr {
	return c.isAmong(c.byRelation(argument, func(r *Relation) any { return arrayOf(r.privileges()) }))
}

func tablePrivilege(c call) plan.Expr { return c.relationPrivilege(len(c.args) - 2) }

func columnPrivilege(c call) plan.Expr {
	table, column := len(c.args)-3, len(c.args)-2
	excluded := mapping{}
	for _, r := range c.relations {
		for _, name := range r.Excluded {
			var key any = r.number(name)
			if c.isName(column) {
				key = name
			}
			excluded.add(fmt.Sprint(r.oid, " ", key), true)
		}
	}
	oid := c.byRelation(table, func(r *Relation) any { return r.oid })
	return plan.If(excluded.at(oid, c.args[column]).IsNull(), c.relationPrivilege(table), false)
}

// byObject returns a value of the object that precedes the privileges. Its row has its OID, and its
// name in the given column. As in Postgres, an unknown name is an error, but an unknown OID is not.
func (c call) byObject(kind string, rows []row, name string, value func(row) any) plan.Expr {
	i, key := len(c.args)-2, "oid"
	if c.isName(i) {
		key = name
	}
	values := mapping{}
	for _, r := range rows {
		values.add(r[key], value(r))
	}
	if !c.isName(i) {
		return values.at(c.args[i])
	}
	message := join(references[kind].noun+` "`, c.args[i], `" does not exist`)
	return orFail(values.at(c.args[i]), references[kind].missing, message)
}

func schemaPrivilege(c call) plan.Expr {
	return c.isAmong(c.byObject("regnamespace", c.namespaces(), "nspname", func(schema row) any {
		if schema["nspname"] == "public" {
			return "{USAGE,CREATE}"
		}
		return "{USAGE}"
	}))
}

func roleMembership(c call) plan.Expr {
	return c.isAmong(c.byObject("regrole", c.roles(), "rolname", func(row) any { return "{USAGE,MEMBER}" }))
}

// updatableEvents returns the bits of pg_relation_is_updatable.
func (r *Relation) updatableEvents() any {
	const updates, inserts, deletes = 4, 8, 16
	if r.Writable {
		return updates | inserts | deletes
	}
	return 0
}

func defaultACL(c call) plan.Expr {
	lists := mapping{}
	for _, role := range c.roles() {
		for kind, a := range defaultACLs {
			lists.add(kind+" "+role.text("oid"), a.text(role.text("rolname")))
		}
	}
	return lists.at(c.args[0], c.args[1])
}

// aclColumns is aclexplode, for the lists that the catalog or acldefault can return.
func aclColumns(c call) plan.Expr {
	var lists []any
	for _, column := range c.signature.list("proargnames")[1:] {
		values := mapping{}
		for _, role := range c.roles() {
			for _, a := range append(slices.Collect(maps.Values(defaultACLs)), publicSchemaACL) {
				values.add(a.text(role.text("rolname")), columnOf(a.exploded(role.int("oid")), column))
			}
		}
		message := join("aclexplode takes only the lists of the catalog, not ", asText(c.args[0]))
		lists = append(lists, orFail(values.at(c.args[0]), sqlstate.Unsupported, message))
	}
	return plan.Call("row", lists...)
}
