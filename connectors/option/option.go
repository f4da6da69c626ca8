package option

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/base"
)

// Connector builds sources and sinks from options.
type Connector struct {
	Name   string
	Source func(Value) connectors.Source // nil if the connector cannot read
	Sink   func(Value) Sink              // nil if the connector cannot write

	Database func(Value) connectors.Database // nil if a mirror cannot read from the connector

	// Metadata names the columns that the source fills itself if they are declared. SQL passes an
	// unquoted name in this spelling, regardless of its case.
	Metadata []string
	// BatchID names the metadata column that identifies a batch of rows, such as a request, if there is one. It
	// looks like a key, so SQL refuses to take it for one.
	BatchID string
}

// Sink is a decoded sink. Streams use Immediate if it is set. Dead letters need Committed.
type Sink struct {
	Committed connectors.Sink
	Immediate connectors.ImmediateSink
}

// Kind is the shape of a [Node].
type Kind int

// Node kinds.
const (
	Null Kind = iota // valid as a scalar, and as an empty mapping
	Scalar
	List
	Mapping
)

// Node is an untyped option value, as the user wrote it.
type Node struct {
	Kind    Kind
	Pos     string  // passed to Decoder.Report with each error
	Text    string  // Null, Scalar
	Items   []*Node // List
	Entries []Entry // Mapping, in source order
	// Schema is set for the column list of a SQL table. The node is then a List of its names.
	Schema *arrow.Schema
}

// Entry is a key-value pair of a mapping.
type Entry struct{ Key, Value *Node }

// Decoder holds the front end's side of decoding. It is not safe for concurrent use.
type Decoder struct {
	Report func(pos string, err error) // receives every error

	errors int
}

// Value starts decoding n. Error messages refer to it by name.
func (d *Decoder) Value(name string, n *Node) Value {
	return Value{Name: name, node: n, decoder: d, formats: PlainFormats()}
}

// Fields maps option names to their destinations. Absent options leave the destination unchanged.
// A destination has one of these types:
//
//	*string, *bool, *time.Duration, *map[string]string
//	*int, *int64       a positive number
//	*rune              one character
//	*[]string          a list, or a single value
//	**arrow.Schema     a mapping from column name to type name
//	*formats.Format    a format name, which may have nested options
//	Fields             nested options
//	func(Value)        custom decoding
type Fields map[string]any

// UnknownKeyError reports a key that a mapping does not accept.
type UnknownKeyError struct {
	Parent, Key string
	Hint        string // a suggestion in parentheses after a space, or ""
	Known       []string
}

func (e *UnknownKeyError) Error() string {
	return fmt.Sprintf("%s cannot have the key %q%s; possible keys are %s", e.Parent, e.Key, e.Hint,
		strings.Join(e.Known, ", "))
}

// Decode stores the entries of a mapping in their destinations, and reports unknown keys.
func (v Value) Decode(fields Fields) {
	for key, value := range v.Entries() {
		if to, ok := fields[key.Text()]; ok {
			value.store(to)
			continue
		}
		known := slices.Sorted(maps.Keys(fields))
		hint := base.DidYouMean(key.Text(), known)
		key.Errorf("%w", &UnknownKeyError{Parent: v.Name, Key: key.Text(), Hint: hint, Known: known})
	}
}

func (v Value) store(to any) {
	switch to := to.(type) {
	case *string:
		*to = v.Text()
	case *bool:
		*to = v.Bool()
	case *int:
		*to = int(v.positive(32))
	case *int64:
		*to = v.positive(64)
	case *rune:
		*to = v.character()
	case *time.Duration:
		*to = v.Duration()
	case *[]string:
		*to = v.Strings()
	case *map[string]string:
		*to = map[string]string{}
		for key, value := range v.Entries() {
			(*to)[key.Text()] = value.Text()
		}
	case **arrow.Schema:
		*to = v.Columns()
	case *formats.Format:
		*to = v.Format()
	case Fields:
		v.Decode(to)
	case func(Value):
		to(v)
	default:
		panic(fmt.Sprintf("option %s has a destination of the unsupported type %T", v.Name, to))
	}
}
