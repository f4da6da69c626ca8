package types

import (
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/internal/base"
)

// Name returns the name of t in job files and messages, such as "string" for Arrow's utf8.
func Name(t arrow.DataType) string {
	if d := byID[t.ID()]; d != nil && d.instantiate == nil {
		return d.Name
	}
	return t.String()
}

// Names joins the names of types for a message, as in "int64 and string".
func Names(list []arrow.DataType) string {
	names := make([]string, len(list))
	for i, t := range list {
		names[i] = Name(t)
	}
	return strings.Join(names, " and ")
}

// AllNames lists the names of all column types, for messages.
func AllNames() string {
	names := make([]string, len(table))
	for i, d := range table {
		names[i] = d.Name
	}
	return strings.Join(names, ", ")
}

// Named returns the type with the given name, alias or Arrow name, ignoring case. It returns nil
// if there is no such type.
func Named(name string) arrow.DataType {
	name = strings.ToLower(name)
	for _, d := range table {
		if d.instantiate != nil {
			if t := d.instantiate(name); t != nil {
				return t
			}
		} else if name == d.Name || name == d.Type.String() || slices.Contains(d.Aliases, name) {
			return d.Type
		}
	}
	return nil
}

// FromArrowName is the inverse of a type's String method, whose result manifests store. An unknown
// name is an error of kind Invalid.
func FromArrowName(name string) (arrow.DataType, error) {
	if name == arrow.Null.String() {
		return arrow.Null, nil
	}
	if t := Named(name); t != nil && t.String() == name {
		return t, nil
	}
	// Arrow files may have decimals that users cannot declare, with a scale above the precision.
	d := &arrow.Decimal128Type{}
	if _, err := fmt.Sscanf(name, "decimal(%d, %d)", &d.Precision, &d.Scale); err == nil && d.String() == name {
		return d, nil
	}
	return nil, base.WithKind(base.Invalid, fmt.Errorf("this version of sabot does not know the type %q", name))
}

func decimalNamed(name string) arrow.DataType {
	if t := decimal.TypeNamed(name); t != nil {
		return t
	}
	return nil
}
