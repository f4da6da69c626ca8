package binder

import (
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/udf"
)

// Function is a user-defined function or aggregate. It is immutable.
type Function struct {
	*parser.CreateFunction
	Source string // the text that its positions refer to

	// These fields are set only for a function of a DatabaseCatalog.
	Catalog Catalog // resolves the names in its text
	Origin  Origin
	Problem error // why it cannot be called; may be nil
	// PrecedesBuiltIn means that its schema comes before pg_catalog in the search path.
	PrecedesBuiltIn bool

	// External is nil for SQL. Otherwise, it takes the fields of Arguments and returns a Result. These
	// are cast from and to the declared types.
	External  *udf.External
	Arguments *arrow.StructType
	Result    arrow.DataType // of a process function: a struct of its columns
	TTL       time.Duration  // of the state of a process function; 0: none
}

// FunctionCatalog is a Catalog that has user-defined functions.
type FunctionCatalog interface {
	// Functions returns the overloads with a name in lower case.
	Functions(name string) []*Function
	// UseFunction precedes each use of a function, and may forbid it.
	UseFunction(*Function) error
}

func (f *Function) parameterNamed(name string) int {
	return slices.IndexFunc(f.Parameters, func(p parser.FunctionParameter) bool { return p.Name == name })
}

// invocation is a function with an argument for each of its parameters.
type invocation struct {
	*Function
	at   node
	args []plan.Expr // zero where the default applies

	collation string     // as from collationOfCall
	variables []variable // of PL/pgSQL, outermost first
}

// invoked is the result of an earlier call in a block. GROUP BY recognizes its keys by their columns, so
// an equal call must not get new ones.
type invoked struct {
	invocation
	result   plan.Expr
	inBranch bool // the result is valid only for the rows that take that branch
}
