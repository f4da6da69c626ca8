package yamljob

import (
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// functions are macros, by name. Each stands for a Go function that builds an expression.
type functions map[string]function

type function struct {
	parameter string
	body      plan.Expr
}

var definition = regexp.MustCompile(`^create function (\w+)\((\w+) \w+\) returns \w+ return (.+);`)

// defineFunctions reads one definition from each line. It ignores their types.
func (r *reader) defineFunctions(n *yaml.Node) {
	for line := range strings.Lines(r.scalar(n, "functions")) {
		m := definition.FindStringSubmatch(line)
		if m == nil {
			r.problem(n, "the function %q does not match %s", line, definition)
			continue
		}
		body, err := parser.Parse(m[3])
		if err != nil {
			r.problem(n, "function %s: %w", m[1], err)
		}
		r.functions[m[1]] = function{parameter: m[2], body: body}
	}
}

// expand replaces the calls of the functions in e with their bodies.
func (all functions) expand(e plan.Expr) plan.Expr {
	return algebra.Rewrite(e, func(call plan.Expr) (plan.Expr, bool) {
		f, ok := all[call.Func]
		if !ok || len(call.Args) != 1 {
			return call, false
		}
		arguments := map[string]plan.Expr{f.parameter: all.expand(call.Args[0])}
		return algebra.Substitute([]plan.Expr{f.body}, arguments)[0], true
	})
}
