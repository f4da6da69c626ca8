package jobfile

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/parser"
)

// reader builds one job.
type reader struct {
	file    string
	failed  map[string]bool // the names of sources and operators that have been reported as wrong
	job     *sabot.Job
	streams map[string]*sabot.Stream
	keyed   map[*sabot.Stream]string // the last operator with key_by that its rows have passed
	late    map[string]lateRows      // windows by name, for sinks that take their late rows
	used    map[string]*sourceUse    // by name of the source
}

func (r *reader) place(n *yaml.Node) string { return fmt.Sprintf("%s:%d", r.file, n.Line) }

func (r *reader) problem(n *yaml.Node, format string, args ...any) {
	r.job.Problem(r.place(n), fmt.Errorf(format, args...))
}

// sourceUse is the way in which the operators of the file read a source.
type sourceUse struct {
	stream, table bool
	input         connectors.Source // of a table
}

// entry is a key of a mapping with its value.
type entry struct {
	key   string
	at    *yaml.Node // the key
	value *yaml.Node
}

// synonyms has keys that users may expect from SQL, with those of job files.
var synonyms = map[string]string{
	"where": "filter", "having": "filter in the next operator", "filter": "where", "group_by": "key_by", "distinct": "dedupe", "order_by": "top",
	"sort": "top", "limit": "top",
}

// homes has the keys that are easily written one level too high, with the mapping in which they belong.
var homes = map[string]string{
	"url": "file", "format": "file", "columns": "file", "partitions": "file", "watch": "file", "partition_by": "file",
	"settle": "file", "final": "file", "changes": "file",
	"column": "event_time", "max_delay": "event_time", "max_future": "event_time", "idle": "event_time",
	"tumbling": "window", "hopping": "window", "session": "window", "every": "window", "lateness": "window",
}

// entries returns the entries of a mapping in the order of the file. It reports a problem if n is
// not a mapping or has a key that is not allowed.
func (r *reader) entries(n *yaml.Node, what string, allowed ...string) (out []entry) {
	n = target(n)
	if n.Kind == yaml.ScalarNode && n.Tag == "!!null" {
		return nil
	}
	if n.Kind != yaml.MappingNode {
		r.problem(n, "%s must be a mapping (key: value)", what)
		return nil
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		e := entry{n.Content[i].Value, n.Content[i], n.Content[i+1]}
		if len(allowed) > 0 && !slices.Contains(allowed, e.key) {
			hint := base.DidYouMean(e.key, allowed)
			home := homes[e.key]
			for _, c := range []string{"kafka", "postgres", "http", "kinesis"} {
				if home == "file" && find(mapped(n), c) != nil {
					home = c // some of the options exist for all connectors
				}
			}
			if slices.Contains(allowed, home) {
				hint = fmt.Sprintf(" (it belongs in %s: {%s: ...})", home, e.key)
			}
			own := synonyms[e.key]
			if key, _, _ := strings.Cut(own, " "); slices.Contains(allowed, key) {
				hint = fmt.Sprintf(" (use %s)", own)
			}
			r.problem(e.at, "%s cannot have the key %q%s; possible keys are %s", what, e.key, hint, strings.Join(allowed, ", "))
			continue
		}
		if find(out, e.key) != nil {
			r.problem(e.at, "%s has the key %q twice", what, e.key)
			continue
		}
		out = append(out, e)
	}
	return out
}

// shorthand returns the mapping for which a single value stands: {url: a.csv} for a.csv, if the key is url.
func shorthand(n *yaml.Node, key string) *yaml.Node {
	if v := target(n); v.Kind != yaml.ScalarNode || v.Tag == "!!null" {
		return n
	}
	name := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: key, Line: n.Line}
	return &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map", Content: []*yaml.Node{name, n}, Line: n.Line}
}

// target returns the node for which an alias stands, and any other node itself.
func target(n *yaml.Node) *yaml.Node {
	for n != nil && n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	return n
}

// mapped returns the entries of a mapping, and nothing for anything else. Mistakes are reported when the
// entries are read.
func mapped(n *yaml.Node) (out []entry) {
	if n = target(n); n == nil || n.Kind != yaml.MappingNode {
		return nil
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		out = append(out, entry{n.Content[i].Value, n.Content[i], n.Content[i+1]})
	}
	return out
}

// inputsOf returns the inputs of a join by their names in it: [a, b], or {name: a, other: b}.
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

// scalar returns a value as text.
func (r *reader) scalar(n *yaml.Node, what string) string {
	n = target(n)
	if n.Kind != yaml.ScalarNode {
		r.problem(n, "%s must be a single value", what)
		return ""
	}
	return n.Value
}

// list returns the values of a list, or a single value, as text.
func (r *reader) list(n *yaml.Node, what string) (out []string) {
	if n.Kind != yaml.SequenceNode {
		return []string{r.scalar(n, what)}
	}
	for _, c := range n.Content {
		out = append(out, r.scalar(c, what))
	}
	return out
}

// duration parses a duration such as 90s, 1h30m or 7d. Of an invalid one, it returns a second, so that no other
// problem follows.
func (r *reader) duration(n *yaml.Node) time.Duration {
	d, err := parser.Duration(r.scalar(n, "a duration"))
	if err != nil {
		r.problem(n, "%w", err)
		return time.Second
	}
	return d
}

func (r *reader) expr(n *yaml.Node) plan.Expr {
	e, err := parser.Parse(r.scalar(n, "an expression"))
	if err != nil {
		r.problem(n, "expression %q: %w", n.Value, err)
		return plan.Lit(nil)
	}
	return e
}

// stream returns the source or operator that n names as an input, or nil if there is none or it has a mistake itself.
func (r *reader) stream(n *yaml.Node, name string) *sabot.Stream {
	s := r.streams[name]
	if s == nil && !r.failed[name] {
		r.problem(n, "there is no source or operator %q above this line%s; an operator must come after its inputs", name,
			base.DidYouMean(name, slices.Sorted(maps.Keys(r.streams))))
	}
	return s
}
