package mysql

import (
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
)

// Connector declares the options of the mysql connector for SQL.
func Connector() option.Connector {
	return option.Connector{Name: "mysql", Source: decodeSource, Database: decodeDatabase}
}

func decodeSource(v option.Value) connectors.Source {
	var s Source
	v.Decode(option.Fields{
		// The server, as in `mysql://user:password@host:3306/database?ssl-mode=verify_identity`.
		"url": &s.URL,
		// A file whose content overrides the password in `url`.
		"password_file": &s.PasswordFile,
		// Replaces the password with an Amazon RDS IAM token.
		"rds_iam":      &s.RDSIAM,
		"table":        &s.Table,
		"columns":      &s.Columns,
		"changes_only": &s.ChangesOnly,
		"inserts_only": &s.InsertsOnly,
		// The most connections over which the tables of the server are copied at once. The default is 4.
		"copy_connections": &s.CopyConnections,
		// Whether to accept a server with `binlog_do_db` or `binlog_ignore_db`, whose binlog may lack DDL.
		"binlog_filters": func(v option.Value) { s.IgnoreBinlogFilters = v.OneOf("refuse", "ignore") == "ignore" },
		// How to read dates such as 0000-00-00. By default, they are invalid values.
		"zero_dates": func(v option.Value) { s.ZeroDatesAsNull = v.OneOf("invalid", "null") == "null" },
		// How text compares and sorts: by its collation, or by its bytes.
		"collations": func(v option.Value) { s.TextAsBytes = v.OneOf("server", "bytes") == "bytes" },
	})
	if !v.Has("url") || !v.Has("table") {
		v.Errorf("mysql needs a url and a table, as in url = '${MYSQL_URL}', table = 'orders'")
	}
	return s
}

func decodeDatabase(v option.Value) connectors.Database {
	var d Database
	v.Decode(option.Fields{
		// The server. If it names a database, only the tables of that one are mirrored.
		"url": &d.URL,
		// A file whose content overrides the password in `url`.
		"password_file": &d.PasswordFile,
		// Replaces the password with an Amazon RDS IAM token.
		"rds_iam": &d.RDSIAM,
		// As for the source.
		"copy_connections": &d.CopyConnections,
		// As for the source.
		"binlog_filters": func(v option.Value) { d.IgnoreBinlogFilters = v.OneOf("refuse", "ignore") == "ignore" },
		// How to read dates such as 0000-00-00. With `invalid`, such a date sets its table aside.
		"zero_dates": func(v option.Value) { d.RejectZeroDates = v.OneOf("null", "invalid") == "invalid" },
		// As for the source. It concerns only queries, because a destination always gets plain text.
		"collations": func(v option.Value) { d.TextAsBytes = v.OneOf("server", "bytes") == "bytes" },
	})
	if !v.Has("url") {
		v.Errorf("mysql needs a url, as in url = '${MYSQL_URL}'")
	}
	return d
}
