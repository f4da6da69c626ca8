package sqljob

import (
	"errors"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/binder"
)

// Library makes the functions of CREATE FUNCTION available to expressions outside of SQL, as in a job file.
type Library struct{ script Script }

// NewLibrary returns a library without functions, for the expressions of a job.
func NewLibrary(job *sabot.Job) *Library { return &Library{Script{job: job}} }

// Define adds the functions of some statements. It does not expand ${NAME}.
func (l *Library) Define(statements string) error {
	trees, err := parser.ParseScript(statements)
	for _, tree := range trees {
		c, ok := tree.(*parser.CreateFunction)
		if !ok {
			return errors.New("expected only CREATE FUNCTION statements")
		}
		if err := l.script.createFunction(&source{text: statements}, c); err != nil {
			return err
		}
	}
	return err
}

// Expand replaces the calls of the library's functions in e. The types of its columns are not known yet, so
// overloads must differ in the number of their parameters.
func (l *Library) Expand(e plan.Expr) (_ plan.Expr, err error) {
	e.Args = slices.Clone(e.Args)
	for i, arg := range e.Args {
		if e.Args[i], err = l.Expand(arg); err != nil {
			return e, err
		}
	}
	overloads := l.script.functions.Named(e.Func)
	if overloads == nil {
		return e, nil
	}
	isRequired := func(p parser.FunctionParameter) bool { return p.Default == nil }
	overloads = slices.DeleteFunc(overloads, func(f *binder.Function) bool {
		return len(e.Args) > len(f.Parameters) || slices.ContainsFunc(f.Parameters[len(e.Args):], isRequired)
	})
	if len(overloads) != 1 {
		return e, fmt.Errorf("%d functions %q take %d arguments, but there must be one", len(overloads), e.Func, len(e.Args))
	}
	env := binder.Env{Catalog: withoutTables{catalog{compiler: &compiler{script: &l.script}}}}
	expanded, err := binder.New(env, overloads[0].Source).Expand(overloads[0], e.Args)
	return expanded.As(e.Name), err
}

// withoutTables is a binder.Catalog that has only functions.
type withoutTables struct{ binder.FunctionCatalog }

var errNoTables = errors.New("only in a SQL job can a function read a table")

func (withoutTables) Relation([]parser.Ident) (binder.Entry, error) {
	return binder.Entry{}, errNoTables
}
func (withoutTables) File(*parser.FileRef) (*algebra.Table, error) { return nil, errNoTables }
