package pgcatalog

import (
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/sql/internal/pgtypes"
)

// table defines a system table. Its columns are in the format of parseColumns. A row has values for
// the first columns, and the defaults in the others.
type table struct {
	columns string
	rows    func(c *Catalog, row func(...any)) // nil: none
}

var tables = map[string]table{
	"pg_catalog.pg_namespace": {`oid:oid nspname nspowner:oid=10 nspacl:[]`, func(c *Catalog, row func(...any)) {
		for _, name := range c.schemas {
			row(c.oids[name], name)
		}
	}},
	"pg_catalog.pg_class": {`oid:oid relname relnamespace:oid relkind relnatts:int relhasindex:bool relowner:oid=10
			reltype:oid=0 reloftype:oid=0 relam:oid=0 reltablespace:oid=0 reltoastrelid:oid=0 relpages:int=0
			reltuples:real=-1 relchecks:int=0 relpersistence=p relreplident=d relhasrules:bool=false
			relhastriggers:bool=false relhassubclass:bool=false relrowsecurity:bool=false
			relforcerowsecurity:bool=false relispartition:bool=false relispopulated:bool=true relacl:[] reloptions:[]
			relpartbound`, classes},
	"pg_catalog.pg_attribute": {`attrelid:oid attname attnum:int atttypid:oid attlen:int atttypmod:int attnotnull:bool
			atthasdef:bool attstorage attisdropped:bool=false attidentity= attgenerated= attcollation:oid=0
			attcompression= attstattarget:int=-1 attislocal:bool=true attinhcount:int=0 attacl:[] attoptions:[]`,
		eachAttribute(func(_ *Catalog, a attribute, row func(...any)) {
			oid, size, modifier := pgtypes.Describe(a.Type)
			if a.length > 0 {
				oid, modifier = varcharOID, int32(a.length+4)
			}
			storage := map[bool]string{true: "x", false: "p"}[size < 0]
			row(a.of.oid, a.Name, a.number, oid, size, modifier, a.notNull, a.value != nil, storage)
		})},
	"pg_catalog.pg_attrdef": {`adrelid:oid adnum:int adbin oid:oid=0`,
		eachColumn(func(_ *Catalog, a attribute, row func(...any)) {
			if a.value != nil {
				row(a.of.oid, a.number, a.value)
			}
		})},
	"pg_catalog.pg_type": {`oid:oid typname typlen:int typelem:oid typarray:oid typinput typnamespace:oid typtype=b
			typowner:oid=10 typdelim=, typrelid:oid=0 typbasetype:oid=0 typtypmod:int=-1 typnotnull:bool=false
			typcollation:oid=0 typndims:int=0 typisdefined:bool=true typdefault`, typeRows},
	"pg_catalog.pg_enum":    {`oid:oid enumtypid:oid enumsortorder:real enumlabel`, labelRows},
	"pg_catalog.pg_range":   {`rngtypid:oid rngsubtype:oid rngmultitypid:oid=0`, rangeRows},
	"pg_catalog.pg_index":   pgIndex,
	"pg_catalog.pg_indexes": pgIndexes,
	"pg_catalog.pg_am":      pgAm,
	"pg_catalog.pg_constraint": {`oid:oid conindid:oid conname connamespace:oid conrelid:oid conkey:int[] contype=p
			condeferrable:bool=false condeferred:bool=false convalidated:bool=true confrelid:oid=0 conparentid:oid=0
			confkey:int[] confupdtype confdeltype`,
		eachKey(func(c *Catalog, r Relation, numbers string, row func(...any)) {
			row(r.indexOID, r.indexOID, r.Name+"_pkey", c.oids[r.Schema], r.oid, numbers)
		})},
	"pg_catalog.pg_database": {`datname oid:oid=5 datdba:oid=10 encoding:int=6 datcollate=C datctype=C
			datlocprovider=c daticulocale datistemplate:bool=false datallowconn:bool=true datconnlimit:int=-1
			dattablespace:oid=0 datacl:[]`, func(c *Catalog, row func(...any)) { row(c.Database) }},
	"pg_catalog.pg_roles": {`oid:oid rolname rolsuper:bool=false rolcanlogin:bool=true`,
		func(c *Catalog, row func(...any)) { row(ownerOID, c.User) }},
	"pg_catalog.pg_settings": {`name setting`, func(c *Catalog, row func(...any)) {
		for _, s := range c.Settings.All() {
			row(s[0], s[1])
		}
	}},
	"pg_catalog.pg_tables":   {`schemaname tablename tableowner`, ofKind("table")},
	"pg_catalog.pg_views":    {`schemaname viewname viewowner definition`, ofKind("view")},
	"pg_catalog.pg_matviews": {`schemaname matviewname matviewowner definition`, ofKind("materialized view")},

	"pg_catalog.sabot_views": jobViews,

	"pg_catalog.pg_collation":   {columns: `oid:oid collname collnamespace:oid`},
	"pg_catalog.pg_description": {columns: `objoid:oid classoid:oid objsubid:int description`},
	"pg_catalog.pg_extension":   {columns: `oid:oid extname extnamespace:oid extversion`},
	"pg_catalog.pg_inherits":    {columns: `inhrelid:oid inhparent:oid inhseqno:int inhdetachpending:bool`},
	"pg_catalog.pg_policy": {
		columns: `oid:oid polname polrelid:oid polcmd polpermissive:bool polroles:oid[] polqual polwithcheck`},
	"pg_catalog.pg_publication":           {columns: `oid:oid pubname puballtables:bool`},
	"pg_catalog.pg_publication_namespace": {columns: `oid:oid pnpubid:oid pnnspid:oid`},
	"pg_catalog.pg_publication_rel":       {columns: `oid:oid prpubid:oid prrelid:oid prqual prattrs:int[]`},
	"pg_catalog.pg_rewrite":               {columns: `oid:oid rulename ev_class:oid ev_enabled`},
	"pg_catalog.pg_statistic_ext": {
		columns: `oid:oid stxrelid:oid stxname stxnamespace:oid stxstattarget:int stxkind:[]`},

	"information_schema.schemata": {`catalog_name schema_name schema_owner`, func(c *Catalog, row func(...any)) {
		for _, name := range c.schemas {
			row(c.Database, name, c.User)
		}
	}},
	"information_schema.tables": {`table_catalog table_schema table_name table_type`, standardTables},
	"information_schema.columns": {`table_catalog table_schema table_name column_name ordinal_position:int
			column_default is_nullable data_type udt_name numeric_precision:int numeric_scale:int
			character_maximum_length:int datetime_precision:int udt_schema
			is_identity=NO is_generated=NEVER`, eachColumn(standardColumn)},
}

func classes(c *Catalog, row func(...any)) {
	kinds := map[string]string{"table": "r", "view": "v", "materialized view": "m"}
	for _, r := range c.relations {
		row(r.oid, r.Name, c.oids[r.Schema], kinds[r.Kind], r.Columns.NumFields(), r.indexes != nil)
		for _, x := range r.indexes {
			row(x.oid, x.name, c.oids[r.Schema], "i", len(x.by), false, ownerOID, 0, 0, x.method().oid)
		}
	}
}

func ofKind(kind string) func(*Catalog, func(...any)) {
	return func(c *Catalog, row func(...any)) {
		for _, r := range c.relations {
			if r.Kind == kind {
				row(r.Schema, r.Name, c.User, r.Query)
			}
		}
	}
}

// standardTables includes materialized views, unlike Postgres: they are all that a bucket has to
// offer.
func standardTables(c *Catalog, row func(...any)) {
	for _, r := range c.relations {
		if r.Kind == "table" {
			row(c.Database, r.Schema, r.Name, "BASE TABLE")
		} else {
			row(c.Database, r.Schema, r.Name, "VIEW")
		}
	}
}

func standardColumn(c *Catalog, a attribute, row func(...any)) {
	var length any
	t, isArray := pgtypes.Of(a.Type)
	schema := schemaOf(t)
	switch {
	case isArray:
		t.Name, t.SQLName = "_"+t.Name, "ARRAY"
	case a.length > 0:
		t, _ = pgtypes.Find(varcharOID)
		length = a.length
	case types.CharLength(a.Type) > 0:
		length = types.CharLength(a.Type)
	case t.OID >= pgtypes.FirstUserOID:
		t.SQLName = "USER-DEFINED"
	}
	fraction := map[string]any{"date": 0, "time": 6, "timestamp": 6, "timestamptz": 6, "interval": 6}[t.Name]
	precision := map[string]any{"int2": 16, "int4": 32, "int8": 64, "float4": 24, "float8": 53}[t.Name]
	var scale any
	if p, s, ok := pgtypes.Digits(a.Type); ok {
		precision, scale = p, s
	} else if precision != nil && t.Name[0] == 'i' {
		scale = 0
	}
	nullable := map[bool]string{true: "NO", false: "YES"}[a.notNull]
	row(c.Database, a.of.Schema, a.of.Name, a.Name, a.number, a.value, nullable, t.SQLName, t.Name, precision, scale,
		length, fraction, schema)
}

// attribute is a column of a relation.
type attribute struct {
	arrow.Field
	of      Relation
	number  int // from 1
	length  int // of a varchar, or 0
	notNull bool
	value   any // the default in SQL, or nil
}

func eachColumn(add func(*Catalog, attribute, func(...any))) func(*Catalog, func(...any)) {
	return func(c *Catalog, row func(...any)) {
		for _, r := range c.relations {
			for i, f := range r.Columns.Fields() {
				a := attribute{Field: f, of: r, number: i + 1, notNull: slices.Contains(r.NotNull, i)}
				if r.Defaults != nil && r.Defaults[i] != "" {
					a.value = r.Defaults[i]
				}
				if r.Lengths != nil {
					a.length = r.Lengths[i]
				}
				add(c, a, row)
			}
		}
	}
}

// eachKey passes the numbers of the columns of each primary key, as a list in JSON.
func eachKey(add func(c *Catalog, r Relation, numbers string, row func(...any))) func(*Catalog, func(...any)) {
	return func(c *Catalog, row func(...any)) {
		for _, r := range c.relations {
			var numbers []string
			for _, name := range r.Key {
				numbers = append(numbers, strconv.Itoa(r.Columns.FieldIndices(name)[0]+1))
			}
			if numbers != nil {
				add(c, r, "["+strings.Join(numbers, ",")+"]", row)
			}
		}
	}
}
