package parser

import "github.com/sabot-stream/sabot/internal/plan"

// Ident is an identifier with its position.
type Ident struct {
	Span
	plan.Identifier
}

// Query is a query with the clauses that apply to its whole result.
type Query struct {
	Span
	With          []CTE
	Body          QueryBody
	OrderBy       []SortKey
	Limit, Offset Expr // may be nil
	WithTies      bool
}

// CTE is a common table expression: an item of WITH.
type CTE struct {
	Alias
	Query     *Query
	Recursive bool // its WITH has RECURSIVE, so the query may read its own name
}

// Alias names a relation, and optionally its first columns. Name is empty if there is no alias.
type Alias struct {
	Name    Ident
	Columns []Ident
}

// QueryBody is a *Select, *SetOperation, *Values, or a *Query in parentheses.
type QueryBody interface{ Pos() *Span }

// Select is a SELECT without ORDER BY and LIMIT. Absent clauses are nil.
type Select struct {
	Span
	Distinct   bool
	DistinctOn []Expr
	Items      []SelectItem
	From       []From
	Where      Expr
	// GroupBy has expressions, and operations named "row", "rollup", "cube" and "grouping sets".
	GroupBy      []Expr
	DistinctSets bool // GROUP BY DISTINCT
	Having       Expr
	Windows      []NamedWindow
	Qualify      Expr
}

// SelectItem is an output column, or several if Expr is a *Star.
type SelectItem struct {
	Expr  Expr
	Alias Ident
}

// NamedWindow is an item of the WINDOW clause.
type NamedWindow struct {
	Name   Ident
	Window *Window
}

// SetOperation combines two queries. Op is "union", "intersect" or "except".
type SetOperation struct {
	Span
	Op          string
	All         bool
	Left, Right QueryBody
}

// Values is a VALUES list.
type Values struct {
	Span
	Rows [][]Expr
}

// From is an item of FROM: a *TableRef, *FileRef, *DerivedTable, *TableFunction, *RowsFrom, *Join
// or *MatchRecognize.
type From interface{ Pos() *Span }

// TableRef names a table, a view or a CTE.
type TableRef struct {
	Span
	Name  []Ident
	Only  bool // ONLY precedes the name
	AsOf  Expr // of FOR SYSTEM_TIME AS OF; may be nil
	Alias Alias
	// MayHaveAlias is false after TABLE, and in the argument of a function.
	MayHaveAlias bool
}

// FileRef is a path, URL or glob in place of a table.
type FileRef struct {
	Span
	URL   string
	Alias Alias
}

// SinkRef names a table that a query writes, as in late => too_late.
type SinkRef struct{ Ident }

// DerivedTable is a subquery in FROM.
type DerivedTable struct {
	Span
	Query   *Query
	Lateral bool
	Alias   Alias
}

// TableFunction is a call in FROM. Flink's TABLE(f(TABLE t, DESCRIPTOR(c))) is read as f(t, c).
// If the function reads a table, that argument is a From.
type TableFunction struct {
	Span
	Name       string // in lower case
	Written    FunctionName
	Args       []Expr
	Named      []SelectItem // arguments of the form name => value
	Ordinality bool
	Alias      Alias
	Row        *TypeName // the struct that the alias defines, as in r(a int, b text); may be nil
}

// IsRelation reports whether an argument of a TableFunction is a relation instead of a value.
func IsRelation(argument Expr) bool {
	switch argument.(type) {
	case *TableRef, *FileRef, *DerivedTable, *TableFunction:
		return true
	}
	return false
}

// RowsFrom is ROWS FROM with several functions. These have neither an alias nor an ordinality.
type RowsFrom struct {
	Span
	Functions  []*TableFunction
	Ordinality bool
	Alias      Alias
}

// Join joins two items of FROM. Kind is "inner", "left", "right" or "full". A cross join is an inner
// join without a condition.
type Join struct {
	Span
	Kind        string
	AsOf        bool
	Natural     bool
	Left, Right From
	On          Expr
	Using       []Ident
	UsingAlias  Ident // names the columns of Using; may be empty
	Alias       Alias // only after parentheses
}

// Star is *, or the columns of a table or the fields of a struct, as in t.* and (s).*.
type Star struct {
	Span
	Of Expr // nil: all columns
}

// Parameter is a placeholder such as $1.
type Parameter struct {
	Span
	Number int
}

// Subquery is a query in an expression.
type Subquery struct {
	Span
	Kind  SubqueryKind
	Query *Query
	// Left and Op are the comparison of AnySubquery and AllSubquery. IN is = ANY.
	Left Expr
	Op   string
}

// SubqueryKind is the way in which an expression uses the rows of a query.
type SubqueryKind uint8

// The kinds of subquery.
const (
	ScalarSubquery SubqueryKind = iota
	ExistsSubquery
	ArraySubquery
	AnySubquery
	AllSubquery
)
