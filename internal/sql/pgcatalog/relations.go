package pgcatalog

import (
	"slices"
)

var relationKinds = map[string]string{tableKind: "r", viewKind: "v", materializedKind: "m"}

// classes lists pg_class. relpages is always 0, or DuckDB would read ranges of pages by ctid.
func (c *Catalog) classes() (rows []row) {
	for _, r := range c.relations {
		common := row{"relnamespace": c.schemas[r.Schema], "relowner": userOID, "relpersistence": "p",
			"relispopulated": true, "relreplident": "n", "reltuples": -1}
		if r.Temporary {
			common["relpersistence"] = "t"
		}
		class := common.with(row{"oid": r.oid, "relname": r.Name, "relkind": relationKinds[r.Kind],
			"relnatts": r.Columns.NumFields(), "relhasindex": r.indexes != nil, "relhasrules": r.Kind != tableKind})
		if r.Kind != viewKind {
			class = class.with(row{"relam": heapOID, "relreplident": "d", "relfilenode": r.oid})
		}
		if r.Uncapturable { // The macros for dbt rely on this.
			class["relreplident"] = "n"
		}
		if r.Bytes != nil {
			class["reltuples"] = r.Rows
		}
		rows = append(rows, class)
		for _, x := range r.indexes {
			rows = append(rows, common.with(row{"oid": x.oid, "relname": x.name, "relkind": "i", "relam": btreeOID,
				"relnatts": len(x.by), "reltuples": class["reltuples"]}))
		}
	}
	return rows
}

// ofKind lists pg_tables, pg_views or pg_matviews.
func ofKind(kind string) func(*Catalog) []row {
	prefix := map[string]string{tableKind: "table", viewKind: "view", materializedKind: "matview"}[kind]
	return func(c *Catalog) (rows []row) {
		for _, r := range c.relations {
			if r.Kind == kind {
				rows = append(rows, row{"schemaname": r.Schema, prefix + "name": r.Name, prefix + "owner": c.User,
					"definition": r.viewDefinition(), "hasindexes": r.indexes != nil, "ispopulated": true,
					"hasrules": false, "hastriggers": false, "rowsecurity": false})
			}
		}
		return rows
	}
}

// statistics lists pg_stat_user_tables and the like. Sabot does not count accesses, so those are
// null.
func (c *Catalog) statistics() (rows []row) {
	for _, r := range c.own {
		if r.Kind != viewKind {
			rows = append(rows, row{"relid": r.oid, "schemaname": r.Schema, "relname": r.Name, "n_live_tup": r.Rows,
				"n_dead_tup": 0})
		}
	}
	return rows
}

// rules lists pg_rewrite. In Postgres, the query of a view is a rule, which has its dependencies.
func (c *Catalog) rules() (rows []row) {
	for _, r := range c.own {
		if r.Kind != tableKind {
			rows = append(rows, row{"oid": c.partOID(r, "rule"), "rulename": "_RETURN", "ev_class": r.oid,
				"ev_type": "1", "ev_enabled": "O", "is_instead": true, "ev_qual": "<>"})
		}
	}
	return rows
}

// inputsOf returns the listed relations that the query of a view names.
func (c *Catalog) inputsOf(view *Relation) []*Relation {
	if view.Query == "" || view.Inputs == nil { // the view has no SQL, or the user may not see it
		return nil
	}
	inputs := view.Inputs()
	isOther := func(r *Relation) bool { return r == view || !slices.Contains(inputs, [2]string{r.Schema, r.Name}) }
	return slices.DeleteFunc(slices.Clone(c.own), isOther)
}

// descriptions lists pg_description.
func (c *Catalog) descriptions() []row {
	// Without the comment that it expects, pg_dump writes a statement that removes it.
	rows := []row{{"objoid": publicOID, "classoid": classOf("pg_namespace"), "objsubid": 0,
		"description": "standard public schema"}}
	for _, r := range c.own {
		add := func(number int, comment string) {
			if comment != "" {
				rows = append(rows, row{"objoid": r.oid, "classoid": classOf("pg_class"), "objsubid": number,
					"description": comment})
			}
		}
		add(0, r.Comments[""])
		for i, f := range r.Columns.Fields() {
			add(i+1, r.Comments[f.Name])
		}
	}
	return rows
}
