// Package querytab answers the SQL queries of a job's web page. A job in Go links it, and with it
// the SQL planner, to enable the page's query tab:
//
//	run.Main(words, run.Queries[params](querytab.Answer))
package querytab

import (
	"context"

	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/view"
)

// Answer implements [view.QueryFunc].
func Answer(ctx context.Context, q view.Query) (view.Answer, error) {
	return session.QueryJob(ctx, q)
}
