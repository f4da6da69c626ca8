package mysql

import (
	"context"
	"errors"
	"io"
	"iter"

	"github.com/apache/arrow-go/v18/arrow"
	protocol "github.com/go-mysql-org/go-mysql/mysql"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/plancheck"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
)

// noteSettings tells the user of the check command about needless privileges, and how long the job may pause.
func noteSettings(ctx context.Context, settings *server.Settings) {
	if settings.IsSuperuser {
		dryrun.Note(ctx, "warning: user %s is a superuser, but the job needs only REPLICATION SLAVE, REPLICATION "+
			"CLIENT, and SELECT on its tables", settings.Account)
	}
	if retention := settings.Retention(); retention > 0 {
		dryrun.Note(ctx, "the server keeps its binlog for %g hours; after a longer pause, the job needs --resnapshot",
			retention.Hours())
	} else {
		dryrun.Note(ctx, "the server does not expire its binlog, but a managed service may; on Amazon RDS, "+
			"run call mysql.rds_set_configuration('binlog retention hours', 168)")
	}
}

// checkPosition returns the error with which a reader would refuse to continue from a position.
func checkPosition(ctx context.Context, conn *server.Conn, settings *server.Settings,
	table connectors.CapturedTable) error {
	table.Schema = arrow.NewSchema(nil, nil)
	f, logs, err := newFeed(connectors.LogRequest{Tables: []connectors.CapturedTable{table}})
	if err != nil {
		return err
	}
	f.conn, f.settings = conn, settings
	return table.Source.Capabilities().Advise(f.locate(ctx, logs), table.Name)
}

// sampleReader reads a table with a single query, which needs no access to the binlog.
type sampleReader struct {
	conn *server.Conn
	next func() (connectors.Chunk, error, bool)
	stop func()
}

func openSample(ctx context.Context, req connectors.LogRequest) (connectors.Reader, error) {
	req.Tables[0].Name, req.Tables[0].Position = req.Source, ""
	f, _, err := newFeed(req)
	if err != nil {
		return nil, err
	}
	t := f.tables[0]
	if f.conn, err = t.address.Connect(ctx); err != nil {
		return nil, err
	}
	_, c, err := lookUp(f.conn, t.name)
	if err == nil && c.IsView {
		err = f.conn.CheckView(c)
	}
	if err == nil {
		err = t.checkExcluded(c)
	}
	if err == nil {
		now := plancheck.Table{Name: t.name.String(), AnyKey: true}
		now.Read = func(f arrow.Field) (bool, string) { return t.readsColumn(c, f) }
		err = t.Source.Capabilities().Advise(plancheck.Compare(t.CapturedTable, now, plancheck.Stop), req.Source)
	}
	if err != nil {
		f.conn.Close()
		return nil, err
	}
	c.Key = nil // the job may not read it, and the query has no order
	t.adopt(c)
	r := &sampleReader{conn: f.conn}
	r.next, r.stop = iter.Pull2(f.sample)
	return r, nil
}

// lookUp describes a table that must exist.
func lookUp(conn *server.Conn, name connectors.TableName) (*server.Settings, *server.Table, error) {
	settings, err := conn.Settings()
	if err != nil {
		return nil, nil, err
	}
	catalog, err := conn.Describe(settings, name)
	if err != nil {
		return settings, nil, err
	}
	if t := catalog.Table(name); t != nil {
		return settings, t, nil
	}
	return settings, nil, server.Invalid("table %s does not exist, or the user may not read it: "+
		"grant select on %s to %s", name, (&server.Table{Name: name}).SQL(), settings.Account)
}

// sample yields the chunks of the feed's only table.
func (f *feed) sample(yield func(connectors.Chunk, error) bool) {
	t, errStopped := f.tables[0], errors.New("the reader is closed")
	err := f.conn.Select(t.selectAll(), t.checkFields, func(values []protocol.FieldValue) error {
		f.cells = t.appendCopied(f.cells[:0], values)
		t.at.Rows++
		f.appendRow(t, connectors.OpInsert, f.cells, t.at.Rows)
		if f.room() > 0 {
			return nil
		}
		f.rows, f.bytes = 0, 0
		if !yield(t.chunk(), nil) {
			return errStopped
		}
		return nil
	})
	if err == nil {
		yield(t.chunk(), nil)
	} else if !errors.Is(err, errStopped) {
		yield(connectors.Chunk{}, err)
	}
}

// Read implements connectors.Reader.
func (r *sampleReader) Read(ctx context.Context) (connectors.Chunk, error) {
	if err := ctx.Err(); err != nil {
		return connectors.Chunk{}, err
	}
	chunk, err, ok := r.next()
	if !ok {
		return connectors.Chunk{}, io.EOF
	}
	return chunk, err
}

// Close implements connectors.Reader.
func (r *sampleReader) Close() error {
	r.stop()
	r.conn.Close()
	return nil
}
