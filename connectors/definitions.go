package connectors

import (
	"context"
	"strings"
)

// Configurable is a Database with settings that can change the value of an expression.
type Configurable interface {
	// Settings returns those of a new session of the job's user, and its Defaults.SearchPath.
	Settings(ctx context.Context) (_ Settings, searchPath []string, _ error)
}

// Settings holds the settings of a database that can change a value, in the terms of PostgreSQL.
type Settings struct {
	// TimeZone is empty for "UTC". It may be a synonym of that, or a name that Sabot does not know.
	TimeZone string `json:"time_zone,omitempty"`
	// Others has those that differ from PostgreSQL's built-in defaults, by their names in lower case.
	Others map[string]string `json:"settings,omitempty"`
}

// Definer is a Database whose views, functions and types can be used in the job's SQL.
type Definer interface {
	// Definitions lists them without side effects, and without running any of their code. It must
	// not wait for the lock of a table. It may reuse the entries of an earlier listing.
	Definitions(ctx context.Context, req TablesRequest, earlier []Definition) (Definitions, error)
	// IsCurrent reports whether some listed definitions are unchanged, and some tables have no other columns
	// than the given ones. It runs for each fresh read, so it must cost far less than a listing.
	IsCurrent(ctx context.Context, listed []Definition, columns map[TableName][]string) (bool, error)
}

// Definitions is the result of Definer.Definitions.
type Definitions struct {
	Defaults Defaults
	All      []Definition
	// IsPartial means that the text of some definition is missing or out of date for now, as while a migration
	// locks its tables. The next listing may then differ even if the catalog has not changed.
	IsPartial bool
}

// Defaults holds the settings and privileges under which a database evaluates its definitions.
type Defaults struct {
	Settings
	SearchPath []string `json:"search_path,omitempty"`
	// Imposed has the schemas on SearchPath that the database's owner may have put there without owning them.
	// The job's script must name a table in one of them with its schema.
	Imposed []string `json:"imposed,omitempty"`
	// Denied lists, for the owners of definitions, the matching tables and views of which they may
	// not read all rows and columns.
	Denied map[string][]TableName `json:"denied,omitempty"`
	// Shadowing lists the relations that precede another of the same name on the search path, or on the path
	// of a function. They need not match the mirror. It also lists the relations outside the mirror whose
	// names match a mirrored relation, at least when case is ignored.
	Shadowing []TableName `json:"shadowing,omitempty"`
	// UserSchemas lists the schemas that "$user" may mean in the path of a function: those with the name of the
	// job's user, or of the owner of a definition. It is empty if no such path has "$user".
	UserSchemas []string `json:"user_schemas,omitempty"`
}

// DefinitionKind is the name of a kind of object in SQL.
type DefinitionKind string

// The kinds of Definition.
const (
	ViewDefinition         DefinitionKind = "view"
	MaterializedDefinition DefinitionKind = "materialized view"
	FunctionDefinition     DefinitionKind = "function" // or aggregate
	EnumDefinition         DefinitionKind = "enum"
	DomainDefinition       DefinitionKind = "domain"

	// Sabot cannot use the other kinds. They are listed so that nothing built in takes their place.
	TypeDefinition     DefinitionKind = "type"
	OperatorDefinition DefinitionKind = "operator"
	CastDefinition     DefinitionKind = "cast"
)

// Definition is an object of a Database other than a table. Any user of the database may have written
// it, so none of its text can be trusted.
type Definition struct {
	Kind    DefinitionKind `json:"kind"`
	Schema  string         `json:"schema"`
	Name    string         `json:"name"`
	ID      string         `json:"id"`                // survives a rename
	Version string         `json:"version,omitempty"` // changes whenever SQL may
	Owner   string         `json:"owner"`             // empty if the object is listed only because of its name

	// SQL is the query of a view, or the statement that creates a function or a domain. For an enum,
	// it is the types.ArrowName.
	SQL string `json:"sql,omitempty"`
	// Problem says why SQL is empty.
	Problem string `json:"problem,omitempty"`
	// Grant has the statements that solve Problem, if its cause is that the job's user may not use the object.
	Grant string `json:"grant,omitempty"`

	Columns    []string `json:"columns,omitempty"`    // of a plain view
	Parameters string   `json:"parameters,omitempty"` // of a function, operator or cast, as in its statement
	Path       []string `json:"path,omitempty"`       // replaces the search path in the body of a function
	Indexes    []string `json:"indexes,omitempty"`    // the statements for those of a materialized view

	// Operands has the types of an operator's operands, or the source and the target of a cast. A built-in
	// type has its internal name, such as int4, and any other is qualified with its schema. An array has the
	// prefix "_". A domain is replaced by its base type, and sets HasDomain.
	Operands  []string `json:"operands,omitempty"`
	HasDomain bool     `json:"has_domain,omitempty"`
	// IsImplicit means that the database also applies a cast to the arguments of functions and operators.
	IsImplicit bool `json:"is_implicit,omitempty"`
	// IsTextual means that a cast prints or parses its value, as the built-in cast of these types would.
	IsTextual bool `json:"is_textual,omitempty"`

	// IsBound means that the database has resolved the calls in SQL once, when it created the object.
	// Calls then has the IDs of the chosen functions and operators, unless Sabot has them built in.
	// For a cast, it has the function.
	IsBound bool     `json:"is_bound,omitempty"`
	Calls   []string `json:"calls,omitempty"`
}

// IsRelation reports whether the definition is a view, which may be materialized.
func (d Definition) IsRelation() bool {
	return d.Kind == ViewDefinition || d.Kind == MaterializedDefinition
}

// String describes the object, as in "view public.large".
func (d Definition) String() string {
	switch d.Kind {
	case CastDefinition:
		return "cast (" + d.Parameters + ")"
	case OperatorDefinition:
		return "operator " + d.Schema + "." + d.Name + "(" + d.Parameters + ")"
	}
	return string(d.Kind) + " " + strings.TrimPrefix(d.Schema+"."+d.Name, ".")
}
