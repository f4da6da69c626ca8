package mysql

import (
	"context"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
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
