package postgres

import (
	"context"
	"slices"

	"github.com/sabot-stream/sabot/connectors"
)

// deniedQuery returns the relations that each role in $1 cannot read in full. A view with security_invoker
// lends no privileges, so it is denied if one of its inputs is.
const deniedQuery = `
with recursive denied(owner, id) as (
	select rolname, c.oid from pg_roles r, pg_class c
	where rolname = any ($1::text[]) and not rolsuper and c.oid >= ` + firstUserOID + ` and relpersistence <> 't'
		and relkind in ('r', 'p', 'v', 'm') and not relispartition
		and (not has_table_privilege(r.oid, c.oid, 'select') or not has_schema_privilege(r.oid, relnamespace, 'usage')
			or relrowsecurity and not rolbypassrls and (relforcerowsecurity or not pg_has_role(r.oid, relowner, 'usage')))
	union
	select owner, v.oid from denied
		join pg_depend on refclassid = 'pg_class'::regclass and refobjid = id and classid = 'pg_rewrite'::regclass
		join pg_rewrite w on w.oid = objid join pg_class v on v.oid = ev_class and relpersistence <> 't'
	where (select option_value::bool from pg_options_to_table(reloptions) where option_name = 'security_invoker')
)
select json_build_object('owner', owner, 'schema', nspname, 'table', relname)::text
from denied join pg_class c on c.oid = id join pg_namespace n on n.oid = relnamespace
order by id`

func (l *definitionLister) defaults(ctx context.Context, all []connectors.Definition) (connectors.Defaults, error) {
	d := connectors.Defaults{SearchPath: pathOf(l.db).schemas, Denied: map[string][]connectors.TableName{}}
	d.Imposed = pathOf(l.db).imposed
	d.Settings = ownSettingsOf(l.db).unusual()
	var owners []string
	for _, definition := range all {
		if !slices.Contains(owners, definition.Owner) {
			owners = append(owners, definition.Owner)
		}
	}
	if owners == nil {
		return d, nil
	}
	type denial struct {
		connectors.TableName
		Owner string
	}
	denials, err := queryJSON[denial](ctx, l.db, deniedQuery, owners)
	for _, x := range denials {
		if l.matches(x.TableName) {
			d.Denied[x.Owner] = append(d.Denied[x.Owner], x.TableName)
		}
	}
	return d, err
}
