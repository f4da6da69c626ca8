package postgres

import "github.com/sabot-stream/sabot/arrow/types"

// catalogQuery returns catalogRows as JSON. The tables are given either by a quoted name ($1), or
// by their schema and name ($2, $3). A quoted name without a schema is looked up in the schemas of $5. $4
// has the publications of the reader.
//
// It is one statement, so it sees one state of the catalog. Its cost is linear in the number of
// tables, and it does not wait for their locks. Both rule out pg_publication_tables and
// pg_partition_tree.
const catalogQuery = `
with recursive wanted as materialized (
	select n, case when quoted <> '' and schema = '' then (
		select found::oid from unnest($5::text[]) with ordinality p(schema, k),
			to_regclass(quote_ident(p.schema) || '.' || quoted) found where found is not null order by k limit 1)
	when quoted <> '' then to_regclass(quoted)::oid else (
		select oid from pg_class where relname = u.name::name and relkind in ('r', 'p') and not relispartition
			and relnamespace = (select oid from pg_namespace where nspname = u.schema::name)) end as oid
	from unnest($1::text[], $2::text[], $3::text[]) with ordinality u(quoted, schema, name, n)
), below as (
	select oid from wanted union select inhrelid from pg_inherits join below on inhparent = oid
), above as (
	select oid from wanted union select inhparent from pg_inherits join above on inhrelid = oid
), family as materialized (
	select c.*, c.oid in (select oid from wanted) as wanted from pg_class c
	where c.oid = any (array(table below union table above)) and c.relkind in ('r', 'p', 'f', 'v')
), used as materialized (
	select distinct atttypid, atttypmod, attcollation from pg_attribute
	where attrelid = any (array(select oid from wanted)) and attnum > 0 and not attisdropped
), ` + typesClause + `
select json_build_object(
	'server', current_setting('server_version_num')::int, 'standby', pg_is_in_recovery(),
	'nextxid', pg_snapshot_xmax(pg_current_snapshot())::text::numeric % 4294967296,
	'creates', has_database_privilege(current_database(), 'create'),
	'wanted', array(select coalesce(oid::bigint, 0) from wanted order by n),
	'relations', (select json_agg(r) from (` + relationsQuery + `) r),
	'types', (select json_agg(t) from (` + typesQuery + `) t),
	'collations', (select json_agg(k) from (` + collationsQuery + `) k),
	'publications', (select json_agg(p) from (` + publicationsQuery + `) p))::text`

// catalogRows is the result of catalogQuery.
type catalogRows struct {
	Server       int
	Standby      bool
	NextXID      uint32
	Creates      bool          // the user may create publications
	Wanted       []uint32      // by requested table; 0 if it does not exist
	Relations    []relationRow // these tables, and their ancestors and descendants
	Types        []typeRow
	Collations   []serverCollation
	Publications []publicationRow
}

// relationsQuery returns relationRows.
//
// CREATE TABLE ... PARTITION OF writes user and system columns to pg_attribute in one command,
// whereas ATTACH PARTITION updates every user column later. The query uses this to distinguish
// them.
const relationsQuery = `
select c.oid::bigint, c.relfilenode::bigint as file, c.reltoastrelid::bigint as toast, n.nspname as schema,
	c.relnamespace::bigint as schemaid, c.relname as name, c.oid::regclass::text as display, c.relkind as kind,
	c.relpersistence = 'p' as logged, c.relispartition as ispartition, c.relreplident as replica,
	pg_get_expr(c.relpartbound, 0) as bound,
	(select json_build_object('column', attname, 'list', partstrat = 'l') from pg_partitioned_table
		join pg_attribute on attrelid = partrelid and attnum = partattrs[0] and attcollation = partcollation[0]
		join pg_opclass k on k.oid = partclass[0] and opcdefault where partrelid = c.oid and partnatts = 1) as partitioning,
	c.relnatts as attributes, row_security_active(c.oid) as rowsecurity, pg_has_role(c.relowner, 'usage') as owned,
	has_table_privilege(c.oid, 'select') and has_schema_privilege(n.oid, 'usage') as readable,
	pg_get_userbyid(c.relowner) as owner, c.relrowsecurity as hasrowsecurity,
	greatest(c.reltuples, 0)::bigint as rows, current_setting('block_size')::bigint *
		(c.relpages::bigint + coalesce((select relpages from pg_class where oid = c.reltoastrelid), 0)) as bytes,
	c.relispartition and not exists (select from pg_attribute a join pg_attribute s using (attrelid)
		where attrelid = c.oid and a.attnum > 0 and s.attnum = -1 and a.xmin = s.xmin and a.cmin = s.cmin) as attached,
	(select json_agg(x) from (
		select inhparent::bigint as oid, xmin::text as version from pg_inherits where inhrelid = c.oid) x) as parents,
	array(select xmin::text from pg_depend where classid = 'pg_class'::regclass and objid = c.oid and objsubid = 0
		and (refclassid = 'pg_namespace'::regclass or c.relispartition
			and refobjid = (select min(inhparent) from pg_inherits where inhrelid = c.oid)) order by refobjid) as path,
	(select json_agg(x) from (
		select attname as name, attnum as n, xmin::text as v, atttypid::bigint as type, atttypmod as mod,
			attndims as dims, attcollation::bigint as coll, attnotnull as required, atthasmissing as filled
		from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped and (c.wanted or atthasmissing)
		order by attnum) x) as columns,
	(select json_agg(x) from (` + expressionsQuery + `) x) as expressions,
	(select json_agg(x) from (
		select i.indisprimary as primary, i.indisreplident as identity,
			(select relname from pg_class where oid = i.indexrelid) as name,
			case when c.relreplident = 'f' then coalesce((select oid from pg_constraint
				where conrelid = c.oid and conindid = i.indexrelid and contype in ('p', 'u')), i.indexrelid)::bigint
				end as id,
			array(select (select attname from pg_attribute where attrelid = c.oid and attnum = i.indkey[k])
				from generate_series(0, i.indnkeyatts - 1) k order by k) as columns
		from pg_index i where i.indrelid = c.oid and i.indisunique and i.indisvalid and i.indimmediate
			and i.indpred is null and i.indexprs is null order by i.indexrelid) x) as indexes,
	(select json_agg(x) from (
		select oid::bigint, prpubid::bigint as publication, prattrs::int2[] as columns, prqual is not null as filtered
		from pg_publication_rel where prrelid = c.oid) x) as entries
from family c, lateral (select oid, nspname from pg_namespace where oid = c.relnamespace offset 0) n`

// relationRow is a row of pg_class, with the rows that belong to it.
type relationRow struct {
	OID uint32
	storage
	Schema, Name, Display string
	SchemaID              uint32
	Kind, Replica         string
	Logged, IsPartition   bool
	Attached              bool // as in child
	Attributes            int
	Bound                 string
	Partitioning          struct {
		Column string
		List   bool
	}
	RowSecurity     bool
	HasRowSecurity  bool
	Owned, Readable bool
	Owner           string
	Rows, Bytes     int64
	Path            []string // see publicationLink
	Parents         []struct {
		OID     uint32
		Version string
	}
	Columns     []columnRow // only the Filled columns if the table was not requested
	Expressions []expression
	Indexes     []indexRow
	Entries     []entryRow
}

// columnRow is a row of pg_attribute.
type columnRow struct {
	Name     string `json:"name"`
	Number   int    `json:"n"`
	Version  string `json:"v"`
	Type     uint32 `json:"type"`
	Modifier int32  `json:"mod"`
	Dims     int    `json:"dims"`
	Coll     uint32 `json:"coll"`
	Required bool   `json:"required"`
	Filled   bool   `json:"filled"` // it was added with a default, which older rows have without storing it
}

// indexRow is an unconditional unique index on plain columns.
type indexRow struct {
	Name              string
	Columns           []string
	Primary, Identity bool
	ID                uint32 // under the replica identity full: the OID of its constraint, or else its own
}

// entryRow is a row of pg_publication_rel.
type entryRow struct {
	OID, Publication uint32
	Columns          []int // nil without a column list
	Filtered         bool
}

// typesClause resolves domains, both in the types of the columns and in their elements.
const typesClause = `types as (
	select distinct atttypid as type, atttypmod as declared, atttypid as oid, atttypmod as modifier from used
	union all
	select type, declared, t.typbasetype, t.typtypmod from types join pg_type t using (oid) where t.typtype = 'd'
), elements as (
	select type, declared, t.typelem as oid, modifier from types join pg_type t using (oid)
		where t.typtype <> 'd' and t.typoutput = 'array_out'::regproc
	union all
	select type, declared, t.typbasetype, t.typtypmod from elements join pg_type t using (oid) where t.typtype = 'd'
)`

// typesQuery returns typeRows.
const typesQuery = `
select type::bigint, declared, element, format_type(type, declared) as sql, t.oid::bigint as base, modifier as mod,
	t.typdelim as delimiter, (` + equalityQuery + `) as equality,
	case when t.typname = 'citext' and t.typtype = 'b' then 'citext' else t.typtype::text end as kind,
	case s.nspname when 'pg_catalog' then format_type(t.oid, modifier)
		else format('%I.%I', s.nspname, t.typname) end as typename,
	(select json_agg(json_build_object('text', enumlabel, 'order', enumsortorder::float8) order by enumsortorder)
		from pg_enum where enumtypid = t.oid) as enum,
	array(select xmin::text::bigint from pg_enum where enumtypid = t.oid order by enumsortorder) as namers,
	array(select l.oid || '.' || l.xmin::text from pg_enum l where l.enumtypid = t.oid
		union all
		select string_agg(f.attnum::text, ',' order by f.attnum) from pg_attribute f
		where f.attrelid = t.typrelid and not f.attisdropped having count(*) > 0) as labels,
	case when t.typtype in ('c', 'r', 'm') or element and t.typelem <> 0
		then array(` + nestedQuery + `) end as nested
from (select *, false as element from types union all select *, true from elements) x
join pg_type t using (oid) join pg_namespace s on s.oid = t.typnamespace where t.typtype <> 'd'`

// nestedQuery follows the type t through fields, elements, domains and ranges. It returns a version
// for each enum, label and composite type that it reaches.
//
// The server refuses to alter the type of a field in use, and never reuses its number. Counting all
// fields and the dropped fields thus reveals any change, even one that was undone.
const nestedQuery = `
with recursive reached(oid) as (
	select t.oid
	union
	select part from reached r, lateral (
		select unnest(array[typbasetype, typelem] ||
			array(select atttypid from pg_attribute where attrelid = typrelid and attnum > 0))
		from pg_type where oid = r.oid
		union all select rngsubtype from pg_range where rngtypid = r.oid
		union all select rngtypid from pg_range where rngmultitypid = r.oid) parts(part)
	where part <> 0
)
select version from reached r, lateral (
	select oid || ':' || (select count(*) || '-' || count(*) filter (where attisdropped) from pg_attribute
		where attrelid = typrelid and attnum > 0)
	from pg_type where oid = r.oid and typtype in ('c', 'e')
	union all select oid || '.' || xmin::text from pg_enum where enumtypid = r.oid) versions(version)
order by 1`

// typeKey identifies a type as a column declares it, or the type of its elements.
type typeKey struct {
	Type     uint32
	Declared int32 // the modifier
	Element  bool
}

type typeRow struct {
	typeKey
	baseType
	SQL       string
	Delimiter string
	Equality  equality
	Enum      []types.Label
	Namers    []uint32
	Labels    []string
	Nested    []string
}

// publicationsQuery returns publicationRows for the reader's publications, and for any publication
// with a column list.
const publicationsQuery = `
select p.oid::bigint, p.pubname as name, p.oid || '.' || p.xmin::text as version,
	p.pubname = any ($4::text[]) as read, pg_has_role(p.pubowner, 'usage') as owned,
	p.pubinsert and p.pubupdate and p.pubdelete and p.pubtruncate as operations, p.pubinsert as inserts,
	p.pubupdate or p.pubdelete as needsidentity, p.pubviaroot as viaroot, p.puballtables as alltables,
	to_jsonb(p) ->> 'pubgencols' = 's' as stored, coalesce(r.entries, 0) as entries,
	r.listed or r.filtered as restricted,
	(select json_object_agg(pnnspid::bigint, oid::bigint) from pg_publication_namespace where pnpubid = p.oid)
		as schemas
from pg_publication p left join (
	select prpubid, count(*) as entries, bool_or(prattrs is not null) as listed, bool_or(prqual is not null) as filtered
	from pg_publication_rel group by 1) r on r.prpubid = p.oid
where p.pubname = any ($4::text[]) or r.listed`

type publicationRow struct {
	OID           uint32
	Name, Version string
	Read, Owned   bool
	NeedsIdentity bool // it has updates or deletes
	publicationOptions
	Entries int
	Schemas map[uint32]uint32 // by schema: the OID of its entry
}

// publicationOptions describes a publication as a whole.
type publicationOptions struct {
	Operations bool // it has all of insert, update, delete and truncate
	Inserts    bool
	ViaRoot    bool
	Stored     bool // it has stored generated columns
	Restricted bool // it has a column list or a row filter
	AllTables  bool
}
