package yamljob

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/frontend"
)

// reader compiles one job.
type reader struct {
	functions  functions
	connectors frontend.Connectors

	file    string
	failed  map[string]bool // invalid sources and operators; references to them are not reported
	job     *sabot.Job
	streams map[string]*sabot.Stream
	keyed   map[*sabot.Stream]string // the nearest keyed operator upstream, which identifies the stage
	late    map[string]lateRows      // by window name
	used    map[string]*sourceUse    // by source name
}

func (r *reader) place(n *yaml.Node) string { return fmt.Sprintf("%s:%d", r.file, n.Line) }

func (r *reader) problem(n *yaml.Node, format string, args ...any) {
	r.job.Problem(r.place(n), fmt.Errorf(format, args...))
}

// sourceUse records how the operators read a source.
type sourceUse struct {
	stream, table bool
	input         connectors.Source // set if table is true
}

// entry is a key-value pair of a mapping.
type entry struct {
	key   string
	at    *yaml.Node // the key's node, for error positions
	value *yaml.Node
}

// entries returns a mapping's entries in file order. It reports duplicate keys, keys outside a
// non-empty allowed list, and a node that is not a mapping.
func (r *reader) entries(n *yaml.Node, what string, allowed ...string) (out []entry) {
	n = target(n)
	if n.Kind == yaml.ScalarNode && n.Tag == "!!null" {
		return nil
	}
	if n.Kind != yaml.MappingNode {
		r.problem(n, "%s must be a mapping (key: value)", what)
		return nil
	}
	for _, e := range mapped(n) {
		switch {
		case len(allowed) > 0 && !slices.Contains(allowed, e.key):
			r.problem(e.at, "%w", &option.UnknownKeyError{Parent: what, Key: e.key, Known: allowed})
		case find(out, e.key) != nil:
			r.problem(e.at, "%s has the key %q twice", what, e.key)
		default:
			out = append(out, e)
		}
	}
	return out
}

// shorthand expands a scalar v to {key: v}. Other nodes are returned unchanged.
func shorthand(n *yaml.Node, key string) *yaml.Node {
	if v := target(n); v.Kind != yaml.ScalarNode || v.Tag == "!!null" {
		return n
	}
	name := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: key, Line: n.Line}
	return &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map", Content: []*yaml.Node{name, n}, Line: n.Line}
}

// target resolves YAML aliases.
func target(n *yaml.Node) *yaml.Node {
	for n != nil && n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	return n
}

// mapped is like entries, but reports no errors.
func mapped(n *yaml.Node) (out []entry) {
	if n = target(n); n == nil || n.Kind != yaml.MappingNode {
		return nil
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		out = append(out, entry{n.Content[i].Value, n.Content[i], n.Content[i+1]})
	}
	return out
}

// inputsOf returns a join's inputs, keyed by alias: [a, b] or {alias: a, other: b}.
func inputsOf(n *yaml.Node) (inputs []entry) {
	if n == nil || n.Kind != yaml.SequenceNode {
		return mapped(n)
	}
	for _, c := range n.Content {
		inputs = append(inputs, entry{c.Value, c, c})
	}
	return inputs
}

// find returns the value of a key, or nil.
func find(es []entry, key string) *yaml.Node {
	for _, e := range es {
		if e.key == key {
			return e.value
		}
	}
	return nil
}

// value prepares a node for typed decoding. Errors refer to it by name.
func (r *reader) value(n *yaml.Node, name string) option.Value {
	d := &option.Decoder{Report: r.job.Problem}
	return d.Value(name, r.convert(n, map[*yaml.Node]*option.Node{}))
}

// connectorOptions prepares the options of a connector. A single value is its URL.
func (r *reader) connectorOptions(n *yaml.Node, c option.Connector) option.Value {
	return r.value(n, c.Name).Shorthand("url")
}

// convert translates each YAML node once, because aliases can form cycles or expand exponentially.
func (r *reader) convert(n *yaml.Node, done map[*yaml.Node]*option.Node) *option.Node {
	if n = target(n); done[n] != nil {
		return done[n]
	}
	out := &option.Node{Kind: option.Scalar, Pos: r.place(n), Text: n.Value}
	done[n] = out
	switch {
	case n.Kind == yaml.MappingNode:
		out.Kind = option.Mapping
		for _, e := range mapped(n) {
			out.Entries = append(out.Entries, option.Entry{Key: r.convert(e.at, done), Value: r.convert(e.value, done)})
		}
	case n.Kind == yaml.SequenceNode:
		out.Kind = option.List
		for _, item := range n.Content {
			out.Items = append(out.Items, r.convert(item, done))
		}
	case n.Tag == "!!null":
		out.Kind = option.Null
	}
	return out
}

func (r *reader) scalar(n *yaml.Node, name string) string { return r.value(n, name).Text() }
func (r *reader) list(n *yaml.Node, name string) []string { return r.value(n, name).Strings() }
func (r *reader) flag(n *yaml.Node, name string) bool     { return r.value(n, name).Bool() }
func (r *reader) duration(n *yaml.Node) time.Duration     { return r.value(n, "a duration").Duration() }

func (r *reader) expr(n *yaml.Node) plan.Expr {
	e, err := parser.Parse(r.scalar(n, "an expression"))
	if err != nil {
		r.problem(n, "expression %q: %w", n.Value, err)
		return plan.Lit(nil)
	}
	return r.functions.expand(e)
}

// columnName removes the SQL quotes from a name or a path. Any other text is itself the name.
func columnName(text string) string {
	if e, err := parser.Parse(text); err == nil && e.Path != nil {
		return e.Column
	}
	return text
}

// columnNames parses a list of names or paths.
func (r *reader) columnNames(n *yaml.Node, key string) (names []string) {
	for _, text := range r.list(n, key) {
		names = append(names, columnName(text))
	}
	return names
}

// stream resolves an input name. It returns nil if the input is undefined or invalid.
func (r *reader) stream(n *yaml.Node, name string) *sabot.Stream {
	s := r.streams[name]
	if s == nil && !r.failed[name] {
		r.problem(n, "there is no source or operator %q above this line%s; an operator must come after its inputs", name,
			base.DidYouMean(name, slices.Sorted(maps.Keys(r.streams))))
	}
	return s
}
