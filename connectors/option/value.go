package option

import (
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
)

// Value is a [Node] that is being decoded. If a conversion fails, it reports the error to the
// [Decoder] and returns a placeholder that causes no follow-up errors.
type Value struct {
	Name string // the option's name

	node    *Node
	decoder *Decoder
	formats Formats // that the connector accepts
}

// child returns a value that is nested in v.
func (v Value) child(name string, n *Node) Value {
	v.Name, v.node = name, n
	return v
}

// Errorf reports an error at the position of v.
func (v Value) Errorf(format string, args ...any) {
	v.decoder.errors++
	v.decoder.Report(v.node.Pos, fmt.Errorf(format, args...))
}

// IsMapping reports whether v is a mapping, for options with several forms.
func (v Value) IsMapping() bool { return v.node.Kind == Mapping }

// Has reports whether v is a mapping with the given key.
func (v Value) Has(key string) bool {
	return slices.ContainsFunc(v.node.Entries, func(e Entry) bool { return e.Key.Text == key })
}

// Shorthand expands a scalar to a mapping with one key. Other values are returned unchanged.
func (v Value) Shorthand(key string) Value {
	if n := v.node; n.Kind == Scalar {
		name := &Node{Kind: Scalar, Pos: n.Pos, Text: key}
		v.node = &Node{Kind: Mapping, Pos: n.Pos, Entries: []Entry{{Key: name, Value: n}}}
	}
	return v
}

// Entries yields the keys and values of a mapping in source order, and reports duplicate keys.
func (v Value) Entries() iter.Seq2[Value, Value] {
	return func(yield func(key, value Value) bool) {
		if v.node.Kind != Mapping && v.node.Kind != Null {
			v.Errorf("%s must be a mapping: set each entry as %[1]s.NAME", v.Name)
		}
		seen := map[string]bool{}
		for _, e := range v.node.Entries {
			key := v.child("a key", e.Key)
			if seen[e.Key.Text] {
				key.Errorf("%s has the key %q twice", v.Name, e.Key.Text)
			} else if !yield(key, v.child(e.Key.Text, e.Value)) {
				return
			}
			seen[e.Key.Text] = true
		}
	}
}

// Text returns a scalar.
func (v Value) Text() string {
	if v.node.Kind != Scalar && v.node.Kind != Null {
		v.Errorf("%s must be a single value", v.Name)
	}
	return v.node.Text
}

// Strings returns a list of scalars. A single scalar counts as a list of one.
func (v Value) Strings() (list []string) {
	if v.node.Kind != List {
		return []string{v.Text()}
	}
	for _, item := range v.node.Items {
		list = append(list, v.child(v.Name, item).Text())
	}
	return list
}

// Bool parses true or false.
func (v Value) Bool() bool {
	b, err := strconv.ParseBool(v.Text())
	if err != nil {
		v.Errorf("%s must be true or false", v.Name)
	}
	return b
}

// Duration parses a duration such as 90s, 1h30m or 7d.
func (v Value) Duration() time.Duration {
	d, err := parser.Duration(v.Text())
	if err != nil {
		v.Errorf("%w", err)
		return time.Second
	}
	return d
}

// OneOf returns one of the given words. The first word is the option's default.
func (v Value) OneOf(words ...string) string {
	word := v.Text()
	if !slices.Contains(words, word) {
		v.Errorf("unknown %s %q: use %s (the default) or %s", v.Name, word, words[0], strings.Join(words[1:], " or "))
		return words[0]
	}
	return word
}

func (v Value) positive(bits int) int64 {
	n, err := strconv.ParseInt(v.Text(), 10, bits)
	if err != nil || n < 1 {
		v.Errorf("%s must be a positive number", v.Name)
		return 1
	}
	return n
}

func (v Value) character() rune {
	c, size := utf8.DecodeRuneInString(v.Text())
	if size == 0 || size != len(v.node.Text) {
		v.Errorf("%s %q must be one character", v.Name, v.node.Text)
	}
	return c
}

// Columns parses a mapping from column name to type. A type is a name, a mapping for a struct, or a
// list of one type for a list. All columns are nullable.
func (v Value) Columns() *arrow.Schema {
	if v.node.Schema != nil {
		return v.node.Schema
	}
	return arrow.NewSchema(v.fields(""), nil)
}

func (v Value) fields(prefix string) (fields []arrow.Field) {
	for _, c := range v.Entries() {
		t := c.dataType(prefix + c.Name)
		if prefix == "" && types.Depth(t) > types.MaxDepth {
			c.Errorf("column %q is nested more than %d levels deep: declare its inner part as json", c.Name, types.MaxDepth)
		}
		fields = append(fields, arrow.Field{Name: c.Name, Type: t, Nullable: true})
	}
	return fields
}

func (v Value) dataType(path string) arrow.DataType {
	switch n := v.node; {
	case len(n.Entries) > 0:
		return types.StructOf(v.fields(path + ".")...)
	case len(n.Items) == 1:
		return types.ListOf(v.child(v.Name, n.Items[0]).dataType(path + "[]"))
	case n.Kind == List || n.Kind == Mapping:
		v.Errorf("column %q needs one type, such as 'text[]' or 'struct(id bigint)'", path)
	case types.Named(n.Text) != nil:
		return types.Named(n.Text)
	default:
		v.Errorf("column %q: unknown type %q: use one of %s", path, n.Text, types.AllNames())
	}
	return types.String
}
