package plan

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"time"
)

// Query is a compiled SQL statement: a materialized view, the INSERT statements of one table, or a stream that
// a Go program reads. While its text computes the same rows, each start copies its nodes from the stored plan,
// so that a change of the optimizer cannot affect its state.
//
// Its nodes are Root and all nodes upstream, up to the nodes that its Scans read.
type Query struct {
	Name   string `json:"name"` // of the view, the table or the stream
	IsView bool   `json:"view,omitzero"`
	// IsRecomputed is set if it computes a view again for queries that need its final rows, or for the queries of a later
	// revision, which need the event times that the stored rows of the view lack.
	IsRecomputed bool `json:"recomputed,omitzero"`
	// IsFinal is set if its windows emit each result once. A view can be recomputed with and without it.
	IsFinal bool `json:"final,omitzero"`
	// Revision numbers the start that has added it, from 1. The queries of a revision share their sources.
	Revision int    `json:"revision"`
	Prefix   string `json:"prefix"` // of the names of its nodes

	Rows    string   `json:"rows"` // identifies its rows before optimization; see algebra.Identity
	Outputs []Output `json:"outputs"`
	// TTL is its state_ttl, whose length Rows does not cover.
	TTL time.Duration `json:"ttl,omitzero"`

	Binding *Binding `json:"binding,omitzero"` // nil if each start binds its text
	Uses    Uses     `json:"uses,omitzero"`

	// Root is the node that has the columns of Outputs. It is empty if an edit has replaced some of
	// the nodes by stored nodes, in which case each start lowers the statement again.
	Root          string     `json:"root"`
	Scans         []Scan     `json:"scans"`
	Late          []LateRows `json:"late,omitzero"`
	UsesEventTime bool       `json:"uses_event_time,omitzero"`
	UsesArrival   bool       `json:"uses_arrival,omitzero"`

	// Shares names the sources of earlier revisions whose stored rows it reads, by the ID of their table.
	Shares map[string]string `json:"shares,omitzero"`
	// Follows is set for an INSERT that an edit has added with begin = 'now'. It has the revisions whose rows the
	// INSERT has joined at their current positions, by the name of a table or the ID of a view.
	Follows map[string]int `json:"follows,omitzero"`
	// Continues identifies the inputs of an INSERT that continues at its position after an edit, in sorted order.
	Continues []string `json:"continues,omitzero"`
}

// Uses lists the objects of mirrored databases on which the meaning of a statement depends, although the
// readers of its tables do not notice their changes.
type Uses struct {
	Definitions []string `json:"definitions,omitzero"` // by ID
	// OpenTables has the tables whose added columns may change its rows. Postgres expands a whole row, and
	// binds a function whose body is a string, each time that it runs the query.
	OpenTables []Target `json:"open_tables,omitzero"`
	// Named is set for a statement of the script. It has the IDs of the objects that its names denoted when
	// it was added, by descriptions such as "table public.orders".
	Named map[string]string `json:"named,omitzero"`
}

// AddDefinition adds an ID, unless u has it or is nil.
func (u *Uses) AddDefinition(id string) {
	if u != nil && !slices.Contains(u.Definitions, id) {
		u.Definitions = append(u.Definitions, id)
	}
}

// AddOpenTable adds a table, unless u has it or is nil.
func (u *Uses) AddOpenTable(t Target) {
	if u != nil && !slices.Contains(u.OpenTables, t) {
		u.OpenTables = append(u.OpenTables, t)
	}
}

// OnlyLooksUp reports whether all scans of a table lead to the right inputs of lookups.
func (q *Query) OnlyLooksUp(table string) bool {
	for _, s := range q.Scans {
		if s.Table == table && !s.LookedUp {
			return false
		}
	}
	return true
}

// ReadsFinalRows reports whether some scan of a table has Scan.Final.
func (q *Query) ReadsFinalRows(table string) bool {
	for _, s := range q.Scans {
		if s.Table == table && s.Final {
			return true
		}
	}
	return false
}

// Arrangements returns the arrangements of the job that the query needs.
func (q *Query) Arrangements() (all []*Arrangement) {
	for _, s := range q.Scans {
		if s.Join != nil {
			all = append(all, s.Join.Arrangements()...)
		} else if s.Index != nil {
			all = append(all, s.Index)
		}
	}
	return all
}

// Value identifies a column across all queries with the same Query.Rows.
type Value struct {
	ID string `json:"id"`
	// MayFail is set if the value is computed, so that a row may be missing because of it.
	MayFail bool `json:"may_fail,omitzero"`
}

// Output is a column that a query computes.
type Output struct {
	Value
	Column string `json:"column"` // of Query.Root
	Name   string `json:"name"`   // the name that it had at first, under which a view stores it
}

// Scan is one read of a table by a query.
type Scan struct {
	Table string `json:"table"` // identifies the rows of the table in all queries
	// Join is set if the table is the result of a join that reads only arrangements of the job, so that other
	// queries can share it. Index is set if the table is an arrangement, which a join of the query reads.
	Join  *DeltaJoin   `json:"join,omitzero"`
	Index *Arrangement `json:"index,omitzero"`
	// Columns has the columns that the query reads. They are zero if Join or Index is set.
	Columns map[string]TableColumn `json:"columns,omitzero"`
	// IsOwn is set if the query has its own node for the table: a constant, or a lookup that asks a connector.
	IsOwn bool   `json:"own,omitzero"`
	Node  string `json:"node,omitzero"` // otherwise, the node that provides the rows
	// Shuffled is set if the rows of Node have passed a KeyBy.
	Shuffled bool `json:"shuffled,omitzero"`
	// LookedUp is set if the rows reach only the right inputs of lookups.
	LookedUp bool `json:"looked_up,omitzero"`
	// Final is set if the query needs the final rows of the table, and not the rows of its open windows.
	Final bool `json:"final,omitzero"`
}

// TableColumn identifies the values of a column of a table, and spells its type as types.ArrowName does.
type TableColumn struct{ ID, Type string }

// LateRows says where a window operator of a query sends the rows that have missed all their windows.
type LateRows struct {
	Table   string `json:"table"`
	Node    string `json:"node"`    // the window operator
	Columns []Expr `json:"columns"` // of its input, under their names in the table
}

// Input is a source or a lookup table as the queries of a job know it. Its columns stay as they were first
// described, so that SELECT * keeps its meaning.
type Input struct {
	Columns Description `json:"columns,omitzero"`
	// Inferred is set if the table declares some of its columns, and takes the others from its input.
	Inferred Description `json:"inferred,omitzero"`
	Table    string      `json:"table,omitzero"` // as in Scan; empty unless a query reads it as a stream
	// Derived maps a column of a captured table to the columns with other names that are computed from it.
	Derived map[string][]string `json:"derived,omitempty"`
	// Excluded names the columns that a mirror withholds from Columns, and that existed when it was described.
	Excluded []string `json:"excluded,omitempty"`
	// Widened is Columns.Schema with the columns that later revisions read from the same source. It
	// is nil if there are none, and in a stored plan.
	Widened []byte `json:"-"`
}

// Description holds the columns that a connector has reported.
type Description struct {
	Location    string `json:"location"`             // a hash of the connector's location
	Declaration string `json:"declaration,omitzero"` // a hash of the declared columns
	Schema      []byte `json:"schema"`               // in Arrow's IPC format
}

// Connector names the table of the script that a source or a lookup reads, so that a worker need
// not bind any query. It holds no options, which may be secret: the worker takes them from its own
// script.
type Connector struct {
	TableName
	Inferred []byte `json:"inferred,omitzero"` // the schema of Input.Inferred
	Rows     []byte `json:"rows,omitzero"`     // of a constant, as package pack encodes them
}

// TableName identifies a table that a script reads. At most one of Table, File, View and Mirrored is set.
type TableName struct {
	Table    string     `json:"table,omitzero"` // a table that the script declares
	File     string     `json:"file,omitzero"`  // the hash of a URL that a query names
	Job      string     `json:"job,omitzero"`   // with View: a view of another job
	View     string     `json:"view,omitzero"`
	Mirrored MirrorSpec `json:"mirrored,omitzero"` // a table of a mirror
}

// Hash returns a short digest of the JSON forms of values.
func Hash(values ...any) string {
	encoded, err := json.Marshal(values)
	if err != nil {
		panic(fmt.Sprint("encode a plan: ", err))
	}
	sum := sha256.Sum256(encoded)
	return hex.EncodeToString(sum[:8])
}
