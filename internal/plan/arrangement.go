package plan

import (
	"maps"
	"slices"
)

// Arrangement is an index that belongs to a job, and not to one of its statements (McSherry et al., "Shared
// Arrangements", VLDB 2020). It holds the rows of a table by some key. Each statement that uses it stores its whole
// definition, so any of them may be removed.
//
// A DeltaJoin also uses the type for the indexes of its statement's own intermediate results. These have only a
// Key and Columns.
type Arrangement struct {
	Table  string `json:",omitzero"` // as in Scan
	Filter []Expr `json:",omitzero"` // conjuncts
	Key    []string
	// Computed has the columns of the key that the table lacks. Their names are digests of their expressions.
	Computed []Expr `json:",omitzero"`
	// Strict has the columns in which a bad value rejects its row for all users. A bad value in any other
	// column concerns only the statements that read it.
	Strict map[string]TableColumn
	// Columns has the stored columns, including the key.
	Columns map[string]TableColumn
	// IsTable is set if the index is the captured table itself, which the job stores by its primary key anyway.
	IsTable bool `json:",omitzero"`

	// The job sets these when it creates the arrangement.
	Name     string
	Revision int
	Source   string `json:",omitzero"` // the source whose stored rows it was built from; empty: its revision's
}

// Shape identifies the rows and the key of an arrangement. Only the columns of a shape may vary.
func (a *Arrangement) Shape() string { return Hash(a.Table, a.Filter, a.Key, a.Strict, a.IsTable) }

// Covers reports whether a has the rows and the columns of another arrangement.
func (a *Arrangement) Covers(wanted *Arrangement) bool {
	for name, column := range wanted.Columns {
		if a.Columns[name] != column {
			return false
		}
	}
	return a.Shape() == wanted.Shape()
}

// Reads returns the columns that a reads of its table.
func (a *Arrangement) Reads() map[string]TableColumn {
	all := maps.Clone(a.Columns)
	maps.Copy(all, a.Strict)
	maps.DeleteFunc(all, func(name string, _ TableColumn) bool { return a.computes(name) })
	return all
}

func (a *Arrangement) computes(column string) bool {
	return slices.ContainsFunc(a.Computed, func(e Expr) bool { return e.Name == column })
}

// KeyOperands returns the columns of the table that make up the key.
func (a *Arrangement) KeyOperands() []string {
	operands := slices.DeleteFunc(slices.Clone(a.Key), a.computes)
	for _, e := range a.Computed {
		operands = append(operands, e.Columns()...)
	}
	return operands
}
