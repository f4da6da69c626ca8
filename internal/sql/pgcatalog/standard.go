package pgcatalog

import (
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/internal/sql/pgtypes"
)

// standard returns the relations that information_schema lists. Unlike in Postgres, that
// includes materialized views: they are all that a bucket has, and Grafana looks nowhere else. A
// statement that reads them from pg_class, as Metabase's does, would then get each column twice.
func (c *Catalog) standard(relations []*Relation) []*Relation {
	if !c.Names("pg_class") && !c.Names("pg_matviews") {
		return relations
	}
	return slices.DeleteFunc(slices.Clone(relations), func(r *Relation) bool { return r.Kind == materializedKind })
}

func yesOrNo(b bool) string {
	if b {
		return "YES"
	}
	return "NO"
}

// standardName returns the three columns that name an object, such as table_catalog, table_schema
// and table_name.
func (c *Catalog) standardName(prefix, schema, name string) row {
	return row{prefix + "_catalog": c.Database, prefix + "_schema": schema, prefix + "_name": name}
}

func (c *Catalog) tableName(r *Relation) row { return c.standardName("table", r.Schema, r.Name) }

// standardDatabase lists the views that have a single row.
func (c *Catalog) standardDatabase() []row {
	return []row{{"catalog_name": c.Database, "role_name": c.User, "character_set_name": "UTF8",
		"character_repertoire": "UCS", "form_of_use": "UTF8", "default_collate_catalog": c.Database,
		"default_collate_schema": catalogSchema, "default_collate_name": "C"}}
}

func (c *Catalog) standardTables() (rows []row) {
	for _, r := range c.standard(c.relations) {
		kind := "VIEW"
		if r.Temporary {
			kind = "LOCAL TEMPORARY"
		} else if r.Kind == tableKind {
			kind = "BASE TABLE"
		}
		rows = append(rows, c.tableName(r).with(row{"table_type": kind, "is_insertable_into": yesOrNo(r.Writable),
			"is_typed": "NO"}))
	}
	return rows
}

func (c *Catalog) standardViews() (rows []row) {
	for _, r := range c.standard(c.relations) {
		if r.Kind != tableKind {
			rows = append(rows, c.tableName(r).with(row{"view_definition": r.viewDefinition(), "check_option": "NONE",
				"is_updatable": "NO", "is_insertable_into": "NO", "is_trigger_updatable": "NO",
				"is_trigger_deletable": "NO", "is_trigger_insertable_into": "NO"}))
		}
	}
	return rows
}

func (c *Catalog) standardUsage() (rows []row) {
	for _, r := range c.standard(c.own) {
		for _, input := range c.inputsOf(r) {
			rows = append(rows, c.standardName("view", r.Schema, r.Name).with(c.tableName(input)))
		}
	}
	return rows
}

func (c *Catalog) standardColumns() []row { return c.standardColumnsOf(c.relations) }

func (c *Catalog) standardColumnsOf(relations []*Relation) (rows []row) {
	for _, r := range c.standard(relations) {
		table := c.tableName(r).with(row{"is_self_referencing": "NO", "is_identity": "NO", "identity_cycle": "NO",
			"is_generated": "NEVER", "is_updatable": yesOrNo(r.Writable)})
		for _, a := range c.columnsOf(r) {
			column := table.with(row{"column_name": a.Name, "ordinal_position": a.number, "dtd_identifier": a.number,
				"column_default": a.initial, "is_nullable": yesOrNo(!a.notNull)})
			c.setType(column, a.typ)
			setPrecision(column, a)
			rows = append(rows, column)
		}
	}
	return rows
}

// setType sets the columns that name a type.
func (c *Catalog) setType(column, t row) {
	column["udt_catalog"], column["udt_schema"], column["udt_name"] = c.Database, schemaOfType(t), t["typname"]
	switch {
	case t["typcategory"] == "A":
		column["data_type"] = "ARRAY"
	case schemaOfType(t) != catalogSchema:
		column["data_type"] = "USER-DEFINED"
	default:
		column["data_type"] = t["sqlname"]
	}
}

// setPrecision sets the columns for the length or the digits of a type.
func setPrecision(column row, a attribute) {
	const maxStringBytes, maxCharBytes = 1 << 30, 4
	switch a.typ["typname"] {
	case "text", "varchar", "bpchar":
		column["character_octet_length"] = maxStringBytes
		if length := int(a.modifier) - lengthBytes; length > 0 {
			column["character_maximum_length"], column["character_octet_length"] = length, maxCharBytes*length
		}
	case "int2", "int4", "int8":
		column["numeric_precision"], column["numeric_precision_radix"] = 8*a.typ.int("typlen"), 2
		column["numeric_scale"] = 0
	case "float4":
		column["numeric_precision"], column["numeric_precision_radix"] = 24, 2
	case "float8":
		column["numeric_precision"], column["numeric_precision_radix"] = 53, 2
	case "numeric":
		column["numeric_precision_radix"] = 10
		if precision, scale, ok := pgtypes.Digits(a.Type); ok {
			column["numeric_precision"], column["numeric_scale"] = precision, scale
		}
	case "date":
		column["datetime_precision"] = 0
	case "time", "timestamp", "timestamptz", "interval":
		column["datetime_precision"] = min(a.modifier&anyPrecision, 6)
		column["interval_type"] = nullIfEmpty(intervalType(a.modifier))
	}
}

// standardElements lists the types of the elements of array columns.
func (c *Catalog) standardElements() (rows []row) {
	for _, r := range c.standard(c.own) {
		for _, a := range c.columnsOf(r) {
			if a.typ["typcategory"] != "A" {
				continue
			}
			element := c.standardName("object", r.Schema, r.Name).with(row{"object_type": "TABLE",
				"collection_type_identifier": a.number, "dtd_identifier": fmt.Sprint("a", a.number)})
			c.setType(element, c.typeByOID[a.typ.int("typelem")])
			rows = append(rows, element)
		}
	}
	return rows
}

func (c *Catalog) standardConstraint(r *Relation, name, kind string) row {
	return c.tableName(r).with(c.standardName("constraint", r.Schema, name)).
		with(row{"constraint_type": kind, "is_deferrable": "NO", "initially_deferred": "NO", "enforced": "YES"})
}

func (c *Catalog) standardConstraints() []row { return append(c.standardKeys(), c.standardChecks()...) }

func (c *Catalog) standardKeys() (rows []row) {
	for _, r := range c.standard(c.own) {
		if r.Key != nil {
			rows = append(rows, c.standardConstraint(r, r.indexes[0].name, "PRIMARY KEY"))
		}
	}
	return rows
}

// standardChecks lists each NOT NULL as a CHECK, as the standard does.
func (c *Catalog) standardChecks() (rows []row) {
	for _, r := range c.standard(c.own) {
		for _, a := range c.columnsOf(r) {
			if a.notNull {
				name := fmt.Sprintf("%d_%d_%d_not_null", c.schemas[r.Schema], r.oid, a.number)
				check := row{"check_clause": a.Name + " IS NOT NULL"}
				rows = append(rows, c.standardConstraint(r, name, "CHECK").with(check))
			}
		}
	}
	return rows
}

func (c *Catalog) standardKeyColumns() (rows []row) {
	for _, r := range c.standard(c.own) {
		for i, column := range r.Key {
			key := c.standardConstraint(r, r.indexes[0].name, "PRIMARY KEY")
			rows = append(rows, key.with(row{"column_name": column, "ordinal_position": i + 1}))
		}
	}
	return rows
}

func (c *Catalog) standardGrant(r *Relation, privilege string) row {
	return c.tableName(r).with(row{"grantor": c.User, "grantee": c.User, "privilege_type": privilege,
		"is_grantable": "NO", "with_hierarchy": yesOrNo(privilege == "SELECT")})
}

func (c *Catalog) standardGrants() (rows []row) {
	for _, r := range c.standard(c.own) {
		for _, privilege := range r.privileges() {
			rows = append(rows, c.standardGrant(r, privilege))
		}
	}
	return rows
}

func (c *Catalog) standardColumnGrants() (rows []row) {
	for _, r := range c.standard(c.own) {
		for _, privilege := range r.privileges() {
			if privilege == "DELETE" || privilege == "TRUNCATE" { // these apply to whole rows
				continue
			}
			for _, f := range r.Columns.Fields() {
				rows = append(rows, c.standardGrant(r, privilege).with(row{"column_name": f.Name}))
			}
		}
	}
	return rows
}
