package postgres

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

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
//
// Event triggers could report DDL instead, but they need a superuser and objects in the user's
// database. The price of comparing is that some harmless changes cause a copy too.
type definition struct {
	OID    uint32 `json:"oid"`
	Schema string `json:"schema,omitempty"`
	storage
	Key         []string       `json:"key,omitempty"`
	Constraints []uint32       `json:"constraints,omitempty"` // on the key, for the replica identity full
	Columns     []sourceColumn `json:"columns"`
	Partitions  []partition    `json:"partitions,omitempty"` // in the order of their OIDs
	// PartitionedBy is the column by which the table is partitioned, if a ledger has had its keys since their copy.
	PartitionedBy string          `json:"partitioned_by,omitempty"`
	Publication   publicationLink `json:"publication"`
	Lineage       *lineage        `json:"lineage,omitempty"` // only in the position of a mirror's table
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
	namers           []uint32      // by label in Enum: the transaction that gave it its name

	// Nested has the versions of the types within a composite type, a range or an inner array. See
	// nestedQuery. Positions of earlier versions lack it.
	Nested []string `json:"nested,omitempty"`

	Generated uint32   `json:"generated,omitempty"` // the OID of a generated column's expression
	Inputs    []string `json:"inputs,omitempty"`    // the columns in that expression
}

// partition is a partition at any depth.
type partition struct {
	OID uint32 `json:"oid"`
	storage
	Version string `json:"v"` // the transaction that attached it
	// Bound is the FOR VALUES clause by which the table itself holds the partition or its ancestor.
	Bound string `json:"bound,omitempty"`
}

// isAttachedSince reports whether the transaction xid, one of its subtransactions or a later one has attached or
// created the partition. The upper bound next rules out old ids that have wrapped around.
func (p *partition) isAttachedSince(xid, next uint32) bool {
	by, err := strconv.ParseUint(p.Version, 10, 32)
	return err == nil && int32(uint32(by)-xid) >= 0 && int32(next-uint32(by)) > 0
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
	byOID := func(p partition, oid uint32) int { return cmp.Compare(p.OID, oid) }
	i, ok := slices.BinarySearchFunc(d.Partitions, oid, byOID)
	if !ok {
		return nil
	}
	return &d.Partitions[i]
}

// catalog is the current definition of a table, with the facts that decide whether it can be
// captured.
type catalog struct {
	definition
	table *table

	Collations  map[string]*serverCollation // by column; the empty name has the database's default
	Expressions map[string]expression       // by generated column

	Server          int    // the server's version, such as 180001
	NextXID         uint32 // no transaction from this one on had ended
	Standby         bool
	Partitioned     bool
	PartitionColumn string // empty unless it is partitioned by one column, with the default operator class
	IsListed        bool   // by lists of values
	Logged          bool   // an ordinary or partitioned table that is neither unlogged nor temporary
	RowSecurity     bool   // policies apply to this user
	HasRowSecurity  bool   // it is enabled, even if this user bypasses it
	Owner           string
	Children        []child
	Listed          string // a publication of updates or deletes with a column list for the table or a relative
	Shadowed        string // a publication of the reader that reports the table's changes as an ancestor's

	ForeignCode string // why reading it would run code of an untrusted role; may be empty

	Readable    bool     // the user may select from it
	Attributes  int      // the highest column number, including dropped columns
	Filled      []string // the columns that were added with a default, unless the table was rewritten since
	Rows, Bytes int64    // estimates

	publicationOptions
	Shared     bool       // the publication has other tables, or may get them without being altered
	MayPublish bool       // the user may add the table to it, and create it if necessary
	Entry      uint32     // its entry that names the table itself; 0 if there is none
	Published  *published // nil: it does not include the table
}

// published describes the part of a table that a publication includes.
type published struct {
	Omitted  []string // the columns that its column list lacks
	Filtered bool     // it has a row filter
}

// omits reports whether a column list lacks a column. p may be nil.
func (p *published) omits(column string) bool { return p != nil && slices.Contains(p.Omitted, column) }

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

// readCatalog returns the catalog of the source's table. The source's name is for errors.
func (s Source) readCatalog(ctx context.Context, db *pgx.Conn, name string) (*catalog, error) {
	catalogs, err := readCatalogs(ctx, db, []Source{s}, nil)
	if err != nil {
		return nil, err
	}
	if catalogs[0] == nil {
		return nil, s.errNoTable(name, db.Config().User)
	}
	return catalogs[0], nil
}

func (s Source) errNoTable(name, user string) error {
	remedy := ""
	if name != "" { // a query outside a job has no state
		remedy = ". If the job has read it under this name before, rename it back, or change the job and start it " +
			"with --resnapshot " + name
	}
	return invalid("table %s does not exist in %s, or user %s cannot access its schema. Check its name%s",
		s.Table, s.database(), user, remedy)
}

// readCatalogs returns the catalog of each source's table, or nil if that does not exist.
// Publications lists the further publications of their reader.
func readCatalogs(ctx context.Context, db *pgx.Conn, sources []Source, publications []string) ([]*catalog, error) {
	if len(sources) == 0 {
		return nil, nil
	}
	// Concurrent DDL may fail an attempt. A transaction does not survive that.
	const attempts = 5
	for attempt := 1; ; attempt++ {
		catalogs, err := queryCatalogs(ctx, db, sources, publications)
		if !errors.Is(err, errCatalog) || attempt == attempts || db.IsClosed() || db.PgConn().TxStatus() != 'I' {
			return catalogs, err
		}
	}
}

var errCatalog = errors.New("read the definition")

// maxGenericTables is the number of tables up to which catalogQuery uses its generic plan, which expects ten.
const maxGenericTables = 100

// queryPrepared scans the only row of a query that the session plans once. A source reads its catalogs for each
// checkpoint, and planning that query costs the server four times as much as running it for a few tables.
func queryPrepared(ctx context.Context, db *pgx.Conn, sql string, args []any, dest ...any) error {
	if _, err := db.Prepare(ctx, sql, sql); err != nil { // It does nothing the second time.
		return err
	}
	const setMode = "select pg_catalog.set_config('plan_cache_mode', $1, true)"
	var batch pgx.Batch // Its statements share a transaction.
	batch.Queue(setMode, "force_generic_plan")
	batch.Queue(sql, args...).QueryRow(func(row pgx.Row) error { return row.Scan(dest...) })
	batch.Queue(setMode, "auto")
	return db.SendBatch(ctx, &batch).Close()
}

func queryCatalogs(ctx context.Context, db *pgx.Conn, sources []Source, publications []string) ([]*catalog, error) {
	n := len(sources)
	quoted, schemas, names := make([]string, n), make([]string, n), make([]string, n)
	for i, s := range sources {
		if s.mirror != nil {
			schemas[i], names[i] = s.mirror.Name.Schema, s.mirror.Name.Table
		} else {
			quoted[i] = quoteTable(s.Table)
			schemas[i], _ = splitName(s.Table)
		}
		publications = append(publications, s.publication())
	}
	publications = slices.Compact(slices.Sorted(slices.Values(publications)))
	var encoded []byte
	var rows catalogRows
	var err error
	args := []any{quoted, schemas, names, publications, pathOf(db).schemas}
	if n <= maxGenericTables {
		err = queryPrepared(ctx, db, catalogQuery, args, &encoded)
	} else {
		err = db.QueryRow(ctx, catalogQuery, args...).Scan(&encoded)
	}
	if err == nil {
		err = json.Unmarshal(encoded, &rows)
	}
	subject := "table " + sources[0].Table
	if n > 1 {
		subject = fmt.Sprintf("%d tables", n)
	}
	switch {
	case sqlState(err) == lockNotAvailable: // another attempt would only wait again
		return nil, retry("read the definition of %s: %w", subject, err)
	case sqlState(err) == insufficientPrivilege: // for the schema in a name
		return nil, fmt.Errorf("find %s: %w", subject, err)
	case transient(err):
		return nil, sabot.WithKind(sabot.Retry, fmt.Errorf("%w of %s: %v", errCatalog, subject, err))
	case err != nil: // concurrent DDL can fail the query with any code, so no other code counts as permanent
		return nil, fmt.Errorf("%w of %s: %v", errCatalog, subject, err)
	}
	index, catalogs := newCatalogIndex(rows), make([]*catalog, n)
	for i, s := range sources {
		catalogs[i] = index.catalog(rows.Wanted[i], s.publication())
		if c := catalogs[i]; c != nil && s.mirror == nil {
			if err := pathOf(db).admit(s.Table, c.table.schema); err != nil {
				return nil, err
			}
		}
	}
	if err := addForeignCode(ctx, db, sources, catalogs); transient(err) {
		return nil, retry("%w of %s: %v", errCatalog, subject, err)
	} else if err != nil {
		return nil, fmt.Errorf("%w of %s: %v", errCatalog, subject, err)
	}
	return catalogs, nil
}
