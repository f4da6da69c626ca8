package declared

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/nexmark"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan/hybrid"
	"github.com/sabot-stream/sabot/internal/sql/frontend"
)

// ConnectorsOf returns the connectors that SQL can name in a program that has passed the given ones.
// They include the generator of the Nexmark benchmark.
func ConnectorsOf(given []option.Connector) frontend.Connectors {
	return frontend.WithBuiltIn(append(frontend.WithBuiltIn(given), nexmark.Connector()))
}

// Options decodes the options in a script. It keeps the first error.
type Options struct {
	Source     string              // the text of the script
	Connectors frontend.Connectors // may be nil if the options name none
	Err        error               // nil, or a *parser.Error

	tolerates func(offset int) bool // selects the errors of connectors that are ignored; may be nil
}

// Fail records an error at a byte offset.
func (o *Options) Fail(offset int, format string, args ...any) {
	if o.Err == nil {
		o.Err = &parser.Error{Source: o.Source, Offset: offset, Message: fmt.Sprintf(format, args...), State: sqlstate.SyntaxError}
	}
}

// Value starts decoding a node from this script.
func (o *Options) Value(name string, n *option.Node) option.Value { return o.valueExcept(nil, name, n) }

// valueExcept is like Value, but drops the errors that ignores selects. That may be nil.
func (o *Options) valueExcept(ignores func(offset int) bool, name string, n *option.Node) option.Value {
	report := func(pos string, err error) {
		if offset, _ := strconv.Atoi(pos); ignores == nil || !ignores(offset) {
			o.Fail(offset, "%v", err)
		}
	}
	return (&option.Decoder{Report: report}).Value(name, n)
}

// Scalar returns the node for a value at a byte offset.
func Scalar(offset int, text string) *option.Node {
	return &option.Node{Kind: option.Scalar, Pos: strconv.Itoa(offset), Text: text}
}

// Tree returns a WITH clause as a mapping, in which dots separate the levels.
func (o *Options) Tree(offset int, options []parser.Option) *option.Node {
	root := &option.Node{Kind: option.Mapping, Pos: strconv.Itoa(offset)}
	for _, item := range options {
		value := Scalar(item.Start, "true")
		if item.Value != nil {
			value = o.node(item.Value)
		}
		o.Set(root, item.Start, item.Name, value)
	}
	return root
}

// Set adds a value to a mapping, under a dotted name. A name with options implies itself, so that
// format = 'csv' can stand beside format.csv.comma.
func (o *Options) Set(n *option.Node, offset int, name string, value *option.Node) {
	key, rest, nested := strings.Cut(name, ".")
	child := find(n, key)
	switch {
	case child == nil && nested:
		child = &option.Node{Kind: option.Mapping, Pos: strconv.Itoa(offset)}
		n.Entries = append(n.Entries, option.Entry{Key: Scalar(offset, key), Value: child})
	case child == nil:
		n.Entries = append(n.Entries, option.Entry{Key: Scalar(offset, key), Value: value})
	case nested && child.Kind == option.Scalar && strings.HasPrefix(rest, child.Text+"."):
		child.Kind, child.Text = option.Mapping, ""
	case !nested && find(child, value.Text) != nil:
	case !nested || child.Kind != option.Mapping:
		o.Fail(offset, "the option %s is set twice", key)
	}
	if nested {
		o.Set(child, offset, rest, value)
	}
}

func (o *Options) node(e parser.Expr) *option.Node {
	at := e.Pos().Start
	switch e := e.(type) {
	case *parser.Literal:
		return Scalar(at, e.Text)
	case *parser.Name:
		return Scalar(at, e.In(o.Source))
	case *parser.Cast:
		if d, ok := duration(o.Source, e); ok {
			return Scalar(at, d.String())
		}
	case *parser.Operation:
		if e.Op == "array" {
			list := &option.Node{Kind: option.List, Pos: strconv.Itoa(at)}
			for _, item := range e.Args {
				list.Items = append(list.Items, o.node(item))
			}
			return list
		}
	}
	o.Fail(at, "the value of an option must be a string, a number, true, false or ARRAY[...]")
	return Scalar(at, "")
}

func find(n *option.Node, key string) *option.Node {
	for _, e := range n.Entries {
		if e.Key.Text == key {
			return e.Value
		}
	}
	return nil
}

// take removes a key from a mapping, and returns its value or nil.
func take(n *option.Node, key string) *option.Node {
	value := find(n, key)
	n.Entries = slices.DeleteFunc(slices.Clone(n.Entries), func(e option.Entry) bool { return e.Key.Text == key })
	return value
}

// connector removes the name of the connector from a mapping. The options are either beside
// connector = 'name', or below the name, as in file.url.
func (o *Options) connector(n *option.Node, writes bool) (c option.Connector) {
	var names []string
	name := take(n, "connector")
	for _, c := range o.Connectors {
		if (writes && c.Sink == nil) || (!writes && c.Source == nil) {
			continue
		}
		names = append(names, c.Name)
		if name != nil && name.Text == c.Name {
			return c
		} else if below := find(n, c.Name); name == nil && below != nil && below.Kind == option.Mapping {
			n.Entries = append(slices.Clip(n.Entries), take(n, c.Name).Entries...)
			take(n, c.Name)
			return c
		}
	}
	list := strings.Join(names, ", ")
	if name == nil {
		o.Value("", n).Errorf("the connector is missing: add connector = 'NAME', with one of %s", list)
	} else {
		verb := map[bool]string{false: "read", true: "write"}[writes]
		hint := cmp.Or(o.Connectors.OptInHint(name.Text), base.DidYouMean(name.Text, names))
		o.Value("", name).Errorf("there is no connector %q that can %s%s; use one of %s", name.Text, verb, hint, list)
	}
	return c
}

// input decodes a source and its successors under "then". The columns may be nil.
func (o *Options) input(n option.Node, columns *option.Node) (in connectors.Source) {
	next := take(&n, "then")
	c := o.connector(&n, false)
	if o.Err != nil {
		return nil
	}
	offset, _ := strconv.Atoi(n.Pos)
	if columns != nil {
		if own := find(&n, "columns"); own != nil {
			o.Value("", own).Errorf("the table has a list of columns: remove the option columns")
		}
		o.Set(&n, offset, "columns", columns)
	}
	in = c.Source(o.valueExcept(o.tolerates, c.Name, &n))
	if next == nil {
		return in
	}
	var from time.Time
	rest := *next
	if at := take(&rest, "from"); at != nil {
		from = frontend.Time(o.Value("from", at))
	}
	return hybrid.Chain(from, in, o.input(rest, columns))
}

// Destination decodes the connector of a sink.
func (o *Options) Destination(n option.Node) option.Sink {
	c := o.connector(&n, true)
	if o.Err != nil {
		return option.Sink{}
	}
	return c.Sink(o.valueExcept(o.tolerates, c.Name, &n))
}

// SourceAt returns the source of a connector whose only option is a URL.
func SourceAt(available frontend.Connectors, connector, url string) (connectors.Source, error) {
	o := &Options{Connectors: available}
	n := o.Tree(0, []parser.Option{literal(parser.Span{}, "connector", connector), literal(parser.Span{}, "url", url)})
	in := o.input(*n, nil)
	if e, ok := errors.AsType[*parser.Error](o.Err); ok {
		return nil, errors.New(e.Message) // these options have no position in any script
	}
	return in, nil
}
