package rowhash

import (
	"context"
	"errors"
	"iter"

	"github.com/sabot-stream/sabot/connectors"
)

// QuerySource is a captured table whose database can compute a view itself.
type QuerySource interface {
	// OpenQuerier connects to the database of some tables, of which the receiver is the first. The error
	// wraps ErrIncomparable if no query there can return the rows that the job has read.
	OpenQuerier(ctx context.Context, env connectors.Env, tables []QueriedTable) (Querier, error)
}

// ErrIncomparable means that a view is not meant to equal the result of a query in one database.
var ErrIncomparable = errors.New("no database can compute it")

// QueriedTable is a table that a view reads.
type QueriedTable struct {
	Source  QuerySource
	Columns []string // that the view can see; a query must not see any other
}

// Querier runs the query of one view. It is not safe for concurrent use.
type Querier interface {
	// TableSQL returns an item of FROM, without an alias, for table i. It gives the columns other names,
	// and hides those whose name is empty.
	TableSQL(i int, names []string) string
	// Align looks for a snapshot with exactly the transactions that a checkpoint of the job has. It
	// may call catchUp several times, and uses the checkpoint of the first call. While the tables are
	// being written, it may find none, and can be called again.
	Align(ctx context.Context, catchUp func(context.Context) (Checkpoint, error)) (found bool, err error)
	// BuiltIn describes the functions of the database system itself that have one of the given names.
	BuiltIn(ctx context.Context, names []string) (map[string]BuiltIn, error)
	// HasCollations reports whether a column of the tables has a collation other than the default.
	HasCollations() bool
	// Run visits the rows of each query in that snapshot, with nil for a null. The queries run under the
	// database's own settings, but values have their default text form, in UTC. Run refuses a query that could
	// do more than compute rows from the tables. It may be called once.
	Run(ctx context.Context, queries iter.Seq[Query], visit func(row [][]byte) error) error
	Close()
}

// BuiltIn describes the functions of one name.
type BuiltIn struct {
	IsAggregate, ReturnsSet bool     // true of at least one of them
	Signatures              []string // the types of their parameters, as in "text, integer"
}

// Checkpoint says how far a job has read the tables of a view.
type Checkpoint struct {
	Positions []connectors.Position // nil if the view does not reflect them
	IsFresh   bool                  // it has all transactions that had committed when it was requested
}

// Query is an untrusted query that reads only the results of Querier.TableSQL.
type Query struct {
	SQL  string
	Zone string // its time zone; empty: that of the database

	Calls  []string // the names before a parenthesis, except those of Functions
	Fields []string // the names after a dot
	Types  []string // the types with a user's schema, quoted
	// Functions has the users' functions that it runs, which the lists above cover as they were defined. Run
	// refuses one that has changed since, or that a role without the job's trust could change.
	Functions []connectors.Definition
}
