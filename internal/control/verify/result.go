package verify

import (
	"time"

	"github.com/sabot-stream/sabot/connectors/rowhash"
)

// Verdict is the conclusion about a table.
type Verdict string

// The verdicts.
const (
	Equal     Verdict = "equal"
	Different Verdict = "different"
	// Unconfirmed means that rows differ, but the job could not be asked to catch up. They may be
	// changes that it has yet to read. For a view, it may also mean that ties in an order
	// explain all differences.
	Unconfirmed Verdict = "unconfirmed"
	// Skipped means that the destination is not meant to equal the table.
	Skipped Verdict = "skipped"
	Failed  Verdict = "failed"
)

// Result is the outcome of the verification of a table or a view. The source of a view is the
// result of its query in the database, and the view itself is the destination.
type Result struct {
	Mirror  string    `json:"mirror,omitempty"`
	Table   string    `json:"table,omitempty"` // with its schema
	View    string    `json:"view,omitempty"`
	Verdict Verdict   `json:"verdict"`
	Reason  string    `json:"reason,omitempty"` // may be empty if it is Equal or Different
	Began   time.Time `json:"began"`

	Rows      int64 `json:"rows"`         // that the source has, up to where the comparison has ended
	Fetched   int64 `json:"rows_fetched"` // from the source, because checksums have differed
	Differing int   `json:"rows_differing"`
	// Truncated means that the comparison has ended early, because more rows differ than a repair
	// by key takes.
	Truncated bool `json:"truncated,omitempty"`
	// Changing counts the rows that were written during every attempt to compare them.
	Changing    int          `json:"rows_changing"`
	Differences []Difference `json:"differences,omitempty"` // the first few

	table    Table
	findings findings
}

func (r Result) isConclusive() bool { return r.Verdict == Equal || r.Verdict == Different }

// Kind says how a row differs.
type Kind string

// The kinds of differences.
const (
	Missing Kind = "missing" // the destination lacks the row, or some of its copies
	Extra   Kind = "extra"   // the destination has a row, or a copy, that the source lacks
	Changed Kind = "changed"
)

// Difference describes a row that differs. Long values are abbreviated, and a null is nil.
type Difference struct {
	Kind Kind    `json:"kind"`
	Key  []Field `json:"key"` // all columns, if the table has no key
	// These count the rows with that key.
	AtSource      int `json:"at_source"`
	AtDestination int `json:"at_destination"`

	Columns []Mismatch `json:"columns,omitempty"` // only if the kind is Changed
}

// Field is a value in a column.
type Field struct {
	Column string  `json:"column"`
	Value  *string `json:"value"`
}

// Mismatch is a column with different values.
type Mismatch struct {
	Column      string  `json:"column"`
	Source      *string `json:"source"`
	Destination *string `json:"destination"`
}

// describe returns the difference between two sightings.
func describe(t rowhash.Table, source, destination *sighting) Difference {
	d := Difference{Kind: Changed, AtSource: source.copies, AtDestination: destination.copies}
	values := source.values
	if source.copies > destination.copies {
		d.Kind = Missing
	} else if source.copies < destination.copies {
		d.Kind, values = Extra, destination.values
	}
	key := t.Key
	if len(key) == 0 {
		key = t.All()
	}
	for _, i := range key {
		d.Key = append(d.Key, Field{t.Columns[i].Name, values[i]})
	}
	if d.Kind != Changed {
		return d
	}
	for i, f := range t.Columns {
		if a, b := source.values[i], destination.values[i]; (a == nil) != (b == nil) || (a != nil && *a != *b) {
			d.Columns = append(d.Columns, Mismatch{f.Name, a, b})
		}
	}
	return d
}

// conclude returns the result for a table, given the findings and the error of its comparison.
func conclude(t Table, began time.Time, f findings, err error) Result {
	r := Result{Mirror: t.Mirror, Table: t.Name(), Began: began, Rows: f.rows, Fetched: f.fetched,
		Differing: len(f.differing), Truncated: f.isTruncated, Changing: f.changing, Differences: f.details,
		table: t, findings: f}
	switch {
	case err != nil:
		r.Verdict, r.Reason = Failed, explain(err)
	case r.Differing == 0:
		r.Verdict = Equal
	case f.stopped != nil:
		r.Verdict, r.Reason = Unconfirmed, explain(f.stopped)
	default:
		r.Verdict = Different
	}
	return r
}
