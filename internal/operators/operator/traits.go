package operator

import (
	"fmt"
	"slices"
)

// Traits are facts about the rows of a stream that follow from the plan. Operators use them to keep
// less state and to save exchanges. Except for Changelog, it is always right to know less.
type Traits struct {
	// Changelog reports that some rows are retracted later, because they are no longer part of the
	// result.
	Changelog bool
	// Unique has sets of columns. No two rows that are present at the same time are equal in all
	// columns of a set.
	Unique [][]string
	// Time has columns that hold the event time of a row.
	Time []string
	// TimeKeys has columns whose value determines the event time of a row, such as the end of a window.
	TimeKeys []string
	// Partitioning has, for each column of the stage's key, the columns that hold the same value.
	Partitioning [][]string
	// Firings names the window that may return further results, and the columns by which they differ.
	Firings Firings
}

// Project returns the traits of rows that hold some columns of others, one row for each. names returns
// the names under which they hold a column.
func (t Traits) Project(names func(column string) []string) Traits {
	out := Traits{Changelog: t.Changelog, Firings: t.Firings.project(names)}
	for _, set := range t.Unique {
		var now []string
		for _, c := range set {
			if to := names(c); len(to) > 0 {
				now = append(now, to[0])
			}
		}
		if len(now) == len(set) {
			out.Unique = append(out.Unique, now)
		}
	}
	for _, c := range t.Time {
		out.Time = append(out.Time, names(c)...)
	}
	for _, c := range t.TimeKeys {
		out.TimeKeys = append(out.TimeKeys, names(c)...)
	}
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

// IsUnique reports whether no two rows are equal in all the given columns.
func (t Traits) IsUnique(columns []string) bool {
	return slices.ContainsFunc(t.Unique, func(set []string) bool {
		return !slices.ContainsFunc(set, func(c string) bool { return !slices.Contains(columns, c) })
	})
}

// IsPartitionedBy reports whether the columns hold the key of the stage, so that rows with equal values are in
// the same lane.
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

// AppendOnly returns an error if the rows are a changelog. It is for operators that can only add rows to
// their state.
func (t RowType) AppendOnly() error {
	if !t.Changelog {
		return nil
	}
	return fmt.Errorf("the result %q changes while rows arrive, and this operator can only add rows: put it before %q, "+
		"or use a running aggregate, a join or a top-N; a database table of events can be read with inserts_only", t.From, t.From)
}

// PartitionedBy returns the trait Placed of rows that have the columns of their stage's key under these names.
func PartitionedBy(key []string) [][]string {
	out := make([][]string, len(key))
	for i, c := range key {
		out[i] = []string{c}
	}
	return out
}
