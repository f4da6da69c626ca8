package plan

import (
	"slices"
	"time"
)

// KindMatch is the kind of a node with a MatchSpec.
const KindMatch NodeKind = "match"

// MatchSpec describes row pattern recognition, which is MATCH_RECOGNIZE in SQL:2016. The result has
// one row for each match, with the key and the measures. Column names must be spelled exactly.
type MatchSpec struct {
	By      []Order `json:"by,omitempty"` // empty: by event time
	Pattern Pattern `json:"pattern"`
	// Within admits only rows that are less than this after the first row of the match. It measures
	// the first sort column, which must be an ascending timestamp. If it is 0, there is no limit.
	Within       time.Duration `json:"within,omitempty"`
	Skip         Skip          `json:"skip,omitempty"`
	SkipVariable string        `json:"skip_variable,omitempty"` // of SkipToFirst and SkipToLast

	// Define has conditions over the current row and the Operands, each with the Name of its variable.
	// A variable without a condition matches every row.
	Define []Expr `json:"define,omitempty"`
	// Operands are values of the match so far, including the current row. Their only aggregates are
	// count, sum, min and max, without options.
	Operands []MatchValue `json:"operands,omitempty"`
	Measures []MatchValue `json:"measures,omitempty"`

	// FollowsTime promises that the first sort column is the event time plus a constant.
	FollowsTime bool `json:"follows_time,omitempty"`
}

// Skip says where the search resumes after a match.
type Skip string

// The options of AFTER MATCH SKIP.
const (
	SkipPastLastRow Skip = ""
	SkipToNextRow   Skip = "next row"
	SkipToFirst     Skip = "first"
	SkipToLast      Skip = "last"
)

// Pattern is a regular expression over rows. Exactly one of its first three fields is set.
type Pattern struct {
	Variable string      `json:"variable,omitempty"`
	Sequence []Pattern   `json:"sequence,omitempty"`
	Choice   []Pattern   `json:"choice,omitempty"` // earlier alternatives are preferred
	Repeat   *Quantifier `json:"repeat,omitempty"` // nil: exactly once
}

// Quantifier says how often a pattern repeats.
type Quantifier struct {
	Min       int  `json:"min,omitempty"`
	Max       int  `json:"max,omitempty"`       // 0: unbounded
	Reluctant bool `json:"reluctant,omitempty"` // fewer repetitions are preferred
}

// MatchValue is a value that is computed from the rows of a match.
type MatchValue struct {
	// Agg is an aggregate, whose columns are among Args, or else FirstValueFunc or LastValueFunc. These
	// two skip N rows and return an input column, or null if there is no such row. Without a column,
	// they return whether the row exists.
	Agg
	Variable string `json:"variable,omitempty"` // only its rows count; empty: all rows of the match
	// Prev moves back from the selected row by this many rows of the key, even out of the match.
	Prev int    `json:"prev,omitempty"`
	Args []Expr `json:"args,omitempty"` // named expressions over the input columns
}

// ClassifierColumn is a pseudo-column for measures: the name of the variable that a row has matched.
const ClassifierColumn = "classifier()"

// IsOfLastRow reports whether v is a column of the last row of the match.
func (v MatchValue) IsOfLastRow() bool {
	return v.Func == LastValueFunc && v.Variable == "" && v.N == 0 && v.Prev == 0 && v.Column != ""
}

// Reads returns the input columns that the order, the conditions and the measures read, sorted.
func (s *MatchSpec) Reads() (columns []string) {
	for _, o := range s.By {
		columns = append(columns, o.Column)
	}
	for _, e := range s.Define {
		columns = e.columns(columns)
	}
	for _, v := range slices.Concat(s.Operands, s.Measures) {
		if v.Func.IsNavigation() && v.Column != "" {
			columns = append(columns, v.Column)
		}
		for _, e := range v.Args {
			columns = e.columns(columns)
		}
	}
	slices.Sort(columns)
	return slices.DeleteFunc(slices.Compact(columns), func(c string) bool {
		return c == ClassifierColumn || slices.ContainsFunc(s.Operands, func(v MatchValue) bool { return v.Name == c })
	})
}
