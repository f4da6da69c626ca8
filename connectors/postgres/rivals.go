package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// A check for foreign code holds only until an owner changes something. We call an untrusted owner of a
// table, or of its schema or types, a rival. A source shuts rivals out from the check until its query has
// been planned:
//
//   - A SHARE UPDATE EXCLUSIVE lock keeps indexes, statistics and partitions from being added.
//   - No lock keeps a schema from being renamed, so the query itself names the table's row type by its OID.
//     If the name leads to another relation, the query fails to parse, which runs no code.
//   - Keys are compared in a way that new casts and domain checks cannot affect.
//
// A sink cannot do the same, because its writers run in parallel, and would keep autovacuum away for good.
// Where rivals cannot be shut out, a powerful user is refused. Any other user has only the check.

// rival is a role that owns something that a use of a table depends on, and cannot act as the job's user.
type rival struct {
	Table   int    // an index into tableUse.tables
	Object  string // such as "schema public"
	Role    string
	IsTable bool // the object is the table, or another relation that the use reaches
	IsHeld  bool // this session has locked that relation against the role

	// These are the same for all rivals of a table.
	MayLock    bool   // the user can take that lock
	IsPowerful bool   // the user is a superuser, or can gain similar privileges
	RowArray   uint32 // the OID of the type for an array of the table's rows
}

// cloudAdministrators are the roles that hosted services provide instead of a superuser.
const cloudAdministrators = "'rds_superuser', 'cloudsqlsuperuser', 'azure_pg_admin'"

// schemaOwner is the owner of a row of pg_namespace.
const schemaOwner = `case nspowner when 'pg_database_owner'::regrole
	then (select datdba from pg_database where datname = current_database()) else nspowner end`

// rivalsQuery has the parameters of foreignCodeQuery, and returns rivals. It includes the schema of a table
// that does not exist yet.
const rivalsQuery = reachedObjects + `, owned(n, class, oid, owner, schema) as (
	select n, c.tableoid, c.oid, relowner, relnamespace from relations r join pg_class c on c.oid = r.oid
	union select n, y.tableoid, y.oid, typowner, typnamespace from types t join pg_type y on y.oid = t.oid
		where t.oid >= ` + firstUserOID + `
)
select n::int - 1, coalesce(pg_describe_object(class, o.oid, 0), 'an object'), pg_get_userbyid(owner)::text,
	class = 'pg_class'::regclass,
	class = 'pg_class'::regclass and o.oid in (select relation from pg_locks
		where pid = pg_backend_pid() and mode = 'ShareUpdateExclusiveLock' and granted and relation is not null),
	coalesce(not pg_is_in_recovery() and relkind in ('r', 'p', 'v') and has_table_privilege(c.oid, 'update, delete, truncate'
		|| case when current_setting('server_version_num')::int >= 170000 then ', maintain' else '' end), false),
	exists (select from pg_roles r where pg_has_role(session_user, r.oid, 'member') and (rolsuper or rolcreaterole
		or rolname in (` + cloudAdministrators + `,
			'pg_execute_server_program', 'pg_read_server_files', 'pg_write_server_files'))),
	coalesce((select typarray from pg_type where oid = reltype), 0)
from (select n, class, oid, owner from owned
	union select n, s.tableoid, s.oid, ` + schemaOwner + ` from owned join pg_namespace s on s.oid = schema
	union select n, s.tableoid, s.oid, ` + schemaOwner + ` from unnest($1::text[]) with ordinality u(name, n)
		join pg_namespace s on nspname = (parse_ident(name))[1]) o
left join (select n, oid from named where oid is not null) root using (n) left join pg_class c on c.oid = root.oid
where not pg_has_role(owner, current_user, 'member') and pg_get_userbyid(owner) not in (` + cloudAdministrators + `)
order by 1, 4 desc, 2`

// problem describes why a powerful user must not use the table, and the remedy.
func (r rival) problem() string {
	return fmt.Sprintf("role %s owns %s, and the job cannot keep it from adding code that would run with the "+
		"privileges of an administrator: connect as a user without such privileges, or set the option trust = %s "+
		"if the role may have them", r.Role, r.Object, literal(r.Role))
}

// isLoose reports whether the rival can still add code that a source's query would run.
func (r rival) isLoose() bool { return r.IsTable && !r.IsHeld }

// readProblem returns the reason why a source must not read a table, or "".
func (r risks) readProblem() string {
	if len(r.code) > 0 {
		return r.code[0].problem()
	}
	for _, rival := range r.rivals {
		if rival.IsTable && rival.IsPowerful && !rival.MayLock {
			return rival.problem()
		}
	}
	return ""
}

// rivalLockWait is how long a copy waits for the lock against rivals. Autovacuum gives way after the
// server's deadlock_timeout, which defaults to a second. DDL may be waiting for the copy meanwhile.
const rivalLockWait = 2 * time.Second

// beginner is a connection, or a transaction on one.
type beginner interface {
	querier
	Begin(context.Context) (pgx.Tx, error)
}

// tableRead is a table that a source is about to read.
type tableRead struct {
	catalog  *catalog
	compared []string // as in tableUse
	trust    []string
}

func (t *capture) reading() tableRead { return tableRead{t.catalog, t.at.Table.Key, t.source.Trust} }

// admit checks the table for foreign code, and calls plan, which must return once the server has planned
// the queries that read the table. It returns errRedefined if the table must no longer be read.
//
// Db must not be in the transaction of a snapshot, which does not see the catalog that the planner uses.
// Admit waits for a lock for at most the given time.
func (t tableRead) admit(ctx context.Context, db beginner, wait time.Duration, plan func(admission) error) error {
	found, err := t.findRisks(ctx, db)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(found.rivals, rival.isLoose); i < 0 || !found.rivals[i].MayLock {
		return plan(t.admission(found.rivals))
	}
	return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		lock := "lock table " + t.catalog.table.sql() + " in share update exclusive mode"
		if _, err := tx.Exec(ctx, setLockTimeout(wait)+"; "+lock); err != nil {
			return fmt.Errorf("wait for a vacuum or DDL to end, because role %s is not trusted: %w",
				found.rivals[0].Role, err)
		}
		if found, err = t.findRisks(ctx, tx); err != nil {
			return err
		}
		// The name may have led to another table while it was being locked.
		if i := slices.IndexFunc(found.rivals, rival.isLoose); i >= 0 {
			return fmt.Errorf("%w: %s", errRedefined, found.rivals[i].problem())
		}
		return plan(t.admission(found.rivals))
	})
}

// findRisks returns the risks from untrusted roles, and errRedefined if they forbid reading the table.
func (t tableRead) findRisks(ctx context.Context, db querier) (risks, error) {
	found, err := findRisks(ctx, db, tableUse{oids: []int64{int64(t.catalog.OID)}, compared: t.compared})
	found = found.without(t.trust)
	if problem := found.readProblem(); problem != "" {
		return found, fmt.Errorf("%w: %s", errRedefined, problem)
	}
	return found, err
}

// admission builds the queries for a table that has passed the check.
type admission struct {
	table    string // quoted and qualified
	rowArray uint32 // as in rival; 0 if there are no rivals
	// avoidsTypes means that a lookup must compare values of a user's type as text, because a rival
	// could change what the type's casts, checks and operators do.
	avoidsTypes bool
}

func (t tableRead) admission(rivals []rival) admission {
	a := admission{table: t.catalog.table.sql()}
	if len(rivals) > 0 {
		a.rowArray, a.avoidsTypes = rivals[0].RowArray, !slices.ContainsFunc(rivals, rival.isLoose)
	}
	return a
}

// query returns a query for some columns. Rest is a condition with the given parameters, which other
// clauses may follow.
//
// The arguments of a polymorphic function must have exactly the same type, whatever casts exist. The call of
// array_eq comes first, because parsing a literal may run the checks of a column's type. The planner drops it.
func (a admission) query(columns, rest string, params ...[]byte) boundQuery {
	q := boundQuery{params: params}
	if a.rowArray != 0 {
		q.types = append(make([]uint32, len(params)), a.rowArray)
		q.params = append(slices.Clone(params), nil)
		rest = fmt.Sprintf("(true or array_eq(array[t.*], $%d)) and %s", len(q.params), rest)
	}
	q.sql = fmt.Sprintf("select %s from %s t where %s", columns, a.table, rest)
	return q
}

// isImpostor reports whether a query of an admission has failed because its name led to another relation.
func isImpostor(err error) bool {
	return sqlState(err) == undefinedFunction && strings.Contains(err.Error(), "array_eq")
}
