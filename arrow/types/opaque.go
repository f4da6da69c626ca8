package types

import (
	"regexp"

	"github.com/apache/arrow-go/v18/arrow"
)

var opaqueExample = newExtension(&Descriptor{
	Name: `opaque("name")`, Textual: true, incomparable: true, Samples: []string{"", "eu.de", "eu.de.berlin"},
	parse: parseString, format: formatString, arguments: opaqueArguments, setArguments: setOpaqueArguments,
}, Extension{foreign: "ltree"})

var opaqueRowExample = newExtension(&Descriptor{
	Name: `opaque_row("name")`, Textual: true, incomparable: true, Samples: []string{`("a b",1)`, "(,)"},
	parse: parseString, format: formatString, arguments: opaqueArguments, setArguments: setOpaqueArguments,
}, Extension{foreign: "address"})

// Opaque returns a type of another system whose meaning Sabot does not know. Its values are their text.
// They can be copied, tested for null and cast to text, and identify rows as keys of a table.
func Opaque(name string) arrow.DataType { return opaque(*opaqueExample, name) }

// OpaqueRow is like Opaque for a composite type. It cannot be tested for null, because PostgreSQL
// applies that test to its fields.
func OpaqueRow(name string) arrow.DataType { return opaque(*opaqueRowExample, name) }

func opaque(e Extension, name string) arrow.DataType {
	e.foreign = name
	return &e
}

// IsOpaque reports whether t is a result of Opaque or OpaqueRow.
func IsOpaque(t arrow.DataType) bool { return Is(t, opaqueExample) || IsOpaqueRow(t) }

// IsOpaqueRow reports whether t is a result of OpaqueRow.
func IsOpaqueRow(t arrow.DataType) bool { return Is(t, opaqueRowExample) }

func opaqueArguments(e *Extension) string { return quote(e.foreign) }

var onlyQuoted = regexp.MustCompile(`^` + quoted + `$`)

func setOpaqueArguments(e *Extension, arguments string) bool {
	if !onlyQuoted.MatchString(arguments) {
		return false
	}
	e.foreign = unquote(arguments)
	return true
}
