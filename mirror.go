package sabot

import (
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/mirror"
)

// MirrorOptions select what [Job.Mirror] copies. The zero value selects all tables.
//
// In a pattern, * matches any text and case is ignored, except in a part in double quotes.
type MirrorOptions struct {
	Tables  []string // patterns of the form schema.table, such as "public.*"
	Exclude []string // patterns of the form schema.table or schema.table.column
	// DiscoverEvery is the interval at which a running job looks for new tables. The default is 30 seconds.
	DiscoverEvery time.Duration
	// VerifyEvery makes the job compare each table with its destination, and pause this long before
	// it does so again.
	VerifyEvery time.Duration
	// VerifyRate is the number of rows that it compares per second, on average. The default is
	// 10,000.
	VerifyRate int
	// VerifyOnly makes it report the rows that differ without repairing them.
	VerifyOnly bool
	// Changes adds soft deletes or the time of the last change to all tables, or keeps only their inserts.
	Changes connectors.MirrorChanges
	// Overrides give some tables their own sink or Changes. Only the first one that matches a table applies.
	Overrides []connectors.MirrorOverride
}

// Mirror keeps a copy of each table of a database, and follows new tables and changes of their columns.
// {schema} and {table} in the options of the sink stand for the name of a table.
//
//	job.Mirror("shop", postgres.Database{URL: url, Create: true},
//		&iceberg.Sink{URL: "s3://lake/shop/{schema}/{table}"}, sabot.MirrorOptions{})
//
// A table that cannot be mirrored is set aside and reported, while the others continue. The name follows the
// rules of [Job.Source], and is a prefix of the names of the tables' operators.
//
// If to is nil, the mirror copies nothing, and captures only the tables that the job's SQL reads.
func (j *Job) Mirror(name string, from connectors.Database, to connectors.MirrorSink, options MirrorOptions) {
	m, err := mirror.New(name, from, to, mirror.Options(options))
	if err != nil {
		j.Problem(j.here(), fmt.Errorf("mirror %q: %v", name, err))
		return
	}
	j.Source(name, m).node().Mirror = &plan.MirrorSpec{Name: name, Role: plan.MirrorCatalog, OnDemand: m.IsOnDemand()}
}
