package postgres

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"
)

// searchPath lists the usable schemas that a session had on its path before that was pinned.
type searchPath struct {
	schemas []string
	// imposed has those that the database's owner may have put on the path, although they are not the
	// owner's. A name without a schema must not lead there, or the owner could make the job read or write
	// any table that has that name.
	imposed []string
}

const readPath = "select pg_catalog.current_schemas(false)"

// imposedQuery returns the imposed schemas of the path $1. $2 has the trusted roles.
const imposedQuery = `
select array(select nspname::text from pg_namespace, pg_database d
	where nspname = any ($1::text[]) and nspname not in ('public', current_user) and datname = current_database()
		and not pg_has_role(datdba, nspowner, 'member') and not pg_has_role(datdba, current_user, 'member')
		and pg_get_userbyid(datdba) <> all ($2::text[])
		and (select bool_and(setrole = 0) from pg_db_role_setting, unnest(setconfig) setting
			where setdatabase in (0, d.oid) and (setrole, setdatabase) <> (0, 0) and setting like 'search\_path=%'
				and setrole in (0, (select oid from pg_roles where rolname = session_user))))`

// findImposed sets the field imposed. The settings of db must be pinned.
func (p *searchPath) findImposed(ctx context.Context, db querier, c *pgx.ConnConfig, trust []string) error {
	isUnusual := func(schema string) bool { return schema != "public" }
	if isSetInURL(c, "search_path") || !slices.ContainsFunc(p.schemas, isUnusual) {
		return nil
	}
	return db.QueryRow(ctx, imposedQuery, p.schemas, append([]string{}, trust...)).Scan(&p.imposed)
}

// admit returns an error of kind Invalid if a table's name must not stand for a table in a schema.
func (p searchPath) admit(name, schema string) error {
	if given, _ := splitName(name); given != "" || !slices.Contains(p.imposed, schema) {
		return nil
	}
	return invalid("the name %s leads to schema %s only through the database's search_path, which the database's "+
		"owner controls: name the table with its schema, as in table = %s", name, schema, literal(schema+"."+name))
}

// pathOf returns the original path of a connection from connect.
func pathOf(db *pgx.Conn) searchPath {
	path, _ := db.PgConn().CustomData()[pathKey].(searchPath)
	return path
}

// candidates returns the quoted and qualified names that a table's name may stand for, in order.
func (p searchPath) candidates(name string) []string {
	schema, table := splitName(name)
	if schema != "" {
		return []string{identifier(schema, table)}
	}
	names := []string{}
	for _, schema := range p.schemas {
		names = append(names, identifier(schema, table))
	}
	return names
}

// creationSchema returns the schema of a new table whose name has none.
func (p searchPath) creationSchema() string {
	if len(p.schemas) == 0 {
		return "public"
	}
	return p.schemas[0]
}
