// Package session runs SQL on the operators of Sabot. docs/reference/sql.md describes the language.
//
//	db := session.Open(session.Options{})
//	query := "select count(*) from 'flights.parquet'"
//	err := db.Session().Run(ctx, "query.sql", query, session.CSV(os.Stdout))
//
// A [DB] holds tables and materialized views in memory. A query passes through packages binder,
// algebra and lower, becomes an ordinary job, and runs on the caller's goroutine. A materialized
// view is such a job that stays open, and receives the changes of its tables.
//
// There is no separate engine for one-off queries. It would duplicate every operator and function,
// and a query could then disagree with its view. The price is that a query uses one core.
package session
