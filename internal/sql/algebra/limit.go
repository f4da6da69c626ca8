package algebra

import (
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

// exprBytes is the memory of one node of an expression, or of one column of an operator.
const exprBytes = int64(unsafe.Sizeof(plan.Expr{}))

// maxExprSize bounds the nodes of an expression. A rewrite that repeats an operand shares it, so
// nested rewrites quickly build a tree whose traversal takes exponential time.
const maxExprSize = 500_000

// maxExprDepth bounds the recursion over an expression. Merging projections adds up their depths,
// and a stack overflow would end the process.
const maxExprDepth = 10_000

// Spend records that planning has added expression nodes or columns, and calls Check. Every loop
// that a statement can make long must call it.
func (c *Columns) Spend(exprs int) { c.SpendBytes(int64(exprs) * exprBytes) }

// SpendBytes is like Spend for other memory that the plan holds.
func (c *Columns) SpendBytes(bytes int64) {
	c.spent += bytes
	_ = c.limit(0) // Check panics instead
}

func (c *Columns) limit(temporary int64) error {
	if c.Check != nil {
		c.Check(c.spent + temporary)
	}
	return nil
}

// Compile compiles an expression under Check.
func (c *Columns) Compile(e plan.Expr, in *arrow.Schema) (*kernel.Program, error) {
	return kernel.CompileWithin(c.kernelLimit(), e, in)
}

func (c *Columns) kernelLimit() kernel.Limit {
	if c.Check == nil { // any limit would refuse calls that cannot be canceled
		return nil
	}
	return c.limit
}

// CheckSize panics with a *parser.Error if an expression is too large.
func CheckSize(e plan.Expr) {
	if left := maxExprSize; !fits(&e, &left, maxExprDepth) {
		panic(&parser.Error{State: sqlstate.TooComplex,
			Message: "an expression is too large once it is expanded: compute parts of it in a table"})
	}
}

func fits(e *plan.Expr, left *int, depth int) bool {
	if depth == 0 {
		return false
	}
	*left--
	for i := range e.Args {
		if !fits(&e.Args[i], left, depth-1) {
			return false
		}
	}
	return *left >= 0
}
