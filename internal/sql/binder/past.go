package binder

import (
	"errors"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// PastCatalog is a Catalog whose relations may have earlier versions.
type PastCatalog interface {
	// Saved returns a relation as of the savepoint with a name, or nil if there is no such
	// savepoint.
	Saved(name []parser.Ident, savepoint string) (*algebra.Table, error)
	// AsOf returns a relation as it was at a time.
	AsOf(name []parser.Ident, t time.Time) (*algebra.Table, error)
}

var errNotConstant = errors.New("not a constant")

// readsPast reports whether FOR SYSTEM_TIME AS OF selects one version of a table for the whole
// query. On the right of a join, it may instead select one for each row.
func (b *Binder) readsPast(ref *parser.TableRef) bool {
	if _, hasPast := b.env.Catalog.(PastCatalog); !hasPast || ref.AsOf == nil {
		return false
	}
	return parser.Walk(ref.AsOf, func(node parser.Statement, _ int) error {
		switch n := node.(type) {
		case *parser.Name:
			if len(n.Parts) > 1 || n.Parts[0].Quoted || clockTypes[strings.ToLower(n.Parts[0].Name)] == nil {
				return errNotConstant
			}
		case *parser.Call:
			if n.Name == "proctime" {
				return errNotConstant
			}
		}
		return nil
	}) == nil
}

// pastTable returns the version of a table for which readsPast holds.
func (b *Binder) pastTable(ref *parser.TableRef) *algebra.Table {
	const what = "FOR SYSTEM_TIME AS OF"
	catalog := b.env.Catalog.(PastCatalog)
	if b.env.Now.IsZero() {
		b.unsupported(ref.AsOf, what+" a constant, in a query that is kept up to date,")
	}
	// The name of a savepoint may look like a time, so it comes first.
	if l, ok := ref.AsOf.(*parser.Literal); ok && l.Kind == parser.StringLiteral {
		t, err := catalog.Saved(ref.Name, l.Text)
		b.check(ref, sqlstate.UndefinedTable, err)
		if t != nil {
			return t
		}
		if !b.isTime(l) {
			b.fail(l, sqlstate.UndefinedObject, "%q is neither a time nor a savepoint of the job", l.Text)
		}
	}
	at, null := b.newBlock(ref.AsOf, algebra.Unit(), &scope{}).constant(ref.AsOf, what, types.TimestampTZ)
	if null && b.env.Inferred != nil { // the statement is being prepared, so its parameters have no values yet
		at.Int = b.env.Now.UnixMicro()
	} else if null {
		b.unsupported(ref.AsOf, what+" NULL")
	}
	t, err := catalog.AsOf(ref.Name, time.UnixMicro(at.Int))
	b.check(ref, sqlstate.UndefinedTable, err)
	return t
}

func (b *Binder) isTime(l *parser.Literal) bool {
	convert := func() (err error) {
		defer parser.Catch(&err)
		b.newBlock(l, algebra.Unit(), &scope{}).constant(l, "a time", types.TimestampTZ)
		return nil
	}
	return convert() == nil
}
