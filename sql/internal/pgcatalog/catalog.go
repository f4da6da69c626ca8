// Package pgcatalog generates the parts of pg_catalog and information_schema that Postgres clients
// read.
//
// They are ordinary tables, which are built when a statement names them, and functions that expand
// to expressions over constants. OIDs are bigint columns, and names are text. The OID of a relation
// is a hash of its name, so it is the same in every statement.
package pgcatalog

import (
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/sql/internal/pgtypes"
	"github.com/sabot-stream/sabot/sql/internal/settings"
	"github.com/sabot-stream/sabot/view"
)

// Relation describes a table or a view.
type Relation struct {
	Schema, Name string
	Kind         string // "table", "view" or "materialized view"
	Columns      *arrow.Schema
	Key          []string
	NotNull      []int
	Defaults     []string      // by column, in SQL; may be nil
	Query        string        // of a view
	Lengths      []int         // by column: the n of varchar(n), or 0; may be nil
	Bytes        *int64        // of the rows in memory; nil if they are elsewhere
	Building     string        // as in view.Materialized
	Indexes      []*view.Index // of the view of a job
	// Freshness reads the bucket. It is nil unless the relation is the view of a job.
	Freshness func() (view.Freshness, error)

	oid, indexOID int64   // the latter is that of the primary key
	indexes       []index // with that of the primary key
}

// Catalog is the state of a database, as one statement sees it.
type Catalog struct {
	User, Database string
	Settings       settings.Values
	// List returns the relations of the user. It is called at most once.
	List func() ([]Relation, error)

	relations []Relation
	types     []pgtypes.Type // the built-in ones, and the enums of the relations
	schemas   []string
	oids      map[string]int64 // of the schemas
	rowsErr   error            // why the rows of the table that is being built are incomplete
}

// The fixed OIDs of Postgres.
const (
	ownerOID      = 10
	catalogOID    = 11
	publicOID     = 2200
	varcharOID    = 1043
	bpcharOID     = 1042
	catalogSchema = "pg_catalog"
)

// load lists the relations, adds the system tables, and assigns the OIDs.
func (c *Catalog) load() (err error) {
	if c.oids != nil {
		return nil
	}
	if c.relations, err = c.List(); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(tables)) {
		r := Relation{Kind: "table"}
		r.Schema, r.Name, _ = strings.Cut(name, ".")
		r.Columns, _ = parseColumns(tables[name].columns)
		c.relations = append(c.relations, r)
	}
	taken := map[int64]bool{}
	assign := func(name string) int64 {
		oid := pgtypes.FirstUserOID + int64(crc32.ChecksumIEEE([]byte(name))>>2)
		for taken[oid] {
			oid++
		}
		taken[oid] = true
		return oid
	}
	c.schemas = []string{catalogSchema, "public"}
	c.oids = map[string]int64{catalogSchema: catalogOID, "public": publicOID}
	addSchema := func(name string) {
		if c.oids[name] == 0 {
			c.schemas, c.oids[name] = append(c.schemas, name), assign(name)
		}
	}
	for i := range c.relations {
		r := &c.relations[i]
		addSchema(r.Schema)
		r.oid, r.indexOID = assign(r.Schema+"."+r.Name), assign(r.Schema+"."+r.Name+" key")
		r.indexes = indexesOf(r, assign)
	}
	c.types = typesOf(c.relations)
	for _, t := range c.types {
		addSchema(schemaOf(t))
	}
	return nil
}

// path returns the schemas of the search path that exist.
func (c *Catalog) path() []string {
	return slices.DeleteFunc(c.Settings.SearchPath(), func(schema string) bool { return c.oids[schema] == 0 })
}

// find returns the relation that a name without a schema means, or nil.
func (c *Catalog) find(name string) *Relation {
	for _, schema := range slices.Concat([]string{catalogSchema}, c.path(), []string{"public"}) {
		i := slices.IndexFunc(c.relations, func(r Relation) bool { return r.Schema == schema && r.Name == name })
		if i >= 0 {
			return &c.relations[i]
		}
	}
	return nil
}

// Has reports whether there is a system table with that name.
func Has(schema, name string) bool { return tables[schema+"."+name].columns != "" }

// Table returns the rows of a table for which Has is true.
func (c *Catalog) Table(schema, name string) (arrow.RecordBatch, error) {
	t := tables[schema+"."+name]
	columns, defaults := parseColumns(t.columns)
	builder, rows := vector.NewBuilder(columns), int64(0)
	if t.rows != nil {
		if err := c.load(); err != nil {
			return nil, err
		}
		t.rows(c, func(values ...any) {
			for i, f := range columns.Fields() {
				value := defaults[i]
				if i < len(values) {
					value = values[i]
				}
				if v, ok := types.Parse(f.Type, fmt.Sprint(value)); ok && value != nil {
					builder.Append(i, v)
				} else {
					builder.AppendNull(i)
				}
			}
			rows++
		})
		if c.rowsErr != nil {
			return nil, c.rowsErr
		}
	}
	return array.NewRecordBatch(columns, builder.Build(), rows), nil
}

var columnTypes = map[string]arrow.DataType{
	"": types.String, "oid": types.Int64, "int": arrow.PrimitiveTypes.Int32, "bool": types.Boolean,
	"real": arrow.PrimitiveTypes.Float32, "bigint": types.Int64, "timestamptz": types.TimestampTZ,
	"interval": types.Interval,
}

// parseColumns reads a list of name[:type][=default]. The type defaults to text, and the default to
// null.
func parseColumns(list string) (_ *arrow.Schema, defaults []any) {
	var fields []arrow.Field
	for column := range strings.FieldsSeq(list) {
		column, value, hasDefault := strings.Cut(column, "=")
		name, typeName, _ := strings.Cut(column, ":")
		element, isList := strings.CutSuffix(typeName, "[]")
		f := arrow.Field{Name: name, Type: columnTypes[element], Nullable: true}
		if isList {
			f.Type = types.ListOf(f.Type)
		}
		fields, defaults = append(fields, f), append(defaults, nil)
		if hasDefault {
			defaults[len(defaults)-1] = value
		}
	}
	return arrow.NewSchema(fields, nil), defaults
}
