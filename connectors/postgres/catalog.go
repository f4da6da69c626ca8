package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
)

// definition is the part of the system catalog on which a snapshot and the log after it depend. The
// log has no DDL, so each position stores a definition, and the reader compares it with the current
// one.
//
// A version is the xmin of a catalog row. Versions and object ids reveal a change even if it was
// undone while the job was down.
type definition struct {
	OID uint32 `json:"oid"`
	storage
	Key         []string        `json:"key,omitempty"`
	Constraints []uint32        `json:"constraints,omitempty"` // on the key, for the replica identity full
	Columns     []sourceColumn  `json:"columns"`
	Partitions  []partition     `json:"partitions,omitempty"`
	Publication publicationLink `json:"publication"`
}

// storage identifies the files of a table.
type storage struct {
	File  uint32 `json:"file"`            // relfilenode, which a rewrite or TRUNCATE changes
	Toast uint32 `json:"toast,omitempty"` // OID of the TOAST table; 0 if there is none
}

// maybeUnloggedSince reports whether the table may have been unlogged for a while. SET UNLOGGED
// replaces both the file and the TOAST table, whereas TRUNCATE and VACUUM FULL keep the latter.
func (s storage) maybeUnloggedSince(old storage) bool {
	return s.File != old.File && (s.Toast == 0 || s.Toast != old.Toast)
}

type sourceColumn struct {
	Name    string `json:"name"`
	Number  int    `json:"n"`
	Version string `json:"v"`
	Type    uint32 `json:"type"`
	baseType
	Element *arrayElement `json:"element,omitempty"` // nil unless it is an array

	// In an array, these describe the elements.
	Enum             []types.Label `json:"enum,omitempty"`
	Labels           []string      `json:"labels,omitempty"`    // versions of an enum's labels, or a composite type's fields
	Collation        string        `json:"collation,omitempty"` // for types.WithCollation
	Nondeterministic bool          `json:"nondeterministic,omitempty"`

	Generated uint32   `json:"generated,omitempty"` // the OID of a generated column's expression
	Inputs    []string `json:"inputs,omitempty"`    // the columns in that expression
}

// partition is a partition at any depth.
type partition struct {
	OID uint32 `json:"oid"`
	storage
	Version string `json:"v"` // of its attachment
}

// publicationLink identifies the way in which a publication includes a table.
type publicationLink struct {
	Version string   `json:"v"`                 // empty: the publication does not exist
	Members []uint32 `json:"members,omitempty"` // its entries for the table, its ancestors or its schema
	// Path has the versions of the catalog rows that place the table in its parents and schemas.
	Path string `json:"path,omitempty"`
}

func (d *definition) column(name string) *sourceColumn {
	if i := slices.IndexFunc(d.Columns, func(c sourceColumn) bool { return c.Name == name }); i >= 0 {
		return &d.Columns[i]
	}
	return nil
}

// withInputs returns the names of some columns, and of those from which any of them is generated.
func (d *definition) withInputs(names ...[]string) []string {
	all := slices.Concat(names...)
	for _, c := range d.Columns {
		if slices.Contains(all, c.Name) {
			all = append(all, c.Inputs...) // an input is never generated itself
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (d *definition) partition(oid uint32) *partition {
	if i := slices.IndexFunc(d.Partitions, func(p partition) bool { return p.OID == oid }); i >= 0 {
		return &d.Partitions[i]
	}
	return nil
}

// catalog is the current definition of a table, with the facts that decide whether it can be
// captured.
type catalog struct {
	definition
	table *table

	Collations  map[string]*serverCollation // by column; the empty name has the database's default
	Expressions map[string]expression       // by generated column

	KeyIDs      map[string]uint32 // by unique index: the OID of its constraint, or else its own
	Server      int               // the server's version, such as 180001
	Standby     bool
	Partitioned bool
	Logged      bool // an ordinary or partitioned table that is neither unlogged nor temporary
	RowSecurity bool // policies apply to this user
	Children    []child
	Listed      string // a publication of updates or deletes with a column list for the table or a relative
	Shadowed    string // a publication of the reader that reports the table's changes as an ancestor's

	Operations bool // the publication has all of insert, update, delete and truncate
	Inserts    bool
	ViaRoot    bool
	Stored     bool // it has stored generated columns
	Restricted bool // it has a column list or a row filter
	Shared     bool // it has other tables, or may get them without being altered
	AllTables  bool
	Entry      uint32    // the publication's entry that names the table itself; 0 if there is none
	Published  *struct { // nil: the publication does not include the table
		Attnames  []string
		Rowfilter string
	}
}

// child is a partition at any depth, or a table that inherits from the captured one.
type child struct {
	OID      uint32
	Name     string
	Leaf     bool
	Logged   bool
	Full     bool     // its replica identity is the whole row
	Identity []string // otherwise these columns
	Attached bool     // it was created as a separate table, so it may have rows that were never published
}

// catalogQuery returns a catalog as JSON, given the table, its publication and all publications of
// the reader.
//
// CREATE TABLE ... PARTITION OF writes user and system columns to pg_attribute in one command,
// whereas ATTACH PARTITION updates every user column later. The query uses this to distinguish
// them.
const catalogQuery = `
with recursive children as (
	select inhrelid as oid, xmin::text as version from pg_inherits where inhparent = $1::bigint::oid
	union all
	select i.inhrelid, i.xmin::text from pg_inherits i join children c on i.inhparent = c.oid
), types as (
	select attnum, atttypid as oid, atttypmod as modifier from pg_attribute
		where attrelid = $1::bigint::oid and attnum > 0
	union all
	select attnum, t.typbasetype, t.typtypmod from types join pg_type t using (oid) where t.typtype = 'd'
), elements as (
	select attnum, t.typelem as oid, modifier from types join pg_type t using (oid)
		where t.typtype <> 'd' and t.typoutput = 'array_out'::regproc
	union all
	select attnum, t.typbasetype, t.typtypmod from elements join pg_type t using (oid) where t.typtype = 'd'
), bases as (
	select attnum, element, t.oid, modifier, t.typrelid, t.typdelim::text as delimiter,
		case when t.typname = 'citext' and t.typtype = 'b' then 'citext' else t.typtype::text end as kind,
		case s.nspname when 'pg_catalog' then format_type(t.oid, modifier)
			else format('%I.%I', s.nspname, t.typname) end as name
	from (select *, false as element from types union all select *, true from elements) x
	join pg_type t using (oid) join pg_namespace s on s.oid = t.typnamespace where t.typtype <> 'd'
), ancestors as (select relid::oid as oid from pg_partition_ancestors($1::bigint::oid) where relid <> $1::bigint::oid)
select json_build_object(
	'oid', c.oid::bigint, 'file', c.relfilenode::bigint, 'toast', c.reltoastrelid::bigint,
	'partitioned', c.relkind = 'p', 'server', current_setting('server_version_num')::int,
	'standby', pg_is_in_recovery(),
	'logged', c.relkind in ('r', 'p') and c.relpersistence = 'p', 'rowsecurity', row_security_active(c.oid),
	'columns', (select json_agg(json_build_object(
			'name', a.attname, 'n', a.attnum, 'v', a.xmin::text, 'type', a.atttypid::bigint,
			'base', t.oid::bigint, 'typename', t.name, 'kind', t.kind, 'mod', t.modifier,
			'element', case when e.oid is not null then json_build_object('base', e.oid::bigint, 'typename', e.name,
				'kind', e.kind, 'mod', e.modifier, 'delim', e.delimiter, 'dims', a.attndims) end,
			'enum', (select json_agg(json_build_object('text', enumlabel, 'order', enumsortorder::float8)
				order by enumsortorder) from pg_enum where enumtypid = coalesce(e.oid, t.oid)),
			'labels', array(
				select l.oid || '.' || l.xmin::text from pg_enum l where l.enumtypid = coalesce(e.oid, t.oid)
				union all
				select string_agg(f.attnum::text, ',' order by f.attnum) from pg_attribute f
				where f.attrelid = coalesce(e.typrelid, t.typrelid) and not f.attisdropped having count(*) > 0),
			'generated', g.oid::bigint, 'inputs', array(select distinct i.attname from pg_depend d
				join pg_attribute i on i.attrelid = d.refobjid and i.attnum = d.refobjsubid
				where d.classid = 'pg_attrdef'::regclass and d.objid = g.oid and d.refclassid = 'pg_class'::regclass
					and i.attrelid = c.oid and i.attnum <> a.attnum order by 1)) order by a.attnum)
		from pg_attribute a join bases t on t.attnum = a.attnum and not t.element
		left join bases e on e.attnum = a.attnum and e.element
		left join pg_attrdef g on g.adrelid = a.attrelid and g.adnum = a.attnum and a.attgenerated <> ''
		where a.attrelid = c.oid and not a.attisdropped),
	'collations', (` + collationsQuery + `),
	'expressions', (` + expressionsQuery + `),
	'keyids', (select json_object_agg(k.relname, coalesce(u.oid, k.oid)::bigint)
		from pg_index i join pg_class k on k.oid = i.indexrelid
		left join pg_constraint u on u.conindid = k.oid and u.contype in ('p', 'u')
		where i.indrelid = c.oid and i.indisunique and c.relreplident = 'f'),
	'partitions', (select json_agg(json_build_object('oid', oid::bigint, 'file', k.relfilenode::bigint, 'v', version,
			'toast', k.reltoastrelid::bigint) order by oid) from children join pg_class k using (oid)),
	'children', (select json_agg(json_build_object(
			'oid', k.oid::bigint, 'name', k.oid::regclass::text, 'leaf', k.relkind <> 'p',
			'logged', k.relkind = 'r' and k.relpersistence = 'p', 'full', k.relreplident = 'f',
			'identity', array(select a.attname from pg_index i
				join pg_attribute a on a.attrelid = i.indrelid and a.attnum = any (i.indkey[0:i.indnkeyatts - 1])
				where i.indrelid = k.oid and i.indisvalid and i.indimmediate
					and (i.indisreplident or k.relreplident = 'd' and i.indisprimary)),
			'attached', not exists (select from pg_attribute a join pg_attribute s using (attrelid)
				where attrelid = k.oid and a.attnum > 0 and s.attnum = -1 and a.xmin = s.xmin and a.cmin = s.cmin)))
		from children join pg_class k using (oid)),
	'listed', (select min(o.pubname::text) from pg_publication o join pg_publication_rel r on r.prpubid = o.oid
		where (o.pubupdate or o.pubdelete) and to_jsonb(r) ->> 'prattrs' is not null
			and (r.prrelid = c.oid or r.prrelid in (table ancestors) or r.prrelid in (select oid from children))),
	'shadowed', (select min(t.pubname::text) from ancestors join pg_class k using (oid)
		join pg_namespace s on s.oid = k.relnamespace
		join pg_publication_tables t on t.tablename = k.relname and t.schemaname = s.nspname
		where c.relispartition and t.pubname = any ($3::text[])),
	'publication', json_build_object('v', p.oid || '.' || p.xmin::text, 'members', array(
		select objid::bigint from pg_depend d join pg_depend e using (classid, objid)
		where d.refclassid = 'pg_publication'::regclass and d.refobjid = p.oid
			and (e.refobjid in (c.oid, n.oid) or e.refobjid in (select oid from ancestors)) group by 1 order by 1),
		'path', (select string_agg(xmin::text, '.' order by objid, refobjid) from pg_depend
			where classid = 'pg_class'::regclass and objid = any (c.oid || array(table ancestors))
				and (refclassid = 'pg_namespace'::regclass or refobjid in (table ancestors) and objsubid = 0))),
	'entry', (select oid::bigint from pg_publication_rel where prpubid = p.oid and prrelid = c.oid),
	'operations', p.pubinsert and p.pubupdate and p.pubdelete and p.pubtruncate, 'inserts', p.pubinsert,
	'viaroot', p.pubviaroot, 'alltables', p.puballtables, 'stored', to_jsonb(p) ->> 'pubgencols' = 's',
	'restricted', exists (select from pg_publication_rel r where prpubid = p.oid
		and coalesce(to_jsonb(r) ->> 'prattrs', to_jsonb(r) ->> 'prqual') is not null),
	'shared', p.puballtables or exists (select from pg_depend d where d.refclassid = 'pg_publication'::regclass
		and d.refobjid = p.oid and d.objid not in (select oid from pg_publication_rel where prrelid = c.oid)),
	'published', (select to_json(t) from pg_publication_tables t
		where t.pubname = $2 and t.schemaname = n.nspname and t.tablename = c.relname limit 1))::text
from pg_class c join pg_namespace n on n.oid = c.relnamespace left join pg_publication p on p.pubname = $2
where c.oid = $1::bigint::oid`

// readCatalog returns the catalog of the source's table. Publications lists all publications of its
// reader.
func (s Source) readCatalog(ctx context.Context, db *pgx.Conn, publications []string) (*catalog, error) {
	// Concurrent DDL may fail an attempt. A transaction does not survive that.
	const attempts = 5
	for attempt := 1; ; attempt++ {
		c, err := s.queryCatalog(ctx, db, publications)
		if !errors.Is(err, errCatalog) || attempt == attempts || db.IsClosed() || db.PgConn().TxStatus() != 'I' {
			return c, err
		}
	}
}

var errCatalog = errors.New("read the definition")

func (s Source) queryCatalog(ctx context.Context, db *pgx.Conn, publications []string) (*catalog, error) {
	t, err := describe(ctx, db, s.Table)
	if err != nil {
		return nil, err
	}
	if t == nil {
		return nil, invalid("table %s does not exist in %s, or user %s cannot access its schema. If it was renamed, "+
			"rename it back, or change the job and start it with --resnapshot SOURCE", s.Table, s.database(),
			db.Config().User)
	}
	c, encoded := &catalog{table: t}, ""
	all := append([]string{s.publication()}, publications...)
	err = db.QueryRow(ctx, catalogQuery, int64(t.oid), s.publication(), all).Scan(&encoded)
	if err == nil {
		err = json.Unmarshal([]byte(encoded), c)
	}
	if sqlState(err) == lockNotAvailable { // another attempt would only wait again
		return nil, retry("read the definition of table %s: %w", s.Table, err)
	}
	if err != nil {
		// Concurrent DDL can fail the query with any code, so no code counts as permanent.
		described := fmt.Errorf("%w of table %s: %v", errCatalog, s.Table, err)
		if transient(err) {
			return nil, sabot.WithKind(sabot.Retry, described)
		}
		return nil, described
	}
	c.resolveCollations()
	c.Key = t.rowKey()
	for i, columns := range t.unique {
		if slices.Equal(columns, c.Key) && c.KeyIDs != nil {
			c.Constraints = append(c.Constraints, c.KeyIDs[t.indexes[i]])
		}
	}
	return c, nil
}
