package view

import (
	"context"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/objstore"
)

// QueryFunc answers a query from an untrusted client. It must reach nothing but the materialized views
// of the job. A mistake in the query is an error of kind Invalid. Package querytab has the implementation;
// the type exists so that programs without SQL need not link it.
type QueryFunc func(context.Context, Query) (Answer, error)

// Query is a query in SQL over the materialized views of one job.
type Query struct {
	Bucket objstore.Bucket
	Job    string
	Text   string
	Memory int64 // limit in bytes, for the computation
	Rows   int   // the answer ends after this many rows
	Bytes  int   // or with the row that exceeds this size
	// Edit means that the text has statements that create or drop client views, and that the client may do so.
	// They take effect together.
	Edit bool
}

// Answer is the beginning of a query's result.
type Answer struct {
	Columns []arrow.Field
	Rows    [][]string // as Text formats them
	More    bool       // the result has further rows
	// Warnings names the views of the query that omit rows, or has the notices of an edit.
	Warnings []string
}
