// Package plancheck compares a table in a database's catalog with the columns and the key in a
// job's plan.
package plancheck

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
)

// Outcome is the consequence of a difference from the plan.
type Outcome int

const (
	// Stop is for a table that statements read. Only a change of their columns or of the key counts,
	// and it is a *connectors.ChangeError.
	Stop Outcome = iota
	// Replan is for a mirrored table. Any change counts, and wraps connectors.ErrReplan. The new plan
	// alters the destination, or copies the table again.
	Replan
)

// Table is a table as the catalog describes it now.
type Table struct {
	Name    string // for messages
	Key     []string
	AnyKey  bool  // the job does not depend on the key
	Problem error // why the table cannot be captured; may be nil

	// Listed has the columns that a listing of the database would return. Replan needs it.
	Listed []arrow.Field
	// Read reports whether a planned column exists, and why it cannot be read as its type, or "". Stop
	// needs it.
	Read func(arrow.Field) (exists bool, why string)
}

// Compare returns an error of kind Invalid if a table no longer fits the plan.
func Compare(planned connectors.CapturedTable, now Table, outcome Outcome) error {
	hasNewKey := !now.AnyKey && !slices.Equal(now.Key, planned.Key)
	if outcome == Replan {
		switch why := otherColumns(cmp.Or(planned.Described, planned.Schema), now.Listed); {
		case now.Problem != nil:
			return Outdated(now.Name, "cannot be read (%v)", now.Problem)
		case hasNewKey:
			return Outdated(now.Name, "has a new key")
		case why != "":
			return Outdated(now.Name, "%s", why)
		}
		return nil
	}
	for _, f := range planned.Schema.Fields() {
		subject := fmt.Sprintf("column %q of table %s", f.Name, now.Name)
		if exists, why := now.Read(f); !exists {
			return Blame(planned.Name, connectors.Changed(connectors.Dropped, subject, "or renamed"))
		} else if why != "" {
			return Blame(planned.Name, connectors.ChangedColumn(connectors.Retyped, f.Name, subject, why))
		}
	}
	if now.Problem != nil {
		return Blame(planned.Name, now.Problem)
	}
	if hasNewKey {
		return Blame(planned.Name, connectors.Changed(connectors.Altered, "table "+now.Name,
			fmt.Sprintf("its key is no longer (%s)", strings.Join(planned.Key, ", "))))
	}
	return nil
}

// otherColumns describes how the columns differ from the planned columns, in any order, or returns "".
func otherColumns(planned *arrow.Schema, now []arrow.Field) string {
	if planned.NumFields() != len(now) {
		return "has gained or lost a column"
	}
	for _, f := range now {
		if at := planned.FieldIndices(f.Name); at == nil || !arrow.TypeEqual(planned.Field(at[0]).Type, f.Type) {
			return fmt.Sprintf("has a new column or type for %q", f.Name)
		}
	}
	return ""
}

// Outdated returns the error that asks for a new plan. The format continues a sentence about the table.
func Outdated(table, format string, args ...any) error {
	why := fmt.Sprintf(format, args...)
	return base.WithKind(base.Invalid, fmt.Errorf("table %s %s: %w", table, why, connectors.ErrReplan))
}

// Blame names the source that an error concerns, also in any *connectors.ChangeError that it wraps.
func Blame(source string, err error) error {
	if change, ok := errors.AsType[*connectors.ChangeError](err); ok {
		change.Source = source
	}
	return &connectors.TableError{Source: source, Err: err}
}
