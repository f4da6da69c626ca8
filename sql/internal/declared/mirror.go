package declared

import (
	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/frontend"
	"github.com/sabot-stream/sabot/sql/parser"
)

// Mirror is a decoded CREATE MIRROR.
type Mirror struct {
	Name    string
	From    connectors.Database
	To      connectors.MirrorSink
	Options sabot.MirrorOptions
}

// NewMirror decodes the options of a mirror. An error has the type *parser.Error.
func NewMirror(text string, c *parser.CreateMirror) (*Mirror, error) {
	o, m := &Options{Source: text}, &Mirror{Name: c.Name.Normalized()}
	from, to := o.Tree(c.Start, c.From), o.Tree(c.Start, c.To)
	reads, writes := o.connector(from, false), o.connector(to, true)
	if o.Err != nil {
		return nil, o.Err
	}
	m.From = frontend.DecodeDatabase(reads, o.Value(reads.Name, from))
	m.To = frontend.DecodeMirrorSink(writes, o.Value(writes.Name, to))
	o.Value("a mirror", o.Tree(c.Start, c.Options)).Decode(frontend.MirrorFields(&m.Options))
	return m, o.Err
}

// MirroredTable returns the table through which a query at a position reads a source of a mirror.
func MirroredTable(text string, at parser.Span, name string, input connectors.Source) (*Table, error) {
	id := parser.Ident{Span: at}
	id.Name, id.Quoted = name, true
	t, err := New(text, &parser.CreateTable{Span: at, Name: []parser.Ident{id}})
	if err == nil {
		t.input = input
	}
	return t, err
}
