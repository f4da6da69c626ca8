package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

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

// errVacuum is wrapped by the error for a table that cannot be locked against its rivals for now.
var errVacuum = errors.New("wait for a vacuum or DDL to end")

// beginner is a connection, or a transaction on one.
type beginner interface {
	querier
	Begin(context.Context) (pgx.Tx, error)
}

// admitAll implements readSession.admit. It returns errRedefined if a table must no longer be read.
func admitAll(ctx context.Context, db beginner, tables []tableRead, plan func([]admission) error) error {
	var tx pgx.Tx // It holds the locks, and so begins only with the first.
	defer func() {
		if tx != nil {
			_ = tx.Rollback(ctx) // If that fails, it closes the connection.
		}
	}()
	admitted := make([]admission, len(tables))
	for n, t := range tables {
		found, err := t.findRisks(ctx, db)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(found.rivals, rival.isLoose); i >= 0 && found.rivals[i].MayLock {
			if tx == nil {
				if tx, err = db.Begin(ctx); err != nil {
					return err
				}
			}
			if found, err = t.shutOut(ctx, tx, found.rivals[i]); err != nil {
				return err
			}
		}
		admitted[n] = t.admission(found.rivals)
	}
	return plan(admitted)
}

// yieldToVacuum limits the wait for a lock. The server cancels an autovacuum once a session has waited
// for it for deadlock_timeout.
var yieldToVacuum = fmt.Sprintf(`select set_config('lock_timeout', greatest(1, least(%d,
	extract(epoch from current_setting('deadlock_timeout')::interval) * 1000 / 2))::int::text, true)`,
	maxBlocking.Milliseconds())

// shutOut locks the table against its rivals, and returns the risks that it has then.
func (t tableRead) shutOut(ctx context.Context, tx pgx.Tx, r rival) (risks, error) {
	wait := yieldToVacuum
	if t.interruptsVacuum {
		wait = setLockTimeout(vacuumWait)
	}
	_, err := tx.Exec(ctx, fmt.Sprintf("%s; %s; lock table %s in share update exclusive mode", endIfFrozen, wait,
		t.catalog.table.sql()))
	if sqlState(err) == lockNotAvailable {
		return risks{}, fmt.Errorf("%w: %w. The job needs this lock because role %s is not trusted. To avoid it, "+
			"connect as a user who may only select from the table", errVacuum, err, r.Role)
	} else if err != nil {
		return risks{}, err
	}
	found, err := t.findRisks(ctx, tx)
	// The name may have led to another table while it was being locked.
	if i := slices.IndexFunc(found.rivals, rival.isLoose); err == nil && i >= 0 {
		err = fmt.Errorf("%w: %s", errRedefined, found.rivals[i].problem())
	}
	return found, err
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
