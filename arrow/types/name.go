// Package types names column types for people: in messages, and in the form that job files and casts take.
package types

import (
	"fmt"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
)

// Name returns the name of a type as job files write it: string, where Arrow writes utf8.
func Name(t arrow.DataType) string {
	switch t.ID() {
	case arrow.STRING:
		return "string"
	case arrow.TIMESTAMP:
		return "timestamp"
	case arrow.DATE32:
		return "date"
	}
	return fmt.Sprint(t)
}

// Names lists the names of types, as in "int64 and string".
func Names(types []arrow.DataType) string {
	names := make([]string, len(types))
	for i, t := range types {
		names[i] = Name(t)
	}
	return strings.Join(names, " and ")
}
