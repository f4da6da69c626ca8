package parser

import (
	"github.com/apache/arrow-go/v18/arrow"
	"strings"

	"github.com/sabot-stream/sabot/internal/plan"
)

// Span is a range of byte offsets in the source text. End is exclusive.
type Span struct{ Start, End int }

// Pos returns the span itself, so that nodes implement Expr by embedding it.
func (s *Span) Pos() *Span { return s }

// In returns the part of the source text that the span covers.
func (s *Span) In(source string) string { return source[s.Start:s.End] }

// Expr is a node of the syntax tree: a *Literal, *Name, *Field, *Operation, *Call, *Cast or *Case, and
// in statements also a *Subquery, *Parameter, *Star or *Block. Its span includes any enclosing parentheses.
type Expr interface{ Pos() *Span }

// LiteralKind is the syntactic class of a constant.
type LiteralKind uint8

// The kinds of literal.
const (
	NullLiteral LiteralKind = iota
	BoolLiteral
	NumberLiteral
	StringLiteral
)

// Literal is a constant. Text has no quotes or escapes, and numbers have no sign.
type Literal struct {
	Span
	Kind LiteralKind
	Text string
}

// Name is a dotted name. Only a schema can tell which parts are an input, a column and fields.
type Name struct {
	Span
	Parts []plan.Identifier
}

// Field selects a field of a computed value, as in (s).a or items[1].sku.
type Field struct {
	Span
	Of   Expr
	Name plan.Identifier
}

// Operation applies an operator or a constructor. Op is a symbol or lower-case keywords, such as
// "+", "is null", "between symmetric", "subscript" or "row". A negated form such as NOT IN is the
// plain form inside a "not". The omitted bounds of a "slice" are nil.
type Operation struct {
	Span
	Op         string
	Quantifier string // "any" or "all" if the right operand is an array to compare with
	Args       []Expr
	BuiltIn    bool // it is written as OPERATOR(pg_catalog.op)
}

// Call is a call of a scalar, aggregate or window function. Keyword forms such as
// substring(s from 2) are normalized to positional arguments.
type Call struct {
	Span
	Name        string // in lower case
	Written     FunctionName
	Args        []Expr
	Named       []SelectItem // arguments of the form name => value, which follow Args
	Star        bool         // count(*)
	Distinct    bool
	BuiltIn     bool      // it is qualified with pg_catalog, or is part of the syntax of SQL
	Final       bool      // FINAL precedes it in MEASURES
	Variadic    bool      // the last argument is an array of the remaining ones
	OrderBy     []SortKey // inside the parentheses
	WithinGroup []SortKey
	Filter      Expr    // nil: all rows
	Over        *Window // nil: no OVER clause
	Nulls       string  // "ignore nulls", "respect nulls" or empty
}

// Cast is a cast in any of its spellings, including a typed literal such as date '2024-02-29'.
type Cast struct {
	Span
	Of   Expr
	Type *TypeName
	Try  bool // try_cast
}

// TypeName is a type as written. An array has the name "array" and one child.
type TypeName struct {
	Span
	Name      string   // in lower case, with single spaces between words
	Modifiers []int    // as in numeric(10, 2)
	Units     []string // of an interval, as in interval day to minute
	Children  []*TypeName
	Fields    []string // of a struct, parallel to Children
	Schema    string   // in lower case; empty if the name is not qualified
	Written   string   // Name as Postgres would store it; empty if it is qualified with pg_catalog
	Collation string   // of a column or a domain; may be empty

	// Defined is the enum or domain that the name denotes. The parser leaves it nil; see UserTypes.Resolve.
	Defined *UserType
}

// Case is a CASE expression. Operand and Else may be nil.
type Case struct {
	Span
	Operand    Expr
	When, Then []Expr
	Else       Expr
}

// SortKey is an item of ORDER BY. NullsFirst defaults to Descending.
type SortKey struct {
	Expr       Expr
	Descending bool
	NullsFirst bool
}

// Window is an OVER clause.
type Window struct {
	Name        string // of a window that is defined elsewhere
	PartitionBy []Expr
	OrderBy     []SortKey
	Frame       *Frame // nil: the default frame
}

// Frame is the frame clause of a window.
type Frame struct {
	Unit       string // "rows", "range" or "groups"
	Start, End Bound
	Exclude    plan.Exclusion
}

// Bound is one end of a frame.
type Bound struct {
	Direction int  // -1: preceding, 0: current row, 1: following
	Offset    Expr // nil: unbounded, or the current row
}

// fieldsOf returns the fields of a row constructor, or nil for any other node.
func fieldsOf(e Expr) []Expr {
	if o, ok := e.(*Operation); ok && o.Op == "row" {
		return o.Args
	}
	return nil
}

// UserType is the definition of an enum or a domain.
type UserType struct {
	Type arrow.DataType // for a domain, that of its base
	ID   string         // identifies a type of a mirrored database; empty for any other

	name    string
	base    *TypeName // nil for an enum
	notNull bool
	checks  []plan.Expr // over the column domainValue
	initial Expr        // the default of a domain; may be nil
}

// Normalized returns the name as Postgres stores it: in lower case unless it is quoted.
func (id Ident) Normalized() string {
	if id.Quoted {
		return id.Name
	}
	return strings.ToLower(id.Name)
}
