package pgcatalog

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// contents has the rows of the system tables that are not empty, except for sabot_views.
var contents = map[string]func(*Catalog) []row{
	"pg_am":         fixed(recorded("pg_am")),
	"pg_language":   fixed(recorded("pg_language")),
	"pg_opclass":    fixed(operatorClasses),
	"pg_opfamily":   fixed(recorded("pg_opfamily")),
	"pg_range":      fixed(recorded("pg_range")),
	"pg_tablespace": fixed(recorded("pg_tablespace")),
	"pg_proc":       fixed(supportedFunctions),

	"pg_attrdef":     (*Catalog).defaults,
	"pg_attribute":   (*Catalog).attributes,
	"pg_class":       (*Catalog).classes,
	"pg_collation":   fixed(builtInCollations),
	"pg_constraint":  (*Catalog).constraints,
	"pg_depend":      (*Catalog).dependencies,
	"pg_description": (*Catalog).descriptions,
	"pg_enum":        (*Catalog).labels,
	"pg_extension":   (*Catalog).extensions,
	"pg_index":       (*Catalog).indexes,
	"pg_indexes":     (*Catalog).indexes,
	"pg_matviews":    ofKind(materializedKind),
	"pg_namespace":   (*Catalog).namespaces,
	"pg_rewrite":     (*Catalog).rules,
	"pg_tables":      ofKind(tableKind),
	"pg_type":        func(c *Catalog) []row { return c.types },
	"pg_views":       ofKind(viewKind),

	"pg_authid":   (*Catalog).roles,
	"pg_database": (*Catalog).databases,
	"pg_roles":    (*Catalog).roles,
	"pg_settings": (*Catalog).settings,
	"pg_shadow":   (*Catalog).users,
	"pg_user":     (*Catalog).users,

	"pg_timezone_names": (*Catalog).timeZones,

	"pg_cursors":             kept(true),
	"pg_prepared_statements": kept(false),

	"pg_stat_activity":       (*Catalog).activity,
	"pg_stat_database":       (*Catalog).databases,
	"pg_stat_all_indexes":    (*Catalog).indexes,
	"pg_stat_user_indexes":   (*Catalog).indexes,
	"pg_statio_all_indexes":  (*Catalog).indexes,
	"pg_statio_user_indexes": (*Catalog).indexes,
	"pg_stat_all_tables":     (*Catalog).statistics,
	"pg_stat_user_tables":    (*Catalog).statistics,
	"pg_statio_all_tables":   (*Catalog).statistics,
	"pg_statio_user_tables":  (*Catalog).statistics,

	"character_sets":                  (*Catalog).standardDatabase,
	"information_schema_catalog_name": (*Catalog).standardDatabase,
	"enabled_roles":                   (*Catalog).standardDatabase,
	"schemata":                        (*Catalog).namespaces,
	"tables":                          (*Catalog).standardTables,
	"views":                           (*Catalog).standardViews,
	"view_table_usage":                (*Catalog).standardUsage,
	"columns":                         (*Catalog).standardColumns,
	"column_udt_usage":                (*Catalog).standardColumns,
	"element_types":                   (*Catalog).standardElements,
	"table_constraints":               (*Catalog).standardConstraints,
	"check_constraints":               (*Catalog).standardChecks,
	"constraint_table_usage":          (*Catalog).standardKeys,
	"constraint_column_usage":         (*Catalog).standardKeyColumns,
	"key_column_usage":                (*Catalog).standardKeyColumns,
	"table_privileges":                (*Catalog).standardGrants,
	"role_table_grants":               (*Catalog).standardGrants,
	"column_privileges":               (*Catalog).standardColumnGrants,
	"role_column_grants":              (*Catalog).standardColumnGrants,
}

func fixed(rows func() []row) func(*Catalog) []row { return func(*Catalog) []row { return rows() } }

// Has reports whether there is a system table with that name.
func Has(schema, name string) bool {
	d := definitions()[name]
	return d != nil && d.schema == schema
}

// systemColumns follow the columns of a table. A view has none.
var systemColumns = []arrow.Field{{Name: "tableoid", Type: types.OID}, {Name: "xmin", Type: types.System("xid")}}

// Table returns the rows of a table for which Has is true, and how many of its last columns are
// system columns. The batch needs no release.
func (c *Catalog) Table(name string) (_ arrow.RecordBatch, hidden int, _ error) {
	d := definitions()[name]
	if d.kind == tableKind {
		hidden = len(systemColumns)
	}
	if built := c.built[name]; built != nil {
		return built, hidden, nil
	}
	rows, err := c.rowsOf(name)
	if err != nil {
		return nil, 0, err
	}
	built, err := batchOf(slices.Concat(d.fields, systemColumns[:hidden]), rows, row{"tableoid": d.oid})
	if c.built == nil {
		c.built = map[string]arrow.RecordBatch{}
	}
	c.built[name] = built
	return built, hidden, err
}

// ColumnsOfTable returns the rows of information_schema.columns with a table_name. dbt asks for
// each model in turn, so listing all columns would be quadratic.
func (c *Catalog) ColumnsOfTable(name string) (arrow.RecordBatch, error) {
	if err := c.load(); err != nil {
		return nil, err
	}
	relations := slices.DeleteFunc(slices.Clone(c.relations), func(r *Relation) bool { return r.Name != name })
	return batchOf(definitions()["columns"].fields, c.standardColumnsOf(relations), nil)
}

func (c *Catalog) rowsOf(table string) ([]row, error) {
	isFreshness := table == sabotViews["name"]
	if contents[table] == nil && !isFreshness {
		return nil, nil
	}
	if err := c.load(); err != nil {
		return nil, err
	}
	if isFreshness {
		return c.jobViews()
	}
	return contents[table](c), nil
}
