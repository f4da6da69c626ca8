package sqljob

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/binder"
)

// Whoever chooses the input of an expression can learn its constants from its results and errors.
// The catalog therefore gives a client view no definition that computes with a secret. That includes
// plain views, because the optimizer mixes their expressions with those of the client. A materialized
// view has operators of its own, and passes on only its rows. See ADR 194.

// secrets records which definitions of a script compute with a secret. Each value is the name of a
// variable, and is empty if the definition has none.
type secrets struct {
	inFunction map[*parser.CreateFunction]string
	inDomain   map[*parser.UserType]string
	inUse      bool // in any statement
	// constants is a digest of the literals in the script's expressions. The stored text lacks the
	// values of parameters.
	constants string
}

func newSecrets() secrets {
	return secrets{inFunction: map[*parser.CreateFunction]string{}, inDomain: map[*parser.UserType]string{}}
}

// find returns the name of a secret in the expressions of a statement whose types are resolved, or "".
// It does not follow the names of functions and relations, which the catalog checks as it resolves them.
func (s *secrets) find(src *source, statement parser.Statement) (name string) {
	_ = parser.Walk(withoutSettings(statement), func(node parser.Statement, _ int) error { // the visitor never fails
		switch n := node.(type) {
		case *parser.Literal:
			name = cmp.Or(name, src.secrets[n])
		case *parser.TypeName:
			name = cmp.Or(name, s.inDomain[n.Defined])
		}
		return nil
	})
	return name
}

// note is like find, and also records the constants of the script, and whether it uses a secret.
func (s *secrets) note(src *source, statement parser.Statement) string {
	name := s.find(src, statement)
	s.inUse = s.inUse || name != ""
	var literals []string
	for _, l := range parser.NodesOf[*parser.Literal](withoutSettings(statement)) {
		literals = append(literals, l.Text)
	}
	s.constants = plan.Hash(s.constants, literals)
	return name
}

// withoutSettings omits the parts of a statement that no query evaluates, such as the password of a
// connector or the delay of a watermark. It may return nil.
func withoutSettings(statement parser.Statement) parser.Statement {
	switch c := statement.(type) {
	case *parser.CreateTable:
		return &parser.CreateTable{Columns: c.Columns}
	case *parser.CreateView:
		return c.Query
	case *parser.CreateFunction:
		function := *c
		function.Options = nil
		return &function
	case *parser.CreateMirror:
		return nil
	}
	return statement
}

// createType defines an enum or a domain. A cast to a domain evaluates its constraints.
func (s *Script) createType(src *source, c *parser.CreateType, secret string) error {
	if err := s.types.Define(src.text, c); err != nil {
		return err
	}
	name := &parser.TypeName{Name: strings.ToLower(c.Name[len(c.Name)-1].Name)}
	s.types.Resolve(name)
	s.secrets.inDomain[name.Defined] = secret
	return nil
}

// UseFunction implements binder.FunctionCatalog.
func (c catalog) UseFunction(f *binder.Function) error {
	name := c.script.secrets.inFunction[f.CreateFunction]
	if c.columnsOf != nil { // a client may later get the table without binding its columns again
		c.columnsOf.secret = cmp.Or(c.columnsOf.secret, name)
	}
	return c.checkSecret("function", f.Name.Name, name)
}

// checkSecret refuses a definition with a secret if it would become part of a client view, at any depth.
func (c catalog) checkSecret(kind, name, secret string) error {
	// An arrangement binds its table outside of any statement.
	if secret == "" || len(c.binding) == 0 || !c.binding[len(c.binding)-1].client.IsFromClient() {
		return nil
	}
	return deniedSecret(fmt.Sprintf("the %s %q", kind, name), secret)
}

func deniedSecret(subject, secret string) error {
	return denied(fmt.Sprintf("%s computes with the secret ${%s}, which a client's query could reveal. Publish the "+
		"results with CREATE MATERIALIZED VIEW in the job's script, and read that view. If the value is not secret, "+
		"pass it with --param instead", subject, secret))
}
