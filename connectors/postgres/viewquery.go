package postgres

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/rowhash"
)

// To verify a view, the server must run its query as of the job's checkpoint. But it cannot take a
// snapshot at a given LSN, and neither the application nor the job should have to wait. So we export
// many snapshots while the job catches up. A temporary copy of the job's slot then lists the
// transactions of that time, and we choose a snapshot that sees exactly those before the checkpoint.

const (
	maxSnapshots  = 2000 // of one attempt; the server keeps a small file for each
	snapshotPause = 200 * time.Microsecond
)

// viewQuerier implements rowhash.Querier.
type viewQuerier struct {
	db       *pgx.Conn // exports the snapshots, and sees the current catalog
	reader   *pgx.Conn // decodes the log, and then runs the query
	slot     string    // of the job
	sources  []Source
	catalogs []*catalog
	columns  [][]string // that the query may see, by table
	oids     []int64
	snapshot string        // the name of the one that Align has found
	held     *heldSnapshot // the transaction of db, from Align to Run
}

// OpenQuerier implements rowhash.QuerySource.
func (s Source) OpenQuerier(ctx context.Context, env connectors.Env, tables []rowhash.QueriedTable) (
	rowhash.Querier, error) {
	q := &viewQuerier{slot: s.inJob(env).slot(env.Job)}
	for _, t := range tables {
		own, ok := t.Source.(interface{ inJob(connectors.Env) Source })
		if !ok {
			return nil, fmt.Errorf("%w: it reads several databases", rowhash.ErrIncomparable)
		}
		source := own.inJob(env)
		switch {
		case source.URL != s.URL || source.slot(env.Job) != q.slot:
			return nil, fmt.Errorf("%w: its tables have different urls or slots", rowhash.ErrIncomparable)
		case source.ChangesOnly || source.InsertsOnly:
			return nil, fmt.Errorf("%w: it reads only some changes of %s", rowhash.ErrIncomparable, source.Table)
		}
		q.sources = append(q.sources, source)
	}
	if err := q.open(ctx, tables); err != nil {
		q.Close()
		return nil, err
	}
	return q, nil
}

func (q *viewQuerier) open(ctx context.Context, tables []rowhash.QueriedTable) (err error) {
	if q.db, err = q.sources[0].database().connect(ctx); err != nil {
		return err
	}
	server := q.sources[0].database()
	server.readsSettings = true
	if q.reader, err = server.connectTo(ctx, serverOf(q.db.PgConn())); err != nil {
		return err
	}
	if q.catalogs, err = readCatalogs(ctx, q.db, q.sources, nil); err != nil {
		return err
	}
	for i, c := range q.catalogs {
		if c == nil {
			return fmt.Errorf("table %s is gone", q.sources[i].Table)
		}
		q.columns = append(q.columns, tables[i].Columns)
		q.oids = append(q.oids, int64(c.OID))
	}
	return nil
}

// Close implements rowhash.Querier. The server rolls back, and drops the temporary slot.
func (q *viewQuerier) Close() {
	_ = q.held.resume() // The snapshot is not needed.
	for _, db := range []*pgx.Conn{q.reader, q.db} {
		if db != nil {
			closeNow(db)
		}
	}
}

// TableSQL implements rowhash.Querier. It avoids a subquery if it can, because that has no primary
// key for GROUP BY.
func (q *viewQuerier) TableSQL(i int, names []string) string {
	c := q.catalogs[i]
	hasName := func(c sourceColumn, name string) bool { return c.Name == name }
	if slices.Equal(names, q.columns[i]) && slices.EqualFunc(c.Columns, names, hasName) {
		return c.table.sql()
	}
	var items []string
	for k, column := range q.columns[i] {
		if names[k] != "" && c.column(column) != nil { // A script may declare computed columns.
			items = append(items, identifier(column)+" as "+identifier(names[k]))
		}
	}
	return fmt.Sprintf("(select %s from %s)", strings.Join(items, ", "), c.table.sql())
}

// exportedSnapshot is a snapshot that lasts as long as the transaction of viewQuerier.db.
type exportedSnapshot struct {
	name    string
	xmax    uint32 // no transaction from this one on had ended
	running []uint32
	// unknown counts the transactions just before xmax that may be missing from running. A standby
	// lists none.
	unknown uint32
}

func (s exportedSnapshot) knows(xid uint32) bool { return s.xmax-1-xid >= s.unknown }

func (s exportedSnapshot) sees(xid uint32) bool {
	return int32(xid-s.xmax) < 0 && s.knows(xid) && !slices.Contains(s.running, xid)
}

// loggedCommit is a transaction that has changed one of the tables.
type loggedCommit struct {
	XID uint32
	LSN int64 // of its commit record
}

// Align implements rowhash.Querier.
func (q *viewQuerier) Align(ctx context.Context, catchUp func(context.Context) (rowhash.Checkpoint, error)) (
	found bool, err error) {
	// Unlike a new slot, a copy waits for no transaction.
	copied := slotName("sabot_verify_" + rand.Text())
	if _, err := q.reader.Exec(ctx, "select pg_copy_logical_replication_slot($1, $2, true)", q.slot, copied); err != nil {
		return false, fmt.Errorf("make a temporary copy of replication slot %s: %w", q.slot, err)
	}
	_ = q.held.resume() // The snapshots of an earlier attempt are not needed.
	begin := "begin read only"
	if q.db.PgConn().TxStatus() != 'I' {
		begin = "rollback; " + begin
	}
	if _, err := q.db.Exec(ctx, begin); err != nil {
		return false, err
	}
	q.held, ctx = holdSnapshot(ctx, q.db)
	q.held.session.watch(q.reader.PgConn().PID())
	defer func() { err = explainGivingWay(ctx, err) }()
	snapshots, checkpoint, err := q.exportDuring(ctx, catchUp)
	if err != nil {
		return false, err
	}
	// With synchronous_commit = off, a snapshot may see commits that cannot be decoded until the job flushes the log.
	var isFlushed bool
	err = q.reader.QueryRow(ctx, `select case when pg_is_in_recovery() then true
		else pg_current_wal_flush_lsn() >= pg_current_wal_insert_lsn() end`).Scan(&isFlushed)
	if err == nil && !isFlushed {
		_, err = catchUp(ctx)
	}
	if err != nil {
		return false, err
	}
	commits, err := q.readCommits(ctx, copied)
	if err != nil {
		return false, fmt.Errorf("list the recent transactions: %w", err)
	}
	at, err := q.commonLSN(checkpoint.Positions)
	if err != nil || at == 0 {
		return false, err
	}
	q.snapshot = snapshotAt(at, checkpoint.IsFresh, snapshots, commits)
	return q.snapshot != "", nil
}

// exportDuring exports a snapshot before it calls catchUp, and more until that returns.
func (q *viewQuerier) exportDuring(ctx context.Context, catchUp func(context.Context) (rowhash.Checkpoint, error)) (
	all []exportedSnapshot, checkpoint rowhash.Checkpoint, err error) {
	var last string
	export := func() error {
		var s exportedSnapshot
		err := q.held.session.observe(func(ctx context.Context, db beginner) error {
			return db.QueryRow(ctx, `select pg_export_snapshot(), s::text, pg_snapshot_xmax(s)::xid,
			array(select pg_snapshot_xip(s)::xid),
			pg_is_in_recovery()::int * (pg_snapshot_xmax(s)::text::int8 - pg_snapshot_xmin(s)::text::int8)
			from pg_current_snapshot() s where s::text <> $1`,
				last).Scan(&s.name, &last, &s.xmax, &s.running, &s.unknown)
		})
		if errors.Is(err, pgx.ErrNoRows) {
			return wall.Sleep(ctx, snapshotPause)
		}
		all = append(all, s)
		return cmp.Or(err, ctx.Err())
	}
	if err := export(); err != nil {
		return nil, checkpoint, fmt.Errorf("export a snapshot: %w", err)
	}
	done := make(chan error, 1)
	go func() {
		var err error
		checkpoint, err = catchUp(ctx)
		done <- err
	}()
	for err == nil && len(done) == 0 && len(all) < maxSnapshots {
		err = export()
	}
	err = cmp.Or(<-done, err)
	return all, checkpoint, err
}

// readCommits reads a slot to the end of the log, and drops it. In the messages of pgoutput, the LSN
// of the commit follows a B, and the OID of the table follows an I, U or D. Any truncation counts.
func (q *viewQuerier) readCommits(ctx context.Context, slot string) ([]loggedCommit, error) {
	var publications []string
	for _, s := range q.sources {
		publications = append(publications, s.publication())
	}
	slices.Sort(publications)
	// Rows carries the error.
	rows, _ := q.reader.Query(ctx, `
		select xid, max(('x' || encode(substr(data, 2, 8), 'hex'))::bit(64)::int8) filter (where kind = 'B')
		from pg_logical_slot_peek_binary_changes($1, null, null, 'proto_version', '1', 'publication_names', $2),
			chr(get_byte(data, 0)) kind
		group by xid having bool_or(kind = 'T' or kind in ('I', 'U', 'D') and substr(data, 2, 4) = any (array(
			select oidsend(relid) from unnest($3::bigint[]::oid[]) t,
				lateral (select t union select relid::oid from pg_partition_tree(t)) p(relid))))`,
		slot, quoteList(slices.Compact(publications)), q.oids)
	commits, err := pgx.CollectRows(rows, pgx.RowToStructByPos[loggedCommit])
	if err == nil {
		_, err = q.reader.Exec(ctx, dropSlot(slot))
	}
	return commits, err
}

// commonLSN returns the LSN as of which the job has all of the tables, or 0 if there is none.
func (q *viewQuerier) commonLSN(positions []connectors.Position) (at lsn, _ error) {
	for _, encoded := range positions {
		p, err := decodePosition(encoded)
		isWhole := p.hasAllRows() && p.Step == 0 && p.Until <= p.LSN && p.Table != nil
		if err != nil || !isWhole || (at != 0 && at != p.LSN) {
			return 0, err
		}
		at = p.LSN
		i := slices.Index(q.oids, int64(p.Table.OID))
		if i < 0 {
			return 0, connectors.ErrReplan
		}
		for _, was := range p.Table.Columns { // After a rename, a name may stand for an excluded column.
			if now := q.catalogs[i].column(was.Name); now != nil && now.Number != was.Number {
				return 0, connectors.ErrReplan
			}
		}
	}
	return at, nil
}

// snapshotAt returns the name of a snapshot that sees exactly the commits before an LSN, or "". A fresh
// checkpoint also has those of the first snapshot, although its LSN stays behind if they change no row.
func snapshotAt(at lsn, isFresh bool, snapshots []exportedSnapshot, commits []loggedCommit) string {
	if isFresh {
		commits = slices.DeleteFunc(commits, func(c loggedCommit) bool { return snapshots[0].sees(c.XID) })
	}
	for _, s := range snapshots {
		disagrees := func(c loggedCommit) bool { return !s.knows(c.XID) || s.sees(c.XID) != (lsn(c.LSN) < at) }
		if !slices.ContainsFunc(commits, disagrees) {
			return s.name
		}
	}
	return ""
}

// BuiltIn implements rowhash.Querier.
func (q *viewQuerier) BuiltIn(ctx context.Context, names []string) (map[string]rowhash.BuiltIn, error) {
	// Rows carries the error.
	rows, _ := q.db.Query(ctx, `select proname::text, bool_or(prokind = 'a'), bool_or(proretset),
		array_agg(oidvectortypes(proargtypes)) from pg_proc
		where pronamespace = 'pg_catalog'::regnamespace and proname = any ($1::text[]::name[]) group by 1`, names)
	found := map[string]rowhash.BuiltIn{}
	var name string
	var f rowhash.BuiltIn
	_, err := pgx.ForEachRow(rows, []any{&name, &f.IsAggregate, &f.ReturnsSet, &f.Signatures}, func() error {
		found[name] = f
		return nil
	})
	return found, err
}

// HasCollations implements rowhash.Querier.
func (q *viewQuerier) HasCollations() bool {
	for _, c := range q.catalogs {
		if slices.ContainsFunc(c.Columns, func(c sourceColumn) bool { return c.Collation != "" }) {
			return true
		}
	}
	return false
}

// Run implements rowhash.Querier.
func (q *viewQuerier) Run(ctx context.Context, queries iter.Seq[rowhash.Query], visit func([][]byte) error) error {
	if err := q.held.resume(); err != nil {
		return explainGivingWay(ctx, err)
	}
	settings := map[string]string{"cursor_tuple_fraction": "1"}
	if deadline, ok := ctx.Deadline(); ok { // The query must end even if this process is killed.
		settings["statement_timeout"] = strconv.FormatInt(max(1, deadline.Sub(wall.Now()).Milliseconds()), 10)
	}
	_, err := q.reader.Exec(ctx, fmt.Sprintf("begin isolation level repeatable read, read only; "+
		"set transaction snapshot %s; %s", literal(q.snapshot), setLocally(settings)))
	if err == nil {
		// While the observer waits for a lock, it cannot see that the reader holds up DDL.
		_, err = q.db.Exec(ctx, fmt.Sprintf("rollback; select set_config('lock_timeout', '%d', false)",
			maxBlocking.Milliseconds()))
	}
	if err != nil {
		return err
	}
	s, ctx := startReading(ctx, q.db)
	defer s.stop()
	defer closeNow(q.reader)
	// The server keeps the locks between two fetches, too.
	socket := q.reader.PgConn().Conn()
	defer context.AfterFunc(ctx, func() { socket.Close() })()
	for query := range queries {
		if err = q.plan(ctx, s, query); err == nil {
			err = q.fetch(ctx, visit)
		}
		if err != nil {
			return explainGivingWay(ctx, err)
		}
	}
	return nil
}

// underOwnSettings gives the transaction the database's settings, and returns the SQL for a query.
//
// The same settings would also format the result. So that SQL computes all rows first, and then restores the pinned
// settings before it returns any.
func (q *viewQuerier) underOwnSettings(ctx context.Context, query rowhash.Query) (string, error) {
	own := maps.Clone(ownSettingsOf(q.reader))
	own["timezone"] = cmp.Or(query.Zone, own["timezone"])
	delete(own, "standard_conforming_strings") // The query is quoted for the default.
	changed, pinned := map[string]string{"timezone": own["timezone"]}, map[string]string{}
	for name, value := range own {
		if usual, isPinned := commonSettings[name]; isPinned && !slices.Contains(valueSettings[name], value) {
			changed[name], pinned[name] = value, usual
		}
	}
	_, err := q.reader.Exec(ctx, setLocally(changed))
	if len(pinned) == 0 {
		return query.SQL, err
	}
	return fmt.Sprintf(`with "sabot result" as materialized (%s) select * from "sabot result"
		where (select pins::text from (%s from "sabot result" having count(*) >= 0) pins) is not null`,
		query.SQL, setLocally(pinned)), err
}

// explainGivingWay replaces an error that stems from giving way.
func explainGivingWay(ctx context.Context, err error) error {
	if errors.Is(err, errBlocking) || (err != nil && errors.Is(context.Cause(ctx), errBlocking)) {
		return fmt.Errorf("%w: verify the view again after the migration", errBlocking)
	}
	return err
}

// plan locks the tables, checks them and the query, and declares the cursor.
func (q *viewQuerier) plan(ctx context.Context, s *readSession, query rowhash.Query) error {
	var names []string
	var tables []tableRead
	for i, c := range q.catalogs {
		names, tables = append(names, c.table.sql()), append(tables, q.sources[i].reading(c, q.columns[i]))
	}
	s.watch(q.reader.PgConn().PID())
	return s.admit(ctx, tables, func([]admission) error {
		_, err := q.reader.Exec(ctx, endIfFrozen+"; lock table "+strings.Join(names, ", ")+" in access share mode")
		if err != nil {
			return err
		}
		err = s.observe(func(ctx context.Context, _ beginner) error {
			if err := q.checkUnaltered(ctx); err != nil {
				return err
			}
			return q.admit(ctx, query)
		})
		if err != nil {
			return err
		}
		sql, err := q.underOwnSettings(ctx, query)
		if err != nil {
			return err
		}
		return q.declare(ctx, sql)
	})
}

// declare plans a query as the cursor view_rows. The server locks each relation that it finds in the
// text, so a new lock reveals one that our parser has missed.
func (q *viewQuerier) declare(ctx context.Context, sql string) error {
	const countLocked = "select count(distinct relation) from pg_lock_status() where pid = pg_backend_pid()"
	var before, after int
	if err := q.reader.QueryRow(ctx, countLocked).Scan(&before); err != nil {
		return err
	}
	conn := q.reader.PgConn()
	// The extended protocol takes only one statement.
	if _, err := conn.Prepare(ctx, "view_query", "declare view_rows no scroll cursor for "+sql, nil); err != nil {
		return cannotRun(err)
	}
	if err := q.reader.QueryRow(ctx, countLocked).Scan(&after); err != nil {
		return err
	}
	if after != before {
		return errors.New("in PostgreSQL, its query would read a table that the view does not read")
	}
	if _, err := conn.ExecPrepared(ctx, "view_query", nil, nil, nil).Close(); err != nil {
		return cannotRun(err)
	}
	return nil
}

// fetch visits the rows of the cursor. The server stores the result of a FETCH before it sends any.
func (q *viewQuerier) fetch(ctx context.Context, visit func([][]byte) error) error {
	for {
		result := q.reader.PgConn().ExecParams(ctx, "fetch 5000 from view_rows", nil, nil, nil, nil)
		for result.NextRow() {
			if err := visit(result.Values()); err != nil {
				return err // Closing the result would read all of it.
			}
		}
		tag, err := result.Close()
		if err != nil {
			return cannotRun(err)
		} else if tag.RowsAffected() == 0 {
			_, err = q.reader.Exec(ctx, "close view_rows; deallocate view_query")
			return err
		}
	}
}

func cannotRun(err error) error { return fmt.Errorf("PostgreSQL cannot run its query: %w", err) }

// checkUnaltered fails if a table has changed between TableSQL and its lock. No snapshot keeps the
// rows of a table that is truncated or rewritten.
func (q *viewQuerier) checkUnaltered(ctx context.Context) error {
	catalogs, err := readCatalogs(ctx, q.db, q.sources, nil)
	isSame := func(a, b sourceColumn) bool { return a.Name == b.Name && a.Number == b.Number }
	for i, now := range catalogs {
		was := q.catalogs[i]
		if now == nil || now.OID != was.OID || now.File != was.File || !slices.Equal(now.Partitions, was.Partitions) ||
			!slices.EqualFunc(now.Columns, was.Columns, isSame) {
			return connectors.ErrReplan
		}
	}
	return err
}
