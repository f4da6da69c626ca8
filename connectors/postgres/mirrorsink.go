package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/mirroring"
)

// sinkPool has the connections of a mirror's sinks. The engine calls Refused while Publish holds a
// connection, so the two must not wait for the same connections.
type sinkPool struct {
	publishers, others *mirroring.Pool[*mirrorWriter]

	names    sync.Map // of databases, by URL; parsing a URL reads files
	isSource sync.Map // by URL: whether the mirror reads that database
}

const (
	publisherConnections = 4
	otherConnections     = 2
)

// Mirroring implements connectors.MirrorSink. URL and Table may have placeholders.
func (s *Sink) Mirroring(target connectors.MirrorTarget) connectors.Sink {
	s.mirrorOnce.Do(func() {
		s.mirror = &sinkPool{
			publishers: mirroring.NewPool[*mirrorWriter](publisherConnections, publisherConnections),
			others:     mirroring.NewPool[*mirrorWriter](otherConnections, otherConnections),
		}
	})
	schema, table := splitName(target.Expand(s.Table))
	table = mirroring.Shorten(table, longestName)
	if schema != "" {
		table = mirroring.Shorten(schema, longestName) + "." + table
	}
	return &mirrorSink{pool: s.mirror, sink: Sink{URL: target.Expand(s.URL), PasswordFile: s.PasswordFile,
		RDSIAM: s.RDSIAM, Trust: s.Trust, Table: table, Key: target.Key, lockTimeout: s.lockTimeout}}
}

// mirrorSink is the sink for one table of a mirror. One transaction publishes an output:
//
//	lock the range, and advance its number in sabot_outputs    fence.go
//	COPY the rows into a staging table with their own types
//	check that the table is the one that the run has written   mirrormarks.go
//	after a truncation, delete all rows
//	create or alter the table                                  mirrortable.go
//	insert or merge the staged rows                            merge.go
//
// The rows are staged first, because ALTER TABLE blocks readers until the commit.
type mirrorSink struct {
	sink Sink // has the options; it never connects
	pool *sinkPool
}

// Capabilities implements connectors.Sink.
func (m *mirrorSink) Capabilities() connectors.SinkCapabilities {
	name, ok := m.pool.names.Load(m.sink.URL)
	if !ok {
		name = m.sink.database().name()
		m.pool.names.Store(m.sink.URL, name)
	}
	return sinkCapabilities(name.(string), m.sink.Table, m.sink.Key)
}

// GoString keeps the password out of %#v.
func (m *mirrorSink) GoString() string { return m.sink.String() }

// Close implements io.Closer.
func (m *mirrorSink) Close() error {
	return errors.Join(m.pool.publishers.Close(), m.pool.others.Close())
}

// mirrorWriter is a connection that serves any table of a mirror.
type mirrorWriter struct {
	writer
	utf8      bool // as in destination
	temporary bool
	types     map[string]targetColumn // see lookUpType
}

// Close implements io.Closer.
func (w *mirrorWriter) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = w.Conn.Close(ctx) // the server may be gone
	return nil
}

func (m *mirrorSink) connect(ctx context.Context) (*mirrorWriter, error) {
	conn, err := m.sink.database().connectSink(ctx)
	if err != nil {
		return nil, err
	}
	w := &mirrorWriter{writer: writer{sinkConn: conn}, types: map[string]targetColumn{}}
	err = conn.QueryRow(ctx, `select current_setting('server_encoding') in ('UTF8', 'SQL_ASCII'),
		has_database_privilege(current_database(), 'temporary')`).Scan(&w.utf8, &w.temporary)
	if err != nil {
		closeNow(conn.Conn)
		return nil, markTransient(fmt.Errorf("read the settings of %s: %w", m.sink.database(), err))
	}
	return w, nil
}

// with calls use with a connection from a pool, whose table has only its name.
func (m *mirrorSink) with(ctx context.Context, pool *mirroring.Pool[*mirrorWriter],
	use func(*mirrorWriter) error) error {
	return pool.With(ctx, m.sink.URL, func(lent **mirrorWriter, isOwn bool) (err error) {
		if !isOwn {
			if *lent != nil {
				closeNow((*lent).Conn)
			}
			if *lent, err = m.connect(ctx); err != nil {
				return err
			}
		}
		w := *lent
		schema, name := splitName(m.sink.Table)
		w.table = &destination{tableName: tableName{cmp.Or(schema, w.path.creationSchema()), name}}
		if err = w.path.admit(m.sink.Table, w.table.schema); err == nil {
			err = use(w)
		}
		if isBroken := w.IsClosed() || w.PgConn().TxStatus() != 'I' || sqlState(err) != ""; isBroken {
			// After a failover or a change of the types, the other connections have the same fault.
			closeNow(w.Conn)
			*lent = nil
			err = errors.Join(err, m.Close())
		}
		return markTransient(err)
	})
}

// Probe implements connectors.Prober.
func (m *mirrorSink) Probe(ctx context.Context, _ connectors.Env) error {
	return m.with(ctx, m.pool.others, func(w *mirrorWriter) error {
		noteSuperuser(ctx, w)
		return m.sink.checkWritable(ctx, w.sinkConn)
	})
}

// Empty implements connectors.Inspector.
func (m *mirrorSink) Empty(ctx context.Context) (empty bool, err error) {
	err = m.with(ctx, m.pool.others, func(w *mirrorWriter) (err error) {
		oid, err := w.oidOf(ctx, w.table.name)
		empty = oid == 0
		if err == nil && !empty {
			empty, err = w.isEmpty(ctx)
		}
		return err
	})
	return empty && err == nil, err
}

func (w *mirrorWriter) isEmpty(ctx context.Context) (empty bool, err error) {
	err = w.queryTable(ctx, w.table.tableName, "select not exists (select from "+w.table.sql()+")").Scan(&empty)
	return empty, err
}

// oidOf returns the OID of a relation in the table's schema, or 0.
func (w *mirrorWriter) oidOf(ctx context.Context, name string) (oid uint32, err error) {
	err = w.QueryRow(ctx, "select coalesce(to_regclass($1)::oid::bigint, 0)", identifier(w.table.schema, name)).
		Scan(&oid)
	return oid, err
}

// Fence implements connectors.Fencer.
func (m *mirrorSink) Fence(ctx context.Context, job, _ string, runs []string) error {
	return m.with(ctx, m.pool.others, func(w *mirrorWriter) error {
		if err := w.createPrerequisites(ctx, false); err != nil {
			return err
		}
		return w.retire(ctx, job, runs)
	})
}

// Refused implements connectors.Refuser. It judges the rows by the columns that the table is about to get.
func (m *mirrorSink) Refused(ctx context.Context, rows arrow.RecordBatch) (refused []connectors.Refusal, err error) {
	err = m.with(ctx, m.pool.others, func(w *mirrorWriter) (err error) {
		if err := w.layOut(ctx, rows.Schema(), m.sink.Key); err != nil {
			return err
		}
		if refused, err = m.sink.refused(ctx, &w.writer, rows); err != nil {
			return err
		}
		refused = refuseAlteredText(rows, refused)
		// The session would collect a temporary table for each table of the mirror.
		if columns, _ := m.sink.bind(w.table, rows.Schema()); !w.table.holds(columns, rows) {
			_, err = w.Exec(ctx, "discard temp")
		}
		return err
	})
	return refused, err
}

// refuseAlteredText adds the rows with text that PostgreSQL cannot store to refused, which is ordered by row. An
// ordinary sink replaces such characters, but a mirror promises the values of its source.
func refuseAlteredText(rows arrow.RecordBatch, refused []connectors.Refusal) []connectors.Refusal {
	op := slices.IndexFunc(rows.Schema().Fields(), func(f arrow.Field) bool { return f.Name == connectors.OpColumn })
	for c, values := range rows.Columns() {
		if c == op || !isWrittenAsText(leafType(values.DataType())) {
			continue
		}
		for row := range values.Len() {
			if values.IsNull(row) || !replacesCharacters(values, row) ||
				connectors.OpAt(rows, op, row) == connectors.OpDelete { // it writes only its key
				continue
			}
			refused = append(refused, connectors.Refusal{
				Row:    row,
				Column: rows.ColumnName(c),
				Reason: fmt.Sprintf("column %q has a NUL character, which PostgreSQL cannot store", rows.ColumnName(c)),
				Remedy: "correct the row, or add the column to the mirror's exclude option",
			})
		}
	}
	slices.SortStableFunc(refused, func(a, b connectors.Refusal) int { return a.Row - b.Row })
	return slices.CompactFunc(refused, func(a, b connectors.Refusal) bool { return a.Row == b.Row })
}

// Publish implements connectors.Sink.
func (m *mirrorSink) Publish(ctx context.Context, out connectors.Output) error {
	return m.with(ctx, m.pool.publishers, func(w *mirrorWriter) error {
		err := m.publish(ctx, w, out)
		if err == nil {
			return nil
		}
		failed := fmt.Errorf("write to table %s: %w", w.table.display(), withDetail(err))
		switch {
		case sqlState(err) == readOnlyTransaction: // Check has found the server writable, so this is a failover
			return sabot.WithKind(sabot.Retry, failed)
		case permanent(err):
			return sabot.Permanent(failed)
		}
		return failed
	})
}

func (m *mirrorSink) publish(ctx context.Context, w *mirrorWriter, out connectors.Output) error {
	rows := out.Rows.Schema()
	if wrong := m.sink.validate(rows); len(wrong) > 0 {
		return invalid("%s", wrong[0])
	}
	if err := w.createPrerequisites(ctx, hasCaselessKey(rows, m.sink.Key)); err != nil {
		return err
	}
	if err := w.layOut(ctx, rows, m.sink.Key); err != nil {
		return err
	}
	last, err := lastOutput(ctx, w.sinkConn, w.table.schema, out.ID)
	if err != nil {
		return err
	}
	tx, err := w.claim(ctx, out.ID, cmp.Or(m.sink.lockTimeout, 10*time.Second))
	if err != nil || tx == nil {
		return err
	}
	defer tx.Rollback(ctx) // no effect after a commit

	staged, err := m.stage(ctx, w, tx, out)
	if err != nil {
		return err
	}
	if err := m.follow(ctx, w, out, last, staged.from > 0); err != nil {
		return err
	}
	staged.table = w.table
	staged.columns, _ = m.sink.bind(w.table, rows)
	if staged.from > 0 {
		_, err = tx.Exec(ctx, fmt.Sprintf("insert into %s (%s) overriding system value select %[2]s from %s",
			w.table.sql(), quoteList(staged.inserted()), staged.last(false)))
	} else {
		err = staged.apply(ctx, tx)
	}
	if err != nil {
		return err
	}
	return tx.Commit(ctx)
}

// stage copies the rows into a temporary table with the columns from layOut.
func (m *mirrorSink) stage(ctx context.Context, w *mirrorWriter, tx pgx.Tx, out connectors.Output) (*merge, error) {
	staged := &merge{key: m.sink.Key, staging: "pg_temp.sabot_mirrored"}
	_, err := tx.Exec(ctx, fmt.Sprintf("create temporary table %s (%s, %s boolean, %s bigint) on commit drop",
		staged.staging, columnDefinitions(w.table.columns), connectors.OpColumn, numberColumn))
	if err != nil {
		return nil, err
	}
	columns, op := m.sink.bind(w.table, out.Rows.Schema())
	text := &copyEncoder{rows: out.Rows, columns: columns, op: op, merge: staged}
	return staged, copyRows(ctx, tx, staged.staging, text)
}

// follow gives the table the columns from layOut, and then reads its definition into w.table. If the output
// truncates, it also deletes all rows. Last is the number of the sink's previous output.
func (m *mirrorSink) follow(ctx context.Context, w *mirrorWriter, out connectors.Output, last uint64,
	truncates bool) error {
	t, err := describe(ctx, w.sinkConn, w.table.schema+"."+w.table.name)
	switch {
	case err != nil:
		return err
	case t == nil && !truncates:
		return m.sink.errNoTable()
	case t == nil:
		if t, err = w.createTable(ctx, m.sink.Key); err != nil {
			return err
		}
	}
	if err := w.admit(ctx, tableUse{writes: true}, t.sql()); err != nil {
		return err
	}
	marks, err := w.readMarks(ctx, t, out.ID)
	if err != nil {
		return err
	}
	if !truncates {
		if err := out.Identity.Compare(connectors.Identity{LastOutput: &last}, nil); err != nil {
			return err
		}
	}
	replaces := truncates
	switch {
	case truncates: // TRUNCATE would show an empty table to the transactions that began earlier
		_, err = w.Exec(ctx, "delete from "+t.sql())
	case last == 0: // a first copy need not truncate an empty table
		replaces, err = w.isEmpty(ctx)
	default:
		err = marks.check(t, w.table.columns)
	}
	if err != nil {
		return err
	}
	if err := w.alter(ctx, t, m.sink.Key, replaces); err != nil {
		return err
	}
	if err := w.writeMarks(ctx, marks); err != nil {
		return err
	}
	w.table = &destination{tableName: t.tableName}
	return w.table.read(ctx, w.sinkConn, int64(t.oid))
}
