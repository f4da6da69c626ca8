package postgres

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
)

// If a listing omitted an object that the server would choose, a statement would silently use the next
// candidate, such as a built-in function. So it also has these rivals, without their text:
//
//   - operators and casts
//   - the functions and types of extensions and untrusted roles, if a statement could mistake their names
//   - the relations that hide another on a search path
//
// The extension citext is the exception, because Sabot has all of it. Only the schemas in which a name without a
// schema may be looked up count, so that a role cannot restart the job from a schema of its own.

// maxRivals limits the rivals of each owner. The oldest come first.
const maxRivals = 1000

// withExtensions selects the functions, types, operators and casts that belong to extensions.
const withExtensions = `
with recursive members as materialized (
	select classid, objid, extname from pg_depend join pg_extension x on x.tableoid = refclassid and x.oid = refobjid
	where deptype = 'e'
), foreign_types as materialized (
	select unnest(array[t.oid, typarray]) as oid from members join pg_type t on t.tableoid = classid and t.oid = objid
	where extname <> 'citext' and typtype <> 'd'
)`

// namesakesQuery returns the functions and types of the schemas in $4 as JSON. No statement has a value of
// an extension's type, so it omits the functions that need one.
const namesakesQuery = withExtensions + `
select json_build_object('kind', kind, 'oid', oid::bigint, 'schema', nspname, 'name', name, 'problem', problem)::text
from (select kind, o.oid, nspname, name, row_number() over (partition by owner, kind order by o.oid) as place,
		coalesce('it belongs to the extension ' || extname,
			case when kind = 'type' and name_kind not in ('e', 'd') then 'it is neither an enum nor a domain' end,
			format('its owner %I owns no mirrored table, so the job does not trust it', pg_get_userbyid(owner))) as problem
	from (select 'function', tableoid, oid, pronamespace, proname, proowner, null::"char" from pg_proc
			where oid >= ` + firstUserOID + ` and prokind <> 'p' and oid <> all ($2::bigint[]::oid[])
				and prorettype not in ('trigger'::regtype, 'event_trigger'::regtype)
				and not exists (select from unnest(proargtypes[:pronargs - pronargdefaults - 1]) t
					where t in (table foreign_types))
			union all
			select 'type', tableoid, oid, typnamespace, typname, typowner, typtype from pg_type
			where oid >= ` + firstUserOID + ` and typcategory <> 'A' and oid <> all ($3::bigint[]::oid[])
		) o(kind, class, oid, schema, name, owner, name_kind)
		join pg_namespace n on n.oid = schema left join members on classid = class and objid = o.oid
	where nspname = any ($4::text[]) and nspname !~ '^pg_' and extname is distinct from 'citext') found
where place <= $1 or kind = 'type' order by oid`

// parametersQuery returns a JSON string for each function in $1. It has no defaults, which may be secret.
const parametersQuery = `
select to_json(array_to_string(array(
	select concat(case when i = pronargs and provariadic <> 0 then 'VARIADIC ' end, format_type(t, null),
		case when i > pronargs - pronargdefaults then ' DEFAULT NULL' end)
	from pg_proc, unnest(proargtypes) with ordinality a(t, i) where oid = id order by i), ', '))::text
from unnest($1::bigint[]::oid[]) with ordinality u(id, n) order by n`

// operatorsQuery returns the operators and casts as JSON, if a statement can have values of their types.
// $2 has the mirrored relations, $3 the listed types, and $4 the schemas. The server ignores the casts of domains.
const operatorsQuery = withExtensions + `, objects(kind, class, oid, schema, name, owner, operands) as (
	select 'operator', tableoid, oid, oprnamespace, oprname, oprowner, array_remove(array[oprleft, oprright], 0::oid)
	from pg_operator where oid >= ` + firstUserOID + `
	union all
	select 'cast', tableoid, oid, 0, 'cast', 0, array[castsource, casttarget] from pg_cast
	where oid >= ` + firstUserOID + `
), bases(type, base, prefix, is_domain) as (
	select distinct t, t, '', false from objects, unnest(operands) t
	union all
	select type, case typtype when 'd' then typbasetype else typelem end,
		case typtype when 'd' then prefix else '_' end, is_domain or typtype = 'd'
	from bases join pg_type t on t.oid = base where typtype = 'd' or typcategory = 'A'
), known as materialized (
	select type, is_domain, typcategory = 'S' and prefix = '' as is_string, prefix || case
		when t.oid < ` + firstUserOID + ` or extname = 'citext' then typname else nspname || '.' || typname end as name
	from bases join pg_type t on t.oid = base join pg_namespace n on n.oid = typnamespace
		left join members on classid = t.tableoid and objid = t.oid
	where typtype <> 'd' and typcategory <> 'A' and (t.oid < ` + firstUserOID + ` or extname = 'citext'
		or t.oid = any ($3::bigint[]::oid[]) or typrelid = any ($2::bigint[]::oid[])
		or extname is null and exists (select from pg_attribute where attrelid = any ($2::bigint[]::oid[])
			and atttypid in (t.oid, typarray)))
)
select json_build_object('kind', kind, 'oid', oid::bigint, 'schema', nspname, 'name', name, 'operands', names,
	'parameters', array_to_string(array(select format_type(t, null) from unnest(operands) t),
		case kind when 'cast' then ' AS ' else ', ' end),
	'has_domain', has_domain, 'is_implicit', castcontext = 'i', 'is_textual', castmethod = 'i' and has_string,
	'function', castfunc::bigint)::text
from (select o.*, nspname, x.*, castcontext, castmethod, castfunc,
		row_number() over (partition by owner order by o.oid) as place
	from objects o left join pg_namespace n on n.oid = schema left join members on classid = class and objid = o.oid
		left join pg_cast k on k.tableoid = class and k.oid = o.oid,
		lateral (select array_agg(known.name order by i), bool_or(is_domain), bool_or(is_string)
			from unnest(operands) with ordinality u(t, i) join known on type = t) x(names, has_domain, has_string)
	where cardinality(names) = cardinality(operands) and extname is distinct from 'citext'
		and (kind = 'cast' and not has_domain or nspname = 'pg_catalog' or nspname = any ($4::text[]))) found
where place <= $1 order by oid`

// firstUserObject is the value of firstUserOID.
const firstUserObject = 16384

// listRivals returns the rivals of the built-in objects and of the listed definitions.
func (l *definitionLister) listRivals(ctx context.Context, listed []connectors.Definition) (
	[]connectors.Definition, error) {
	functions, userTypes := []int64{}, []int64{}
	overloaded := map[string]bool{}
	for _, d := range listed {
		switch d.Kind {
		case connectors.FunctionDefinition:
			functions = append(functions, oidOf(d))
			overloaded[d.Name] = true
		case connectors.EnumDefinition, connectors.DomainDefinition:
			userTypes = append(userTypes, oidOf(d))
		}
	}
	schemas, err := l.searchedSchemas(ctx, listed)
	if err != nil {
		return nil, err
	}
	all, err := l.listNamesakes(ctx, schemas, functions, userTypes, overloaded)
	if err != nil {
		return nil, err
	}
	type operator struct {
		connectors.Definition
		OID, Function int64
	}
	operators, err := queryJSON[operator](ctx, l.db, operatorsQuery, maxRivals, l.mirrored, userTypes, schemas)
	for _, o := range operators {
		o.ID = l.idOf(o.Kind, o.OID)
		o.Problem = fmt.Sprintf("Sabot has only the built-in %ss", o.Kind)
		if o.Function >= firstUserObject {
			o.Calls = []string{l.idOf(connectors.FunctionDefinition, o.Function)}
		}
		all = append(all, o.Definition)
	}
	return all, err
}

// searchedSchemas returns those that are on a search path, or that a client may put on its own.
func (l *definitionLister) searchedSchemas(ctx context.Context, listed []connectors.Definition) ([]string, error) {
	var all []string
	err := l.db.QueryRow(ctx, `select array(select distinct nspname::text from pg_class c
		join pg_namespace n on n.oid = relnamespace where c.oid = any ($1::bigint[]::oid[]))`, l.mirrored).Scan(&all)
	all = append(append(all, "public"), pathOf(l.db).schemas...)
	for _, d := range listed {
		all = append(append(all, d.Schema), d.Path...)
	}
	slices.Sort(all)
	return slices.Compact(all), err
}

// listNamesakes returns the unlisted functions and types that have the name of a built-in one, or of a
// listed function. Any others are omitted, so that they cannot restart the job.
func (l *definitionLister) listNamesakes(ctx context.Context, schemas []string, functions, userTypes []int64,
	overloaded map[string]bool) (all []connectors.Definition, _ error) {
	found, err := queryJSON[listedDefinition](ctx, l.db, namesakesQuery, maxRivals, functions, userTypes, schemas)
	if err != nil {
		return nil, err
	}
	var oids []int64
	for _, d := range found {
		isMistaken := types.Named(d.Name) != nil
		if d.Kind == connectors.FunctionDefinition {
			isMistaken = overloaded[d.Name] || l.isBuiltIn == nil || l.isBuiltIn(d.Name)
		}
		if isMistaken {
			d.ID = l.idOf(d.Kind, d.OID)
			all, oids = append(all, d.Definition), append(oids, d.OID)
		}
	}
	if all == nil {
		return nil, nil
	}
	parameters, err := queryJSON[string](ctx, l.db, parametersQuery, oids)
	for i, text := range parameters {
		if all[i].Kind == connectors.FunctionDefinition {
			all[i].Parameters = text
		}
	}
	return all, err
}

// oidOf is the inverse of idOf.
func oidOf(d connectors.Definition) int64 {
	oid, _ := strconv.ParseInt(d.ID[strings.LastIndex(d.ID, "#")+2:], 10, 64)
	return oid
}

// shadowingQuery returns the relations of the schemas in $1 that have a namesake in the
// corresponding schema of $2. It also returns each relation that has the name of a relation in $3, in
// lower case, and is in the same schema or in one of $4. The job may find a table in a schema that is not on the path.
const shadowingQuery = `
select json_build_object('schema', earlier, 'table', relname)::text
from (select distinct earlier, c.relname from unnest($1::text[], $2::text[]) u(earlier, later)
	join pg_namespace a on a.nspname = earlier join pg_class c on c.relnamespace = a.oid
	join pg_namespace b on b.nspname = later join pg_class d on d.relnamespace = b.oid and d.relname = c.relname
	where c.relkind in ('r', 'p', 'v', 'm', 'f', 'S') and d.relkind in ('r', 'p', 'v', 'm')
	union
	select a.nspname, c.relname from pg_class d join pg_namespace b on b.oid = d.relnamespace
	join pg_namespace a on a.nspname = lower(b.nspname)::name or a.nspname = any ($4::text[])
	join pg_class c on c.relnamespace = a.oid and c.relname = lower(d.relname)::name
	where d.oid = any ($3::bigint[]::oid[]) and c.oid <> all ($3::bigint[]::oid[])
		and c.relkind in ('r', 'p', 'v', 'm', 'f', 'S')) found
order by earlier, relname`

// maxPath bounds the schemas of one search path that are compared with each other.
const maxPath = 32

// shadowingRelations returns connectors.Defaults.Shadowing.
func (l *definitionLister) shadowingRelations(ctx context.Context, listed []connectors.Definition) (
	[]connectors.TableName, error) {
	paths := [][]string{pathOf(l.db).schemas}
	for _, d := range listed {
		paths = append(paths, d.Path)
	}
	var earlier, later []string
	seen := map[[2]string]bool{}
	for _, path := range paths {
		path = slices.DeleteFunc(slices.Clone(path), func(schema string) bool { return strings.HasPrefix(schema, "pg_") })
		path = path[:min(len(path), maxPath)]
		for i, second := range path {
			for _, first := range path[:i] {
				if pair := [2]string{first, second}; first != second && !seen[pair] {
					seen[pair] = true
					earlier, later = append(earlier, first), append(later, second)
				}
			}
		}
	}
	return queryJSON[connectors.TableName](ctx, l.db, shadowingQuery, earlier, later, l.mirrored, paths[0])
}

// userSchemas returns connectors.Defaults.UserSchemas.
func (l *definitionLister) userSchemas(ctx context.Context, listed []connectors.Definition) (all []string, _ error) {
	var owners []string
	isUsed := false
	for _, d := range listed {
		owners = append(owners, d.Owner)
		isUsed = isUsed || slices.Contains(d.Path, "$user")
	}
	if !isUsed {
		return nil, nil
	}
	return queryJSON[string](ctx, l.db, `select to_json(nspname)::text from pg_namespace
		where nspname = current_user or nspname = any ($1::text[]) order by nspname`, owners)
}
