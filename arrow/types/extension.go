package types

import (
	"cmp"
	"reflect"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/collation"
)

// Extension is a column type that Arrow lacks. It has the layout Bytes, and its arrays store the
// physical values as they are. Code that does not know a particular extension converts its values
// with Parse and Format. An Extension is immutable.
type Extension struct {
	arrow.ExtensionBase
	entry *Descriptor

	// Each entry has its own subset of these parameters.
	precision, scale int32                // see BoundedNumeric
	length           int                  // the n of char(n)
	collation        string               // see WithCollation
	order            *collation.Collation // nil for byte order, and if Sabot lacks the collation
	unknownEquality  bool                 // Sabot lacks the collation, and it is one of MySQL
	explicit         bool                 // see Explicit
	foreign          string               // the name of an enum or opaque type in its database
	labels           *labels              // of an enum
	labelCollation   string               // see WithLabelCollation
	bounds           arrow.DataType       // the struct that encodes a range
}

// newExtension completes an entry of the table, and returns the type that its samples belong to.
func newExtension(d *Descriptor, example Extension) *Extension {
	example.entry, example.Storage = d, Binary
	if d.Textual {
		example.Storage = String
	}
	d.Type, d.Layout = &example, Bytes
	return &example
}

// IsExtension reports whether t is an *Extension.
func IsExtension(t arrow.DataType) bool {
	_, ok := t.(*Extension)
	return ok
}

// Is reports whether two types have the same entry in the table, whatever their parameters.
func Is(t, kind arrow.DataType) bool { return Describe(t) == Describe(kind) }

// parametersOf returns t if it is an Extension, and otherwise one without parameters.
func parametersOf(t arrow.DataType) *Extension {
	if e, ok := t.(*Extension); ok {
		return e
	}
	return &noParameters
}

var noParameters Extension

// String returns the name of the type with all its parameters, which Named accepts.
func (e *Extension) String() string {
	name, _, _ := strings.Cut(e.entry.Name, "(")
	if e.entry.arguments != nil {
		if arguments := e.entry.arguments(e); arguments != "" {
			name += "(" + arguments + ")"
		}
	}
	if collate := cmp.Or(e.collation, e.labelCollation); collate != "" {
		name = strings.TrimSuffix(name, collatedSuffix) + " collate " + quote(collate)
	}
	return name
}

// Name implements arrow.DataType.
func (e *Extension) Name() string { return e.String() }

// Fingerprint implements arrow.DataType.
func (e *Extension) Fingerprint() string { return "sabot:" + e.String() }

// ExtensionName implements arrow.ExtensionType.
func (*Extension) ExtensionName() string { return "sabot.type" }

// ArrayType implements arrow.ExtensionType.
func (*Extension) ArrayType() reflect.Type { return reflect.TypeFor[extensionArray]() }

// Serialize implements arrow.ExtensionType.
func (e *Extension) Serialize() string { return e.String() }

// ExtensionEquals implements arrow.ExtensionType. An enum remains the same type when it gains labels,
// but not if a label has another place.
func (e *Extension) ExtensionEquals(t arrow.ExtensionType) bool {
	other, ok := t.(*Extension)
	return ok && e.entry == other.entry && e.precision == other.precision && e.scale == other.scale &&
		e.length == other.length && e.collation == other.collation && e.foreign == other.foreign &&
		e.labels.agreesWith(other.labels)
}

type extensionArray struct{ array.ExtensionArrayBase }

// GetOneForMarshal implements arrow.Array.
func (a *extensionArray) GetOneForMarshal(i int) any {
	if a.IsNull(i) {
		return nil
	}
	return a.ValueStr(i)
}

// ValueStr implements arrow.Array.
func (a *extensionArray) ValueStr(i int) string {
	if a.IsNull(i) {
		return array.NullValueStr
	}
	if binary, ok := a.Storage().(*array.Binary); ok {
		return Format(a.DataType(), Value{Bytes: binary.ValueString(i)})
	}
	return a.Storage().ValueStr(i)
}

// quoted matches a name in double quotes, as in SQL.
const quoted = `"(?:[^"]|"")*"`

func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

func unquote(name string) string { return strings.ReplaceAll(name[1:len(name)-1], `""`, `"`) }

// collatedSuffix ends the name of the entry for strings with a collation.
const collatedSuffix = ` collate "name"`

// splitArguments splits s at the commas that are outside quotes and brackets.
func splitArguments(s string) (arguments []string) {
	from, depth, quoted := 0, 0, false
	for i, c := range s {
		switch {
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '(' || c == '<':
			depth++
		case c == ')' || c == '>':
			depth--
		case c == ',' && depth == 0:
			arguments, from = append(arguments, s[from:i]), i+1
		}
	}
	if strings.TrimSpace(s) == "" {
		return nil
	}
	return append(arguments, s[from:])
}
