package postgres

import (
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
)

// Connector declares the options of the postgres connector for SQL.
func Connector() option.Connector {
	return option.Connector{Name: "postgres", Source: decodeSource, Sink: decodeSink, Database: decodeDatabase}
}

func decodeSource(v option.Value) connectors.Source {
	var s Source
	v.Decode(option.Fields{
		// The connection string, as for the sink. The user needs the REPLICATION attribute.
		"url": &s.URL,
		// A file whose content overrides the password in `url`.
		"password_file": &s.PasswordFile,
		// Replaces the password with an Amazon RDS IAM token.
		"rds_iam":      &s.RDSIAM,
		"table":        &s.Table,
		"columns":      &s.Columns,
		"changes_only": &s.ChangesOnly,
		"inserts_only": &s.InsertsOnly,
		// The publication that includes the table. Defaults to "sabot_TABLE_INSTANCE".
		"publication": &s.Publication,
		// The replication slot. Defaults to "sabot_JOB_DATABASE_INSTANCE". Sources with different slots are
		// read independently.
		"slot":   &s.Slot,
		"create": &s.Create,
		// The roles whose code may run with the privileges of the job's user, such as the owner of a
		// function in an index.
		"trust": &s.Trust,
	})
	requireURLAndTable(v)
	return s
}

func decodeDatabase(v option.Value) connectors.Database {
	var d Database
	v.Decode(option.Fields{
		// The connection string, as for the sink. The user needs the REPLICATION attribute.
		"url": &d.URL,
		// A file whose content overrides the password in `url`.
		"password_file": &d.PasswordFile,
		// Replaces the password with an Amazon RDS IAM token.
		"rds_iam": &d.RDSIAM,
		// The publication that includes the tables. Defaults to "sabot_JOB_MIRROR_INSTANCE".
		"publication": &d.Publication,
		// The replication slot. Defaults to "sabot_JOB_DATABASE_INSTANCE".
		"slot":   &d.Slot,
		"create": &d.Create,
		// The roles whose code may run with the privileges of the job's user, such as the owner of a
		// function in an index.
		"trust": &d.Trust,
	})
	if !v.Has("url") {
		v.Errorf("postgres needs a url, as in url = '${PGURL}'")
	}
	return d
}

func decodeSink(v option.Value) option.Sink {
	s := &Sink{}
	v.Decode(option.Fields{
		"url": &s.URL,
		// A file whose content overrides the password in `url`.
		"password_file": &s.PasswordFile,
		"rds_iam":       &s.RDSIAM,
		"table":         &s.Table,
		// The columns that identify a row, for upserts and deletes. Without a key, every row is
		// inserted.
		"key":    &s.Key,
		"create": &s.Create,
		// The roles whose code may run with the privileges of the job's user, such as the owner of a
		// trigger.
		"trust": &s.Trust,
	})
	requireURLAndTable(v)
	return option.Sink{Committed: s}
}

func requireURLAndTable(v option.Value) {
	if !v.Has("url") || !v.Has("table") {
		v.Errorf("postgres needs a url and a table, as in url = '${PGURL}', table = 'orders'")
	}
}
