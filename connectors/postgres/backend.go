package postgres

import (
	"context"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sabot-stream/sabot/connectors/silence"
)

// backend is the server's process for a connection. It implements silence.Session.
type backend struct {
	db          database
	pid         int64
	application string
	opened      time.Time
}

// backendGroup lists backends that are of no use without each other, so that they are ended
// together.
type backendGroup struct {
	mu      sync.Mutex
	members []backend
}

// watchSilence gives the connections of a configuration a deadline on progress.
func (d database) watchSilence(c *pgconn.Config) {
	dial := c.DialFunc
	c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		return (&silence.Dialer{Dial: dial}).DialContext(ctx, network, address)
	}
	c.AfterConnect = func(_ context.Context, conn *pgconn.PgConn) error {
		b := backend{d, int64(conn.PID()), conn.ParameterStatus("application_name"), wall.Now()}
		b.db.group = &backendGroup{members: []backend{b}}
		conn.CustomData()[backendKey] = b
		silence.Of(conn.Conn()).SetSession(b)
		return nil
	}
}

// adopt makes a connection report its silence through ctx, and adds it to d.group until leave is called.
func (d database) adopt(ctx context.Context, conn *pgconn.PgConn) (leave func()) {
	alone := conn.CustomData()[backendKey].(backend)
	socket := silence.Of(conn.Conn())
	socket.Adopt(ctx)
	if d.group == nil {
		return func() {}
	}
	b := alone
	b.db.group = d.group
	socket.SetSession(b)
	d.group.mu.Lock()
	defer d.group.mu.Unlock()
	d.group.members = append(d.group.members, b)
	return func() {
		socket.SetSession(alone)
		if conn.IsClosed() { // The server may not have noticed.
			return
		}
		d.group.mu.Lock()
		defer d.group.mu.Unlock()
		d.group.members = slices.DeleteFunc(d.group.members, func(m backend) bool { return m.pid == b.pid })
	}
}

// Conditions on pg_stat_activity. Their parameters are those of backend.identity.
const (
	isPeer = `usename = session_user and datname = current_database() and application_name = $1
		and pid <> pg_backend_pid()`
	// The age tells a backend from a later one with the same process id, or from one on another
	// server.
	isBackend = `pid = $2::bigint and abs(extract(epoch from clock_timestamp() - backend_start) - $3::float8) < 60`
	// A walsender that waits for more log answers each status, but not while it creates a slot.
	isWorking = `coalesce(wait_event, '') not in ('ClientRead', 'ClientWrite')
		and (coalesce(wait_event_type, '') not in ('Client', 'Activity') or query like 'CREATE_REPLICATION_SLOT%')`
)

func (b backend) identity() []any {
	return []any{b.application, b.pid, wall.Now().Sub(b.opened).Seconds()}
}

// connectOutsider opens a connection that examines the backend. It may lead through a pooler, and sends no
// query yet, so that a pooler without a free backend can be told from an unreachable server.
func (b backend) connectOutsider(ctx context.Context) (*sinkConn, error) {
	conn, err := b.db.dial(ctx)
	if err != nil {
		return nil, err
	}
	return &sinkConn{Conn: conn, pin: setLocally(map[string]string{"search_path": strictPath, "role": "none"})}, nil
}

// State implements silence.Session.
func (b backend) State(ctx context.Context) silence.State {
	db, err := b.connectOutsider(ctx)
	if sqlState(err) == tooManyConnections {
		return silence.Unknown
	} else if err != nil {
		return silence.Lost
	}
	defer db.Close(ctx)
	// A pooler invents the process ids of its clients. Behind one, any long statement may be ours.
	const mayBeBackend = `pg_backend_pid() <> $4::bigint and query_start < clock_timestamp() - interval '2 seconds'`
	var working bool
	err = db.QueryRow(ctx, "select count(*) > 0 from pg_stat_activity where "+isPeer+" and "+isWorking+
		" and ("+isBackend+" or "+mayBeBackend+")", append(b.identity(), int64(db.PgConn().PID()))...).Scan(&working)
	switch {
	case err != nil && ctx.Err() != nil: // a pooler has admitted the connection, but has no backend for it
		return silence.Unknown
	case working:
		return silence.Working
	}
	return silence.Lost
}

// End implements silence.Session. It releases the locks, snapshots and slots of the backend's
// group.
func (b backend) End(ctx context.Context) {
	db, err := b.connectOutsider(ctx)
	if err != nil {
		return
	}
	defer db.Close(ctx)
	b.db.group.mu.Lock()
	members := slices.Clone(b.db.group.members)
	b.db.group.mu.Unlock()
	for _, m := range members {
		// After a failure, the retry terminates the backends that are in its way.
		_, _ = db.Exec(ctx, "select pg_terminate_backend(pid) from pg_stat_activity where "+isPeer+" and "+isBackend,
			m.identity()...)
	}
}

// copyInput is the data of a COPY. While the sink produces it, the server owes no answer.
type copyInput struct {
	io.Reader
	conn *silence.Conn
}

func (c copyInput) Read(b []byte) (int, error) {
	defer c.conn.Pause()()
	return c.Reader.Read(b)
}
