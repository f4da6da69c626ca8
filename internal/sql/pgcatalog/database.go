package pgcatalog

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/types"
)

const (
	databaseOwner = "pg_database_owner"
	utf8Encoding  = 6
)

// namespaces lists pg_namespace and schemata.
func (c *Catalog) namespaces() (rows []row) {
	for _, name := range slices.Sorted(maps.Keys(c.schemas)) {
		schema := row{"oid": c.schemas[name], "nspname": name, "nspowner": userOID,
			"catalog_name": c.Database, "schema_name": name, "schema_owner": c.User}
		if name == "public" { // pg_dump would write statements for any difference from a new database
			schema["nspowner"], schema["schema_owner"] = databaseOwnerOID, databaseOwner
			schema["nspacl"] = publicSchemaACL.text(databaseOwner)
		}
		rows = append(rows, schema)
	}
	return rows
}

func (c *Catalog) databases() []row {
	rows := []row{{"oid": databaseOID, "datid": databaseOID, "datname": c.Database, "datdba": userOID,
		"encoding": utf8Encoding, "datlocprovider": "c", "datcollate": "C", "datctype": "C", "datallowconn": true,
		"datconnlimit": -1, "dattablespace": tablespaceOID}}
	for _, job := range c.jobs {
		if job != c.Database {
			oid := c.oidOf("database " + job)
			rows = append(rows, rows[0].with(row{"oid": oid, "datid": oid, "datname": job}))
		}
	}
	return rows
}

func (c *Catalog) roles() []row {
	common := row{"rolsuper": false, "rolinherit": true, "rolcreaterole": false, "rolcreatedb": false,
		"rolreplication": false, "rolbypassrls": false, "rolconnlimit": -1, "rolpassword": "********"}
	return []row{
		common.with(row{"oid": userOID, "rolname": c.User, "rolcanlogin": true}),
		common.with(row{"oid": databaseOwnerOID, "rolname": databaseOwner, "rolcanlogin": false}),
	}
}

func (c *Catalog) users() []row {
	return []row{{"usename": c.User, "usesysid": userOID, "usecreatedb": false, "usesuper": false, "userepl": false,
		"usebypassrls": false, "passwd": "********"}}
}

func (c *Catalog) settings() (rows []row) {
	described := map[string]row{}
	for _, s := range builtInSettings() {
		described[s.text("name")] = s
	}
	for _, s := range c.Settings.All() {
		setting := row{"name": s[0], "setting": s[1], "pending_restart": false}.with(described[s[0]])
		if unit := setting.text("unit"); unit != "" {
			setting["setting"] = inUnit(s[1], unit)
		}
		rows = append(rows, setting)
	}
	return rows
}

// timeZones lists pg_timezone_names.
func (c *Catalog) timeZones() (rows []row) {
	for _, zone := range calendar.Locations() {
		now := c.Now.In(zone)
		abbreviation, offset := now.Zone()
		rows = append(rows, row{"name": zone.String(), "abbrev": abbreviation,
			"utc_offset": fmt.Sprint(offset, " seconds"), "is_dst": now.IsDST()})
	}
	return rows
}

// unitSizes has the units of settings in bytes or milliseconds.
var unitSizes = map[string]int64{
	"B": 1, "kB": 1 << 10, "8kB": 8 << 10, "MB": 1 << 20, "GB": 1 << 30, "TB": 1 << 40,
	"ms": 1, "s": 1000, "min": 60_000, "h": 3_600_000, "d": 86_400_000,
}

// inUnit converts a value as SHOW prints it, such as 4MB, to a number. One without a unit stays.
func inUnit(value, unit string) any {
	own := strings.TrimLeft(value, "0123456789")
	if unitSizes[own] == 0 {
		return value
	}
	return integer(strings.TrimSuffix(value, own)) * unitSizes[own] / unitSizes[unit]
}

// labels lists pg_enum.
func (c *Catalog) labels() (rows []row) {
	for _, t := range c.ownTypes {
		if !types.IsEnum(t.Column) {
			continue
		}
		// Some clients sort the labels by their OIDs.
		first := c.oidOf(fmt.Sprint("labels of ", t.OID))
		for i, l := range types.Labels(t.Column) {
			rows = append(rows, row{"oid": first + int64(i), "enumtypid": t.OID, "enumsortorder": l.Order,
				"enumlabel": l.Text})
		}
	}
	return rows
}

// extensions lists citext if a column has that type.
func (c *Catalog) extensions() []row {
	if c.typeByOID[int64(citext.OID)] == nil {
		return nil
	}
	return []row{{"oid": citextExtensionOID, "extname": "citext", "extowner": userOID, "extnamespace": publicOID,
		"extversion": "1.6"}}
}
