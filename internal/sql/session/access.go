package session

import (
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/declared"
	"github.com/sabot-stream/sabot/internal/sql/frontend"
)

// access is the only way from the text of a statement to a file, a URL, a connector or a variable.
// It applies to the text of its own session, before that is bound. What it returns is a capability:
// the relations that the statement creates keep it, and the catalog opens nothing else. See ADR 193.
type access interface {
	// grant permits the use of a path, URL or glob.
	grant(url string) (fileGrant, error)
	// declare returns a table with a connector. File has the source, and may be empty. It may modify c.
	declare(file, source string, c *parser.CreateTable) (*declared.Table, error)
	// declareMirror is like declare for a mirror.
	declareMirror(source string, c *parser.CreateMirror) (*declared.Mirror, error)
	// define permits a function. It may modify c.
	define(source string, c *parser.CreateFunction) error
	// sink opens a table for writing.
	sink(t *declared.Table) (declared.Sink, error)

	// redact prepares a message or a plan for the author of the statement.
	redact(text string) string
	isOwner() bool
}

// fileGrant is the permission to use a path, URL or glob.
type fileGrant struct {
	written string // as in the statement
	url     string // with the values of its variables
}

// fileGrants has permissions by the place in a syntax tree that names the file. It does not matter
// where the binder comes across that place, and no other text can refer to it.
type fileGrants map[*parser.FileRef]fileGrant

// ownerAccess has all permissions of the process.
type ownerAccess struct {
	parameters map[string]string
	connectors frontend.Connectors
}

// variable returns the value of ${name}.
func (a ownerAccess) variable(name string) (string, bool) {
	if value, ok := a.parameters[name]; ok {
		secret.NoteParameter(name, value)
		return value, true
	}
	return secret.LookupEnv(name)
}

func (a ownerAccess) grant(url string) (fileGrant, error) {
	expanded, err := declared.Expand(url, a.variable)
	return fileGrant{written: url, url: expanded}, err
}

func (a ownerAccess) declare(file, source string, c *parser.CreateTable) (*declared.Table, error) {
	if err := declared.Substitute(source, c, a.variable); err != nil {
		return nil, err
	}
	return declared.New(a.connectors, file, source, c)
}

func (a ownerAccess) declareMirror(source string, c *parser.CreateMirror) (*declared.Mirror, error) {
	if err := declared.Substitute(source, c, a.variable); err != nil {
		return nil, err
	}
	return declared.NewMirror(a.connectors, source, c, nil)
}

func (a ownerAccess) define(source string, c *parser.CreateFunction) error {
	if c.Language == parser.LanguageSQL { // like a view, it has variables only in the names of files
		return nil
	}
	return declared.Substitute(source, c, a.variable)
}

func (ownerAccess) sink(t *declared.Table) (declared.Sink, error) { return t.Sink() }
func (ownerAccess) redact(text string) string                     { return secret.RedactValues(text) }
func (ownerAccess) isOwner() bool                                 { return true }

// clientAccess has no permissions.
type clientAccess struct{}

func errNamesFile() error {
	return problem(sqlstate.InsufficientPrivilege, "permission denied: a client cannot name files or connectors. "+
		"Declare a table or view for them in the file that the server runs with -f")
}

func (clientAccess) grant(string) (fileGrant, error) { return fileGrant{}, errNamesFile() }

func (clientAccess) declare(string, string, *parser.CreateTable) (*declared.Table, error) {
	return nil, errNamesFile()
}

func (clientAccess) declareMirror(string, *parser.CreateMirror) (*declared.Mirror, error) {
	return nil, errNamesFile()
}

func (clientAccess) define(_ string, c *parser.CreateFunction) error {
	if c.Language != parser.LanguageSQL {
		return problem(sqlstate.InsufficientPrivilege, "permission denied: a client can write functions only in SQL. "+
			"Declare others in the file that the server runs with -f")
	}
	// A declared view is bound in the client's session, so an overload would change what it returns.
	if binder.IsBuiltIn(c.Name.Name) {
		return problem(sqlstate.InsufficientPrivilege, "permission denied: a client cannot overload the built-in "+
			"function %q", c.Name.Name)
	}
	return nil
}

func (clientAccess) sink(*declared.Table) (declared.Sink, error) {
	return declared.Sink{}, problem(sqlstate.InsufficientPrivilege,
		"permission denied: a client cannot write to a connector")
}

// redact changes nothing. A client could put guesses into a message, and see which of them vanish,
// so it gets no text that might need redaction.
func (clientAccess) redact(text string) string { return text }
func (clientAccess) isOwner() bool             { return false }
