package parser

// Statement is a *Query, or a pointer to one of the statement types in this file. Its span excludes
// the semicolon.
type Statement interface{ Pos() *Span }

// CreateTable is CREATE TABLE.
type CreateTable struct {
	Span
	Name        []Ident
	IfNotExists bool
	Temporary   bool
	Columns     []ColumnDefinition // empty if the connector or As supplies them
	Infers      bool               // the list has *, which stands for the columns of the input that it does not declare
	PrimaryKey  []Ident
	Watermark   *Watermark // may be nil
	Options     []Option
	As          *Query // may be nil
}

// ColumnDefinition declares a column. It has either a Type, or Computed.
type ColumnDefinition struct {
	Name     Ident
	Type     *TypeName
	NotNull  bool
	Default  Expr // may be nil
	Computed Expr
}

// Watermark is WATERMARK FOR Column AS Expr.
type Watermark struct {
	Column Ident
	Expr   Expr
}

// Option is an item of a WITH clause. Name has its dots, as in csv.comma.
type Option struct {
	Span
	Name  string
	Value Expr // nil if the name stands alone
}

// CreateView is CREATE [MATERIALIZED] VIEW.
type CreateView struct {
	Span
	Name                               []Ident
	Columns                            []Ident
	Materialized, IfNotExists, Replace bool
	Temporary                          bool
	Options                            []Option // only of a materialized view
	Query                              *Query
}

// CreateMirror is CREATE MIRROR.
type CreateMirror struct {
	Span
	Name          Ident
	From, Options []Option
	To            []Option // nil if the mirror has no destination
	Overrides     []MirrorOverride
}

// MirrorOverride is a FOR TABLES clause of CREATE MIRROR.
type MirrorOverride struct {
	Span
	Tables      []string // patterns
	To, Options []Option // either may be nil
}

// CreateIndex is CREATE INDEX.
type CreateIndex struct {
	Span
	Name        *Ident // may be nil
	IfNotExists bool
	Table       []Ident
	Unique      bool
	Method      string // empty: btree
	Keys        []SortKey
	Include     []Ident
	Where       Expr // may be nil
}

// CreateSchema is CREATE SCHEMA.
type CreateSchema struct {
	Span
	IfNotExists bool
	Name        Ident
}

// CreateExtension is CREATE EXTENSION for one that is built in. It has no effect.
type CreateExtension struct{ Span }

// Drop is DROP. Kind is "table", "view", "materialized view", "index", "type", "domain" or "schema".
type Drop struct {
	Span
	Kind              string
	Names             [][]Ident
	IfExists, Cascade bool
}

// Insert is INSERT INTO.
type Insert struct {
	Span
	Table   []Ident
	Columns []Ident
	Query   *Query
}

// Update is UPDATE, or DELETE or TRUNCATE if Set is empty.
type Update struct {
	Span
	With    []CTE
	Command string // "UPDATE", "DELETE" or "TRUNCATE TABLE"
	Table   *TableRef
	Set     []SelectItem // the alias is the column
	From    []From       // of UPDATE ... FROM and DELETE ... USING
	Where   Expr
}

// Copy is COPY (query) TO 'url', or COPY table TO 'url'.
type Copy struct {
	Span
	Query   *Query
	URL     string
	Options []Option
}

// Explain is EXPLAIN.
type Explain struct {
	Span
	Statement Statement
	Costs     bool
	JSON      bool // FORMAT JSON
}

// Describe is DESCRIBE.
type Describe struct {
	Span
	Query *Query
}

// Subscribe is SUBSCRIBE, or COPY (SUBSCRIBE ...) TO STDOUT.
type Subscribe struct {
	Span
	Query *Query
	After *uint64     // a checkpoint; may be nil
	Copy  *CopyFormat // nil without COPY
}

// CopyOut is COPY TO STDOUT.
type CopyOut struct {
	Span
	Query  *Query
	Format *CopyFormat
}

// CopyFormat has the options of COPY TO STDOUT, with their defaults filled in.
type CopyFormat struct {
	Encoding string // as written; empty for that of the client

	CSV, Binary, Header      bool
	Delimiter, Quote, Escape byte
	Null                     string
	QuoteAll                 bool
	Quoted                   []string // the columns of FORCE_QUOTE
}

// Refresh is REFRESH MATERIALIZED VIEW.
type Refresh struct {
	Span
	Name []Ident
}

// Flush is FLUSH.
type Flush struct{ Span }

// Set is SET or RESET. Values is nil for the default.
type Set struct {
	Span
	Name   string // in lower case; "all" for RESET ALL
	Values []string
	Local  bool // until the end of the transaction
}

// Show is SHOW for a setting.
type Show struct {
	Span
	Name string // in lower case, with single spaces between words
}
