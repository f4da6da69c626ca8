package postgres

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/arrow/collation"
)

// serverCollation is an entry of pg_collation, or the default of a database.
type serverCollation struct {
	OID           uint32
	Default       bool
	SQL           string // its name in a COLLATE clause
	Deterministic bool
	Provider      string // "c" for the C library, "i" for ICU, or "b" for the server's own
	Locale        string
	Rules         bool   // it tailors the order of ICU
	Version       string // of the C library, if that reports one
	Musl          bool   // the server's C library is musl
	Encoding      string // of the database
}

// collationsQuery returns catalogRows.Collations. Later versions have renamed and added columns, so
// it reads them through JSON.
const collationsQuery = `
select k.oid::bigint, k.collprovider = 'd' as default, k.oid::regcollation::text as sql,
	k.collisdeterministic as deterministic, p.provider,
	coalesce(j ->> 'datlocale', j ->> 'daticulocale', j ->> 'datcollate',
		j ->> 'colllocale', j ->> 'colliculocale', j ->> 'collcollate') as locale,
	coalesce(j ->> 'daticurules', j ->> 'collicurules', '') <> '' as rules,
	case when p.provider <> 'c' then null
		when k.collprovider = 'd' then pg_database_collation_actual_version(d.oid)
		else pg_collation_actual_version(k.oid) end as version,
	version() like '%-musl%' as musl, current_setting('server_encoding') as encoding
from pg_collation k join pg_database d on d.datname = current_database(),
	lateral (select case k.collprovider when 'd' then to_jsonb(d) else to_jsonb(k) end) x(j),
	lateral (select coalesce(j ->> 'datlocprovider', j ->> 'collprovider')) p(provider)
where k.oid = any (array(select distinct attcollation from used) || 'pg_catalog.default'::regcollation::oid)`

// Both collations sort by bytes, but only the second knows the letters outside ASCII.
const (
	byteOrder      = "C"
	codePointOrder = "C.utf8"
)

// name returns the name of the order for package collation. If the order is not the one that its locale
// usually has, the name says why, and that package refuses it.
func (c *serverCollation) name() string {
	name := c.Locale
	known, err := collation.Named(name)
	switch {
	case c.Provider == "i" && c.Rules:
		return name + "-x-icu with rules"
	case c.Provider == "i":
		return name + "-x-icu"
	case c.Provider == "b", c.Musl, err == nil && known.IsByteOrder(): // musl ignores locales
		if !slices.Contains([]string{"UTF8", "SQL_ASCII", "LATIN1"}, c.Encoding) { // these sort like UTF-8
			return byteOrder + " in " + c.Encoding
		}
		if err == nil && known.Name() == byteOrder {
			return byteOrder
		}
		return codePointOrder
	case !hasCurrentGlibcOrder(c.Version):
		return fmt.Sprintf("%s of the C library with version %s", name, cmp.Or(c.Version, "unknown"))
	}
	return name
}

// hasCurrentGlibcOrder reports whether a version is that of glibc 2.28, which replaced its collations, or
// later. Other C libraries have no version, or a much higher one.
func hasCurrentGlibcOrder(version string) bool {
	var minor int
	_, err := fmt.Sscanf(version, "2.%d", &minor)
	return err == nil && minor >= 28
}

// resolveCollations sets the collations of the columns. If the database sorts by bytes, its default becomes
// Sabot's, and those columns are plain strings.
func (c *catalog) resolveCollations() {
	fallback := c.Collations[""]
	defaultsToBytes := c.defaultCollation() == ""
	for i := range c.Columns {
		column := &c.Columns[i]
		switch k := c.Collations[column.Name]; {
		case k == nil: // its type has no collation
		case !k.Deterministic:
			column.Collation, column.Nondeterministic = k.SQL, true
		case k.SQL != fallback.SQL || !defaultsToBytes:
			column.Collation = k.name()
		}
	}
}

// defaultCollation returns the name of the database's collation, or "" if it sorts by bytes.
func (c *catalog) defaultCollation() string {
	if name := c.Collations[""].name(); name != byteOrder && name != codePointOrder {
		return name
	}
	return ""
}
