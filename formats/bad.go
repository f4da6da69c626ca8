package formats

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
)

// Bad is a permanent error for one message that cannot be decoded, or one row that cannot be
// encoded. Retrying does not help.
type Bad struct {
	Reason string
	Column string // the column with the bad value; empty if the whole message is bad
	Remedy string // a setting that may help; may be empty
	// Keep means that the decoder has appended complete rows, which the caller must not roll back.
	Keep bool
}

func (b *Bad) Error() string { return b.Reason }

// AsBad returns the *Bad that err is or wraps, or nil.
func AsBad(err error) *Bad {
	b, _ := errors.AsType[*Bad](err) // unlike errors.As, it allocates nothing for each good record
	return b
}

// KeepsRows reports whether err is a *Bad with Keep.
func KeepsRows(err error) bool {
	b := AsBad(err)
	return b != nil && b.Keep
}

// Record returns the dead letter for a message, which it copies. The position is human-readable, as
// in "partition 3, offset 17".
func (b *Bad) Record(message []byte, position string) connectors.BadRecord {
	return connectors.BadRecord{
		Raw:      slices.Clone(message),
		Position: position,
		Reason:   b.Reason,
		Column:   b.Column,
		Remedy:   b.Remedy,
	}
}

// Refusal returns the error as a sink's refusal of the row with the given index.
func (b *Bad) Refusal(row int) connectors.Refusal {
	return connectors.Refusal{Row: row, Reason: b.Reason, Column: b.Column, Remedy: b.Remedy}
}

// Unencodable returns the error for a value that does not fit the output schema. The error wraps a
// *Bad and is of kind Invalid.
func Unencodable(format, column string, cause error) error {
	return base.WithKind(base.Invalid, &Bad{
		Reason: fmt.Sprintf("encode column %q as %s: %v", column, format, cause),
		Column: column,
		Remedy: "change the schema, or convert the value in a select",
	})
}

var errInvalidUTF8 = &Bad{Reason: "it is not valid UTF-8"}

// BadValue is the error for a value that does not fit its column.
func BadValue(column, format string, args ...any) *Bad {
	return &Bad{
		Reason: fmt.Sprintf(format, args...),
		Column: column,
		Remedy: fmt.Sprintf("declare column %q with a type that fits", column),
	}
}

// invalidText says that a value cannot be parsed as type t.
func invalidText(t arrow.DataType, value []byte) string {
	if t.ID() == arrow.BINARY {
		return fmt.Sprintf("%.60q is not valid base64, the format of bytea values", value)
	}
	return fmt.Sprintf("%.60q is not a valid %.200s", value, types.Name(t))
}

// valueError is a bad value in a JSON record. It collects its path while the decoder unwinds, so
// that good values pay nothing for it.
type valueError struct {
	problem string // follows the path
	path    string // such as ".items[2].sku"
	outer   string // the first step of the path
}

func (e *valueError) Error() string { return fmt.Sprintf("column %q%s", e.path[1:], e.problem) }

func (e *valueError) bad() *Bad { return BadValue(e.outer[1:], "%v", e) }

// inside prepends a step to the path of a *valueError.
func inside(err error, step string) *valueError {
	e := err.(*valueError)
	e.path, e.outer = step+e.path, step
	return e
}

func tooManyCells() error {
	return &valueError{problem: fmt.Sprintf(" is too large: a row may have %d nested values, including nulls", maxCells)}
}

// maxCells limits the nested values of one row, each of which takes about eight bytes. The size of
// the input does not bound them, because {} fills every field of a struct.
const maxCells = 4 << 20
