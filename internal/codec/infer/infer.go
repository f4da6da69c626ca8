// Package infer derives column types from samples of CSV and JSON.
//
// A scalar is int64, float64, bool or timestamp only if every value round-trips through that type,
// so zip codes (02134) and phone numbers (+49...) stay strings. A field that is always null is a
// string, which accepts any later value.
//
// Arrays become lists, and objects become structs. An object with many names, few of which occur
// together, has data as its keys and becomes a map. Anything else is json: a field whose JSON type
// varies, an object that is always empty, the elements of a list that is always empty, and any
// value beyond the limits on a schema's depth and size.
package infer

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/codec/infer/exact"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

const (
	// MaxColumns is the maximum number of columns of JSON records. A Sample keeps one more, so that
	// the caller can detect the excess.
	MaxColumns = 2000

	maxDepth     = types.MaxDepth - 6 // leaves room for jobs to wrap a value
	maxFields    = 1000               // of one struct
	maxName      = 256                // bytes in the name of a struct's field
	maxTypes     = 4000               // in the schema, at all depths
	maxShapes    = 50_000             // bounds the memory of a Sample
	sparseFields = 32                 // an object with more names is a map if it is sparse
)

// Sample accumulates evidence about columns. It is not safe for concurrent use.
type Sample struct {
	// Schemaless lists lowercase names. Objects and arrays with these names are json, at any depth.
	Schemaless []string
	// Members lists fields that a struct has even if the sample lacks them, by the lowercase name of
	// the struct or its list. A field that maps to true gets a type that preserves its content.
	// An object with the field "" is never a struct, because the job may read any of its members.
	Members map[string]map[string]bool

	root   shape
	shapes int
	buf    []byte // scratch space for exact.JSONNumber
}

// New returns an empty sample that starts with the given distinct columns.
func New(names ...string) *Sample {
	s := &Sample{}
	for _, name := range names {
		s.root.addField(name)
	}
	return s
}

// Text observes a non-null CSV field, given the index of its column in the call to New.
func (s *Sample) Text(column int, value []byte) {
	s.root.fields[column].observe(text.UnsafeString(value))
}

// JSON observes a record, or ignores it if it is not a valid JSON object.
func (s *Sample) JSON(record []byte) {
	if m, ok := jsontext.Valid(record); ok && m[0] == '{' {
		s.value(&s.root, m, 0)
	}
}

// value observes the valid value at a position, and returns the position after it.
func (s *Sample) value(c *shape, m []byte, at int) int {
	kind := kindOf(m[at])
	c.kinds |= kind
	if kind&(objectKind|arrayKind) != 0 && !c.opaque() {
		return s.children(c, m, at)
	}
	end := jsontext.SkipValue(m, at, 0)
	switch kind {
	case stringKind:
		c.excluded |= intType | floatType | boolType // a quoted number is a string
		if c.excluded&timestampType == 0 {
			c.observe(text.UnsafeString(jsontext.Unquote(m[at:end])))
		}
	case boolKind:
		c.seen, c.excluded = true, c.excluded|intType|floatType|timestampType
	case numberKind:
		c.excluded |= boolType | timestampType
		s.buf = exact.JSONNumber(m[at:end], s.buf[:0])
		c.observe(text.UnsafeString(s.buf))
	}
	return end
}

func (s *Sample) children(c *shape, m []byte, at int) int {
	object, n := m[at] == '{', 0
	for at = jsontext.SkipSpace(m, at+1); m[at] != '}' && m[at] != ']'; n++ {
		var child *shape
		if object {
			end, _ := jsontext.SkipString(m, at)
			name := jsontext.Unquote(m[at:end])
			if n < len(c.fields) && c.fields[n].name == string(name) { // the usual order
				child = c.fields[n]
			} else if child = c.byName[string(name)]; child == nil {
				child = s.field(c, string(name))
			}
			at = jsontext.SkipSpace(m, jsontext.SkipSpace(m, end)+1)
		} else {
			child = s.element(c)
		}
		if at = jsontext.SkipSpace(m, s.value(child, m, at)); m[at] == ',' {
			at = jsontext.SkipSpace(m, at+1)
		}
	}
	c.members, c.objects = c.members+n, c.objects+min(n, 1)
	return at + 1
}

// Merge adds the evidence of another sample. New columns and fields come last.
func (s *Sample) Merge(other *Sample) {
	if other.root.kinds == 0 { // a CSV header may have any number of columns
		for _, f := range other.root.fields {
			if s.root.byName[f.name] == nil {
				s.root.addField(f.name)
			}
		}
	}
	s.merge(&s.root, &other.root)
}

// Fields returns nullable columns that can hold every observed value, in order of appearance.
func (s *Sample) Fields() []arrow.Field { return s.fields(&s.root) }

// Empty returns the columns for which the sample has no value, so that their type is only a guess.
func (s *Sample) Empty() (names []string) {
	for _, f := range s.root.fields {
		if !f.seen && f.kinds&(objectKind|arrayKind|stringKind) == 0 {
			names = append(names, f.name)
		}
	}
	return names
}
