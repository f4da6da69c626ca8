package types

import (
	"cmp"
	"encoding/binary"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
)

// Label is a value of an enum.
type Label struct {
	Text string
	// Order is its place in the enum, as in pg_enum.enumsortorder. The labels of a new enum have 1, 2 and
	// so on, and one that is inserted later has a fraction.
	Order float32
}

type labels struct {
	all    []Label
	values map[string]Value // by text
}

// The samples are not in alphabetical order.
var enumExample = newExtension(&Descriptor{
	Name: `enum("name": "label", ...)`, Samples: []string{"new", "paid", `sent, "twice"`, "delivered"},
	parse: parseEnum, format: formatEnum, arguments: enumArguments, setArguments: setEnumArguments,
}, Extension{foreign: "stage", labels: indexLabels([]Label{{"new", 1}, {"paid", 2}, {`sent, "twice"`, 2.5}, {"delivered", 3}})})

// Enum returns an enumerated type. Enums with the same name are equal, even if one has more labels: a value
// carries its own text and order, so a column may hold labels that were added after its type was made.
// Parse accepts only the type's labels.
func Enum(name string, all ...Label) arrow.DataType {
	e := *enumExample
	e.foreign, e.labels = name, indexLabels(all)
	return &e
}

// IsEnum reports whether t is an enumerated type.
func IsEnum(t arrow.DataType) bool { return parametersOf(t).labels != nil }

// WithLabelCollation returns an enum of MySQL, which sorts by the places of its labels, but is text with a
// collation in expressions. The collation has no effect on the type's values or equality.
func WithLabelCollation(t arrow.DataType, name string) arrow.DataType {
	e := *parametersOf(t)
	e.labelCollation = name
	return &e
}

// LabelCollation returns the collation from WithLabelCollation, and "" for any other type.
func LabelCollation(t arrow.DataType) string { return parametersOf(t).labelCollation }

// Labels returns the labels of an enum in ascending order. The caller must not modify them.
func Labels(t arrow.DataType) []Label { return parametersOf(t).labels.all }

// ForeignName returns the name that an enum or an opaque type has in its database, and otherwise "".
func ForeignName(t arrow.DataType) string { return parametersOf(t).foreign }

// EnumValue returns the physical value of a label: its order in 8 bytes, followed by its text. This is
// part of the stored format.
func EnumValue(l Label) Value {
	return bytesValue(append(binary.BigEndian.AppendUint64(nil, OrderedFloat(float64(l.Order))), l.Text...))
}

// LabelOf is the inverse of EnumValue. It reports false if the value is too short.
func LabelOf(v Value) (Label, bool) {
	if len(v.Bytes) < 8 {
		return Label{}, false
	}
	return Label{v.Bytes[8:], float32(FloatOfOrdered(binary.BigEndian.Uint64([]byte(v.Bytes[:8]))))}, true
}

// WithLabels returns an enum with more labels. It ignores those whose text or place is taken.
func WithLabels(t arrow.DataType, more ...Label) arrow.DataType {
	all := slices.Clip(Labels(t))
	for _, l := range more {
		if !slices.ContainsFunc(all, func(known Label) bool { return known.Text == l.Text || known.Order == l.Order }) {
			all = append(all, l)
		}
	}
	if len(all) == len(Labels(t)) {
		return t
	}
	return WithLabelCollation(Enum(ForeignName(t), all...), LabelCollation(t))
}

func indexLabels(all []Label) *labels {
	byOrder := func(a, b Label) int { return cmp.Compare(a.Order, b.Order) }
	index := &labels{slices.SortedFunc(slices.Values(all), byOrder), map[string]Value{}}
	for _, l := range all {
		index.values[l.Text] = EnumValue(l)
	}
	return index
}

// agreesWith reports whether the labels that both enums have are in the same places. Both may be nil.
func (l *labels) agreesWith(other *labels) bool {
	if l == other {
		return true
	}
	for text, v := range l.values {
		if w, ok := other.values[text]; ok && v != w {
			return false
		}
	}
	return true
}

func parseEnum(t arrow.DataType, s string) (Value, bool) {
	v, ok := parametersOf(t).labels.values[s]
	return v, ok
}

func formatEnum(dst []byte, _ arrow.DataType, v Value) []byte {
	return append(dst, v.Bytes[min(8, len(v.Bytes)):]...)
}

// enumArguments writes a label's order only if it is not the next whole number.
func enumArguments(e *Extension) string {
	parts, previous := make([]string, len(e.labels.all)), float32(0)
	for i, l := range e.labels.all {
		parts[i] = " " + quote(l.Text)
		if l.Order != previous+1 {
			parts[i] += " " + strconv.FormatFloat(float64(l.Order), 'f', -1, 32)
		}
		previous = l.Order
	}
	return quote(e.foreign) + ":" + strings.Join(parts, ",")
}

var (
	enumHead  = regexp.MustCompile(`^(` + quoted + `)\s*:`)
	enumLabel = regexp.MustCompile(`^\s*(` + quoted + `)\s*(-?\d{1,9}(?:\.\d+)?)?\s*$`)
)

func setEnumArguments(e *Extension, arguments string) bool {
	head := enumHead.FindStringSubmatch(arguments)
	if head == nil {
		return false
	}
	var all []Label
	var order float32
	for i, argument := range splitArguments(arguments[len(head[0]):]) {
		m := enumLabel.FindStringSubmatch(argument)
		if m == nil {
			return false
		}
		order++
		if written, err := strconv.ParseFloat(m[2], 32); err == nil {
			order = float32(written)
		}
		if i > 0 && order <= all[i-1].Order {
			return false
		}
		all = append(all, Label{unquote(m[1]), order})
	}
	e.foreign, e.labels = unquote(head[1]), indexLabels(all)
	return len(e.labels.values) == len(all)
}
