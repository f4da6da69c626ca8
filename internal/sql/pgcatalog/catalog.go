package pgcatalog

import (
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/strfunc"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/pgtypes"
	"github.com/sabot-stream/sabot/internal/sql/settings"
	"github.com/sabot-stream/sabot/view"
)

// Relation describes a table or a view.
type Relation struct {
	Schema, Name  string
	Kind          string // "table", "view" or "materialized view"
	Columns       *arrow.Schema
	Key           []string
	NotNull       []int
	Excluded      []string          // the columns that a mirror withholds, for which nobody has a privilege
	Defaults      []string          // by column, in SQL; may be nil
	Query         string            // of a view; empty if it has none, or the user may not see it
	Comments      map[string]string // by column; its own is under ""
	Lengths       []int             // by column: the n of varchar(n), or 0; may be nil
	Modifiers     map[string]int32  // as in view.Materialized
	Bytes         *int64            // of the rows in memory or in the bucket; nil if they are elsewhere
	Rows          int64             // an estimate; unknown if Bytes is nil
	Temporary     bool              // it ends with the session
	Writable      bool              // the user may change its rows
	Uncapturable  bool              // it is a table of a mirror that no materialized view can read
	Building      string            // as in view.Materialized
	Failure       string            // likewise, as far as the user may see it
	Indexes       []*view.Index     // of the view of a job
	Watermark     view.Watermark    // likewise
	Omitted       view.Omitted      // likewise
	CPUShare      *float64          // as in checkpoint.WorkShares; nil: unknown
	StateWarnings []string          // as in view.Materialized
	JobView       string            // the name by which its job knows a materialized view
	// Inputs returns the schemas and names of the relations that Query names. It may be nil.
	Inputs func() [][2]string
	// Freshness reads the bucket. It is nil unless the relation is the view of a job.
	Freshness func() (view.Freshness, error)

	oid     int64
	indexes []index     // a primary key comes first
	system  *definition // nil for a relation of the user
}

// Listing holds the objects that a user sees.
type Listing struct {
	Relations []Relation
	Schemas   []string // may omit the schemas of Relations
	Databases []string // may omit the session's database
	Path      []string // the search path, with the schemas that it implies
}

// index is a primary key, or a secondary index of a job's view.
type index struct {
	oid       int64
	name      string
	by        []plan.Order
	isPrimary bool
	isUnique  bool
	isValid   bool // queries can use it
}

// KeptStatement describes a prepared statement or a cursor of the session.
type KeptStatement struct {
	Name, Text string
	Created    time.Time
	IsCursor   bool

	Holdable, Binary, Scrollable bool // of a cursor

	Parameters []arrow.DataType // of a prepared statement
	FromSQL    bool             // it comes from PREPARE
}

// Catalog is the state of a database, as one statement sees it. It is not safe for concurrent use.
type Catalog struct {
	User, Database string
	ProcessID      uint32    // of the session
	Started        time.Time // of the server
	Now            time.Time // of the statement
	Settings       settings.Values
	Statement      string                 // its text
	Kept           func() []KeptStatement // may be nil
	Activities     func() []Activity      // nil: there is only this session
	// Names reports whether the statement has a table of that name in any FROM.
	Names func(table string) bool
	// List returns the relations of the user. Once it has succeeded, it is not called again.
	List func() (Listing, error)

	jobs       []string            // as in Listing.Databases
	relations  []*Relation         // the user's relations, then the system tables
	own        []*Relation         // only the former
	byName     map[[2]string]int64 // the OIDs of relations and indexes, by schema and name
	types      []row               // of pg_type, with the further column sqlname
	typeByOID  map[int64]row
	ownTypes   []pgtypes.Type
	schemas    map[string]int64             // OIDs by name
	lookupPath []string                     // the schemas in which a name without one is looked up
	taken      map[int64]string             // the name of the object with each OID; see oidOf
	built      map[string]arrow.RecordBatch // by name of a system table
}

// load lists the relations, adds the system tables, and assigns the OIDs.
func (c *Catalog) load() error {
	if c.schemas != nil {
		return nil
	}
	listed, err := c.List()
	if err != nil {
		return err
	}
	c.schemas = map[string]int64{catalogSchema: catalogOID, "public": publicOID, standardSchema: standardOID}
	c.taken = map[int64]string{}
	c.byName = map[[2]string]int64{}
	c.jobs = listed.Databases
	for _, schema := range listed.Schemas {
		c.schemaOID(schema)
	}
	for _, r := range listed.Relations {
		r.oid = c.oidOf(r.qualifiedName())
		r.indexes = c.indexesOf(&r)
		c.add(&r)
	}
	c.own = slices.Clip(c.relations)
	for _, name := range slices.Sorted(maps.Keys(definitions())) {
		d := definitions()[name]
		c.add(&Relation{Schema: d.schema, Name: name, Kind: d.kind, Columns: arrow.NewSchema(d.fields, nil),
			oid: d.oid, system: d})
	}
	c.ownTypes = ownTypesOf(c.own)
	c.types = typeRows(c.ownTypes, c.schemaOID)
	c.typeByOID = map[int64]row{}
	for _, t := range c.types {
		c.typeByOID[t.int("oid")] = t
	}
	c.lookupPath = slices.DeleteFunc(listed.Path, func(schema string) bool { return c.schemas[schema] == 0 })
	if !slices.Contains(c.lookupPath, catalogSchema) {
		c.lookupPath = slices.Insert(c.lookupPath, 0, catalogSchema)
	}
	return nil
}

func (c *Catalog) add(r *Relation) {
	c.schemaOID(r.Schema)
	c.relations = append(c.relations, r)
	for _, x := range r.indexes {
		c.byName[[2]string{r.Schema, x.name}] = x.oid
	}
	c.byName[[2]string{r.Schema, r.Name}] = r.oid
}

func hashOID(name string) uint32 { return pgtypes.FirstUserOID + crc32.ChecksumIEEE([]byte(name))>>2 }

// RelationOID returns the OID of a user's relation without listing the others. It ignores hash collisions.
func RelationOID(schema, name string) uint32 {
	return hashOID((&Relation{Schema: schema, Name: name}).qualifiedName())
}

// oidOf returns the OID of the object with a unique name.
func (c *Catalog) oidOf(name string) int64 {
	oid := int64(hashOID(name))
	for c.taken[oid] != "" && c.taken[oid] != name {
		oid++
	}
	c.taken[oid] = name
	return oid
}

// partOID returns the OID of an object that belongs to a relation, such as its "key" or its "rule".
func (c *Catalog) partOID(r *Relation, part string) int64 {
	return c.oidOf(r.qualifiedName() + " " + part)
}

// schemaOID returns the OID of a schema, which it adds if necessary.
func (c *Catalog) schemaOID(name string) int64 {
	if c.schemas[name] == 0 {
		c.schemas[name] = c.oidOf(quote(name))
	}
	return c.schemas[name]
}

func (c *Catalog) indexesOf(r *Relation) (all []index) {
	if r.Key != nil {
		key := index{oid: c.partOID(r, "key index"), name: r.Name + "_pkey", isPrimary: true, isValid: true}
		for _, column := range r.Key {
			key.by = append(key.by, plan.Order{Column: column})
		}
		all = append(all, key)
	}
	for _, x := range r.Indexes {
		all = append(all, index{oid: c.partOID(r, "index "+x.Name), name: x.Name, by: x.By, isValid: x.Ready,
			isUnique: x.Unique})
	}
	return all
}

// path returns the schemas of the search path that exist.
func (c *Catalog) path() []string {
	return slices.DeleteFunc(c.Settings.SearchPath(), func(schema string) bool { return c.schemas[schema] == 0 })
}

func (r *Relation) qualifiedName() string { return quote(r.Schema) + "." + quote(r.Name) }

// number returns the position of a column, counting from 1.
func (r *Relation) number(column string) int { return r.Columns.FieldIndices(column)[0] + 1 }

// viewDefinition returns the query of a view between a space and a semicolon, which pg_dump
// removes.
func (r *Relation) viewDefinition() any {
	if r.Query != "" {
		return " " + r.Query + ";"
	}
	if r.Kind == tableKind || r.system != nil {
		return nil
	}
	// pg_dump fails for a view without a definition.
	var columns []string
	for _, f := range r.Columns.Fields() {
		columns = append(columns, "NULL::"+types.SQLName(f.Type)+" AS "+quote(f.Name))
	}
	return " SELECT " + strings.Join(columns, ", ") + " WHERE false /* the query is not SQL, or needs more grants */;"
}

func quote(name string) string { return strfunc.QuoteIdentifier(name) }

// ownTypesOf returns the enums and citext, if they are in the columns of relations.
func ownTypesOf(relations []*Relation) (all []pgtypes.Type) {
	for _, r := range relations {
		for _, f := range r.Columns.Fields() {
			all = appendOwnTypes(all, f.Type)
		}
	}
	return all
}
