package types

import "github.com/apache/arrow-go/v18/arrow"

// Descriptor is an entry of the type table. Callers must not modify it.
type Descriptor struct {
	Name    string         // used in options, casts and messages
	Aliases []string       // accepted in place of Name, as is ArrowName(Type)
	Type    arrow.DataType // for a type with parameters, the instance that Samples belong to
	Layout  Layout         // also determines the key encoding; see package rowkey
	Width   int            // bytes per value in an Arrow array; 0 for bits and variable widths
	Numeric bool           // supports arithmetic, and is a number in JSON
	Textual bool           // an Extension whose physical value is its text form, and is stored as a string
	Example string         // shows the syntax in error messages; may be empty

	// Samples are edge values in text form, in ascending order. The tests carry them through
	// every operator and format.
	Samples []string

	instantiate func(name string) arrow.DataType // parses a name with parameters; nil if invalid
	parse       func(t arrow.DataType, s string) (Value, bool)
	format      func(dst []byte, t arrow.DataType, v Value) []byte
	toGo        func(Value) any // nil if the Go value is the physical value
	fromGo      func(t arrow.DataType, x any) (Value, bool)
	keyForm     keyFunc // nil if equal values have equal bytes; see AppendKeyForm
	sortKey     keyFunc // nil if the key form sorts correctly; see AppendSortKey

	character    bool // see IsText
	identifier   bool // see IsOID
	incomparable bool // see CheckComparable

	// These write and parse the text between the parentheses in the name of an Extension.
	arguments    func(*Extension) string
	setArguments func(e *Extension, arguments string) bool
}

// keyFunc appends the key form or the sort key of a physical value of type t.
type keyFunc func(dst []byte, t arrow.DataType, v string) []byte

// byID is filled by init, because the functions of nested entries call Describe.
var byID [256]*Descriptor

var (
	localTimestampDescriptor *Descriptor // it shares its Arrow type id with timestamptz; also set by init
	unknownDescriptor        = &Descriptor{parse: parseNothing}
)

// Describe returns the table entry for t, or for the values of a dictionary. It ignores the
// parameters of t, such as a unit. If there is no entry, the result has the layout Unknown.
func Describe(t arrow.DataType) *Descriptor {
	if e, ok := t.(*Extension); ok {
		return e.entry
	}
	if IsLocalTimestamp(t) {
		return localTimestampDescriptor
	}
	if id := t.ID(); byID[id] != nil && (id != arrow.EXTENSION || IsJSONB(t)) {
		return byID[id]
	}
	if dict, ok := t.(*arrow.DictionaryType); ok {
		return Describe(dict.ValueType)
	}
	return unknownDescriptor
}

// Format appends the text form of v, which Parse accepts. The type must be an instance of d.
func (d *Descriptor) Format(dst []byte, t arrow.DataType, v Value) []byte { return d.format(dst, t, v) }

// Format returns the text form of a value of type t, which must be in the table.
func Format(t arrow.DataType, v Value) string { return string(Describe(t).format(nil, t, v)) }

func parseNothing(arrow.DataType, string) (Value, bool) { return Value{}, false }
