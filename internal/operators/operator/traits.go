package operator

import (
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/internal/plan/eventtime"
)

// Traits are properties of a stream that the planner derives bottom-up. They let operators keep
// less state and skip shuffles. Omitting any except Changelog and Firings is safe.
type Traits struct {
	// Changelog is set if rows may be retracted.
	Changelog bool
	// Unique lists the candidate keys of the rows that are present at any one time.
	Unique [][]string
	// UpsertKey is a candidate key whose changes are in order: all changes of one value come from one lane,
	// where inserts and retractions alternate. A candidate key alone does not ensure that, because a shuffle
	// on other columns lets an insert overtake the retraction before it.
	UpsertKey []string
	// Time lists the columns that equal the event time.
	Time []string
	// TimeKeys lists the columns that functionally determine the event time, such as window_end.
	TimeKeys []string
	// TimeOrder lists other columns that sort like the event time, such as milliseconds since 1970.
	TimeOrder []string
	// TimeField is the path of a nested field that belongs in Time or TimeOrder once it is a column.
	// It starts with the name of a column.
	TimeField []string
	// ProcTime lists the columns that hold the processing time: the job's clock when the row arrived.
	ProcTime []string
	// EventTime bounds the distance of columns from the event time, and says when a changelog settles.
	EventTime eventtime.Trait
	// Partitioning lists, for each column of the stage's key, the columns that equal it.
	Partitioning [][]string
	// Firings is set if a window may fire more than once.
	Firings Firings
}

// Project returns the traits after a projection. names maps an input column to its output names.
// It drops UpsertKey, because its callers may also repeat, delay or recompute rows.
func (t Traits) Project(names func(column string) []string) Traits {
	out := Traits{Changelog: t.Changelog, Firings: t.Firings.project(names), EventTime: t.EventTime.Rename(names)}
	for _, set := range t.Unique {
		if now, ok := ProjectKey(set, names); ok {
			out.Unique = append(out.Unique, now)
		}
	}
	for _, c := range t.Time {
		out.Time = append(out.Time, names(c)...)
	}
	for _, c := range t.ProcTime {
		out.ProcTime = append(out.ProcTime, names(c)...)
	}
	for _, c := range t.TimeKeys {
		out.TimeKeys = append(out.TimeKeys, names(c)...)
	}
	for _, c := range t.TimeOrder {
		out.TimeOrder = append(out.TimeOrder, names(c)...)
	}
	if t.TimeField != nil {
		if to := names(t.TimeField[0]); len(to) > 0 {
			out.TimeField = slices.Concat(to[:1], t.TimeField[1:])
		}
	}
	// The same holds for the partitioning.
	for _, all := range t.Partitioning {
		var now []string
		for _, c := range all {
			now = append(now, names(c)...)
		}
		if len(now) == 0 {
			out.Partitioning = nil
			break
		}
		out.Partitioning = append(out.Partitioning, now)
	}
	return out
}

// ProjectKey returns a key after a projection, or false if one of its columns is gone.
func ProjectKey(key []string, names func(column string) []string) (now []string, ok bool) {
	for _, c := range key {
		to := names(c)
		if len(to) == 0 {
			return nil, false
		}
		now = append(now, to[0])
	}
	return now, true
}

// HasUpsertKey reports whether rows may replace each other, and their UpsertKey consists of the given
// columns.
func (t RowType) HasUpsertKey(columns []string) bool {
	return (t.Changelog || t.Forgets != "") && len(t.UpsertKey) > 0 &&
		slices.Equal(slices.Sorted(slices.Values(t.UpsertKey)), slices.Sorted(slices.Values(columns)))
}

// IsUnique reports whether no two rows are equal in all the given columns.
func (t Traits) IsUnique(columns []string) bool {
	return slices.ContainsFunc(t.Unique, func(set []string) bool {
		return !slices.ContainsFunc(set, func(c string) bool { return !slices.Contains(columns, c) })
	})
}

// IsPartitionedBy reports whether the columns equal the stage's key, so that no shuffle is needed.
func (t Traits) IsPartitionedBy(columns []string) bool {
	if len(t.Partitioning) != len(columns) {
		return false
	}
	for i, c := range columns {
		if !slices.Contains(t.Partitioning[i], c) {
			return false
		}
	}
	return true
}

// AppendOnly returns the error that an append-only operator reports for a changelog input, or nil.
func (t RowType) AppendOnly() error {
	if !t.Changelog {
		return nil
	}
	return fmt.Errorf("the result %q changes while rows arrive, and this operator needs append-only input: put it "+
		"before %q, or use a running aggregate, a join or a top-N; a database table of events can be read with "+
		"inserts_only = true", t.From, t.From)
}

// PartitionedBy returns the Partitioning of rows that hold the stage's key under the given names.
func PartitionedBy(key []string) [][]string {
	out := make([][]string, len(key))
	for i, c := range key {
		out[i] = []string{c}
	}
	return out
}
