package yamljob

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/frontend"
	"github.com/sabot-stream/sabot/sqljob"
)

// reader compiles one job file.
type reader struct {
	functions  *sqljob.Library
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

// synonyms maps SQL keywords to the job file key that the error suggests.
var synonyms = map[string]string{
	"where": "filter", "having": "filter in the next operator", "filter": "where", "group_by": "key_by",
	"distinct": "dedupe", "order_by": "top", "sort": "top", "limit": "top",
}

// parentKeys maps keys that are often indented too little to the mapping they belong in.
var parentKeys = map[string]string{
	"url": "file", "format": "file", "columns": "file", "partitions": "file", "watch": "file", "partition_by": "file",
	"settle": "file", "final": "file", "changes": "file",
	"column": "event_time", "max_delay": "event_time", "max_future": "event_time", "idle": "event_time",
	"tumbling": "window", "hopping": "window", "session": "window", "every": "window", "lateness": "window",
	"time_zone": "window",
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
			hint := r.keyHint(n, e.key, allowed)
			r.problem(e.at, "%w", &option.UnknownKeyError{Parent: what, Key: e.key, Hint: hint, Known: allowed})
		case find(out, e.key) != nil:
			r.problem(e.at, "%s has the key %q twice", what, e.key)
		default:
			out = append(out, e)
		}
	}
	return out
}

// keyHint suggests a fix for an unknown key in mapping n.
func (r *reader) keyHint(n *yaml.Node, key string, allowed []string) string {
	if synonym, _, _ := strings.Cut(synonyms[key], " "); slices.Contains(allowed, synonym) {
		return fmt.Sprintf(" (use %s)", synonyms[key])
	}
	if hint := r.connectors.OptInHint(key); hint != "" && slices.Contains(allowed, "file") {
		return hint
	}
	parent := parentKeys[key]
	for _, c := range r.connectors {
		if parent == "file" && find(mapped(n), c.Name) != nil {
			parent = c.Name // suggest the connector in use
		}
	}
	if slices.Contains(allowed, parent) {
		return fmt.Sprintf(" (it belongs in %s: {%s: ...})", parent, key)
	}
	return base.DidYouMean(key, allowed)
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
	if err == nil {
		e, err = r.functions.Expand(e)
	}
	if err != nil {
		r.problem(n, "expression %q: %w", n.Value, err)
		return plan.Lit(nil)
	}
	return e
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
