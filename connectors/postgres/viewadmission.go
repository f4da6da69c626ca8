package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/rowhash"
)

// unsafeNameQuery describes the first name in a query that may do more than compute a value. Its
// parameters are the lists of a rowhash.Query. A read-only transaction would not stop pg_read_file,
// pg_terminate_backend or query_to_xml. The listed functions merely depend on settings.
const unsafeNameQuery = `
select format('the function %I', proname) from pg_proc where pronamespace = 'pg_catalog'::regnamespace
	and (proname = any ($1::text[]) or proname = any ($2::text[]) and 1 between pronargs - pronargdefaults and pronargs)
	and not (oid < ` + firstUserOID + ` and (` + onlyComputes + ` or provolatile = 's' and (proname ~ '^jsonb?_|to_jsonb?$'
		or proname in ('age', 'array_to_string', 'convert', 'convert_from', 'convert_to', 'current_setting',
			'enum_first', 'enum_last', 'enum_range', 'format', 'length', 'make_timestamptz', 'money', 'numeric',
			'pg_typeof', 'quote_literal', 'quote_nullable', 'timetz', 'to_char', 'to_date', 'to_number', 'to_timestamp'))
		or proname = 'timezone'))
union all
select 'the type ' || name from unnest($3::text[]) name
	where not exists (select from pg_type where oid = to_regtype(name) and typtype = 'e')
limit 1`

// foreignCastQuery is like foreignCodeQuery for the explicit casts of the tables' types and rows, which
// only the query of a view can call.
const foreignCastQuery = reachedObjects + `
select 0, pg_describe_object(k.tableoid, k.oid, 0), pg_get_userbyid(proowner)::text
from pg_cast k join pg_proc f on f.oid = castfunc
where k.oid >= ` + firstUserOID + ` and not pg_has_role(proowner, current_user, 'member')
	and array[castsource, casttarget] && array(select unnest(array[y.oid, typarray]) from pg_type y
		where y.oid >= ` + firstUserOID + `
			and (y.oid in (select oid from types) or typrelid in (select oid from relations)))`

// admit refuses a query that would give its author, or an owner in the database, the privileges of the
// job's user. Like a sink, it cannot shut out the rivals that own types or schemas.
func (q *viewQuerier) admit(ctx context.Context, query rowhash.Query) error {
	var name string
	err := q.db.QueryRow(ctx, unsafeNameQuery, query.Calls, query.Fields, query.Types).Scan(&name)
	if err == nil {
		return fmt.Errorf("its query uses %s, which may do more in PostgreSQL than compute a value", name)
	} else if !errors.Is(err, pgx.ErrNoRows) {
		return fmt.Errorf("look up the functions of its query: %w", err)
	}
	trust := slices.Clone(q.sources[0].Trust)
	for _, s := range q.sources {
		trust = slices.DeleteFunc(trust, func(role string) bool { return !slices.Contains(s.Trust, role) })
	}
	if err := q.admitFunctions(ctx, query.Functions, trust); err != nil {
		return err
	}
	use := tableUse{oids: q.oids, compared: slices.Concat(q.columns...), types: query.Types}
	// Rows carries the error.
	rows, _ := q.db.Query(ctx, foreignCastQuery, use.tables, use.writes, use.compared, use.types, use.oids)
	casts, err := pgx.CollectRows(rows, pgx.RowToStructByPos[foreignCode])
	if err != nil {
		return fmt.Errorf("look for the casts of other roles: %w", err)
	}
	if found := (risks{code: casts}).without(trust); len(found.code) > 0 {
		return invalid("%s", found.code[0].problem())
	}
	return refuseForeignCode(ctx, q.db, use, trust)
}

// foreignFunctionQuery returns a foreignCode for each stranger who can replace a function in $1. The owner of its
// schema can drop it, and create another.
const foreignFunctionQuery = `
select 0, 'a call of ' || pg_describe_object(f.tableoid, f.oid, 0), pg_get_userbyid(author)::text
from pg_proc f join pg_namespace s on s.oid = pronamespace, unnest(array[proowner, ` + schemaOwner + `]) author
where f.oid = any ($1::bigint[]::oid[]) and not pg_has_role(author, current_user, 'member')`

// admitFunctions refuses to run a function unless it has the definition that the query was checked with, and only
// trusted roles can change that. No lock would keep another role from replacing it right after the check.
func (q *viewQuerier) admitFunctions(ctx context.Context, functions []connectors.Definition, trust []string) error {
	if len(functions) == 0 {
		return nil
	}
	var oids []int64
	for _, d := range functions {
		oids = append(oids, oidOf(d))
	}
	rows, _ := q.db.Query(ctx, foreignFunctionQuery, oids) // Rows carries the error.
	code, err := pgx.CollectRows(rows, pgx.RowToStructByPos[foreignCode])
	if err != nil {
		return fmt.Errorf("look up the owners of its functions: %w", err)
	}
	if found := (risks{code: code}).without(trust); len(found.code) > 0 {
		return invalid("%s", found.code[0].problem())
	}
	// This comes last, because a function may have been replaced just before it got a trusted owner.
	isCurrent, err := haveSameVersions(ctx, q.db, functions)
	if err == nil && !isCurrent {
		err = errors.New("one of its functions has changed: verify the view again once the job has followed that")
	}
	return err
}
