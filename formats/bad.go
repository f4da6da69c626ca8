package formats

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
)

// keepRaw is the size of the part of a bad message that is kept.
const keepRaw = 64 << 10

// Bad is the error for a message that cannot be decoded, or a row that cannot be encoded, however
// often it is tried.
type Bad struct {
	Reason string
	Column string // the column with the bad value; empty: the whole message is bad
	Remedy string // a setting that may help; may be empty
}

func (b *Bad) Error() string { return b.Reason }

// AsBad returns the *Bad that err is or wraps, or nil.
func AsBad(err error) *Bad {
	var b *Bad
	if err == nil || !errors.As(err, &b) {
		return nil
	}
	return b
}

// Record returns the record for the dead letters. Position is for people: "partition 3, offset 17".
func (b *Bad) Record(message []byte, position string) connectors.BadRecord {
	return connectors.BadRecord{
		Raw:      slices.Clone(message[:min(len(message), keepRaw)]),
		Position: position,
		Reason:   b.Reason,
		Column:   b.Column,
		Remedy:   b.Remedy,
	}
}

// Refusal returns the refusal of the row, by its index, that could not be encoded.
func (b *Bad) Refusal(row int) connectors.Refusal {
	return connectors.Refusal{Row: row, Reason: b.Reason, Column: b.Column, Remedy: b.Remedy}
}

// Unencodable returns the error of an Encoder for a value that the schema of a format cannot hold.
// It wraps a *Bad and is of kind Invalid.
func Unencodable(format, column string, cause error) error {
	return base.WithKind(base.Invalid, &Bad{
		Reason: fmt.Sprintf("encode column %q as %s: %v", column, format, cause),
		Column: column,
		Remedy: "change the schema, or convert the value in a select",
	})
}

var errNotText = &Bad{Reason: "it is not valid UTF-8"}

// BadValue is the error for a value that does not fit its column.
func BadValue(column, format string, args ...any) *Bad {
	return &Bad{
		Reason: fmt.Sprintf(format, args...),
		Column: column,
		Remedy: fmt.Sprintf("give column %q a type that fits (columns in a job file, Schema or Like in Go)", column),
	}
}

func mismatch(f arrow.Field, text string) *Bad {
	return BadValue(f.Name, "column %q: %.60q is not a valid %s", f.Name, text, f.Type)
}
