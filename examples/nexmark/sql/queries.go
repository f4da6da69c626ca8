// Package nexmarksql contains the Nexmark queries in SQL. They publish the same rows as those of
// package queries. To run one from the command line, put tables.sql in front of it.
package nexmarksql

import (
	"embed"
	"strings"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/examples/nexmark/queries"
	"github.com/sabot-stream/sabot/sqljob"
)

//go:embed *.sql
var files embed.FS

// Job returns the job of a query.
func Job(p queries.Params) *sabot.Job {
	query, err := files.ReadFile(strings.ToLower(p.Query) + ".sql")
	job := script(p, string(query))
	if err != nil {
		job.Problem("--query", err)
	}
	return job
}

func script(p queries.Params, query string) *sabot.Job {
	tables, _ := files.ReadFile("tables.sql") // it is embedded
	params := map[string]string{"events": strings.TrimSuffix(p.EventsDir, "/"), "output": p.Output}
	return sqljob.Parse("nexmark-"+p.Query+".sql", string(tables)+query, params)
}
