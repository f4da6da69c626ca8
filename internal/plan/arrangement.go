package plan

import (
	"maps"
	"slices"
	"strings"
)

// Arrangement is an index that belongs to a job, and not to one of its statements (McSherry et al., "Shared
// Arrangements", VLDB 2020). It holds the rows of a table, or of a join of two other arrangements. Each statement
// that uses it stores its whole definition, so any of them may be removed.
type Arrangement struct {
	Table  string      `json:",omitzero"` // as in Scan
	Join   *SharedJoin `json:",omitzero"` // names the columns as JoinedName does
	Filter []Expr      `json:",omitzero"` // conjuncts
	Key    []string
	// Computed has the columns of the key that the input lacks. Their names are digests of their expressions.
	Computed []Expr `json:",omitzero"`
	// Strict has the columns in which a bad value rejects its row for all users. A bad value in any other
	// column concerns only the statements that read it.
	Strict map[string]TableColumn
	// Columns has the stored columns, including the key.
	Columns map[string]TableColumn
	// Level is the number of shared joins that a change may pass before it reaches this arrangement or one that
	// it is joined with. Those are all in one stage, so only equal levels keep the stages free of
	// cycles. It may exceed the true number, so that joins whose other inputs have different depths
	// can share the arrangement.
	Level int `json:",omitzero"`

	// The job sets these when it creates the arrangement.
	Name     string
	Revision int
	Source   string `json:",omitzero"` // the source whose stored rows it was built from; empty: its revision's
}

// SharedJoin is an inner, left, full, semi or anti join on the keys of two arrangements, which may be the same.
// It has no state of its own.
type SharedJoin struct {
	Kind   JoinKind
	Inputs [2]*Arrangement
}

// Arrangements returns the inputs of a join, and all arrangements that they are computed from.
func (j *SharedJoin) Arrangements() (all []*Arrangement) {
	for _, in := range j.Inputs {
		if in.Join != nil {
			all = append(all, in.Join.Arrangements()...)
		}
		all = append(all, in)
	}
	return all
}

// Shape identifies the rows and the key of an arrangement. Only the columns and the level of a
// shape may vary.
func (a *Arrangement) Shape() string { return Hash(a.input(), a.Filter, a.Key, a.Strict) }

// input identifies the rows before the filter.
func (a *Arrangement) input() string {
	if a.Join == nil {
		return a.Table
	}
	return Hash(a.Join.Kind, a.Join.Inputs[0].Shape(), a.Join.Inputs[1].Shape())
}

// Covers reports whether a has the rows and the columns of another arrangement, at any level.
func (a *Arrangement) Covers(wanted *Arrangement) bool {
	for name, column := range wanted.Columns {
		if a.Columns[name] != column {
			return false
		}
	}
	return a.Shape() == wanted.Shape()
}

// Reads returns the columns that a reads of its table or its join.
func (a *Arrangement) Reads() map[string]TableColumn {
	all := maps.Clone(a.Columns)
	maps.Copy(all, a.Strict)
	maps.DeleteFunc(all, func(name string, _ TableColumn) bool { return a.computes(name) })
	return all
}

func (a *Arrangement) computes(column string) bool {
	return slices.ContainsFunc(a.Computed, func(e Expr) bool { return e.Name == column })
}

// KeyOperands returns the columns of the input that make up the key.
func (a *Arrangement) KeyOperands() []string {
	operands := slices.DeleteFunc(slices.Clone(a.Key), a.computes)
	for _, e := range a.Computed {
		operands = append(operands, e.Columns()...)
	}
	return operands
}

// Origin returns the ID of the table from which a column of the input of a comes, and its name there. The ID is
// empty for a computed key.
func (a *Arrangement) Origin(column string) (table, name string) {
	for a.Join != nil && !a.computes(column) {
		var side int
		side, column = CutJoinedName(column)
		a = a.Join.Inputs[side]
	}
	if a.computes(column) {
		return "", column
	}
	return a.Table, column
}

// Name returns the name of the operator of a join whose arrangements are named.
func (j *SharedJoin) Name() string {
	return "join." + Hash(j.Kind, j.Inputs[0].Name, j.Inputs[1].Name)
}

// SideNames qualify the columns of the inputs of the joins that SQL adds.
var SideNames = [2]string{"left", "right"}

// JoinedName returns the name that a column of an input has in the result of a shared join.
func JoinedName(side int, column string) string { return SideNames[side] + "_" + column }

// CutJoinedName is the inverse of JoinedName.
func CutJoinedName(name string) (side int, column string) {
	qualifier, column, _ := strings.Cut(name, "_")
	return slices.Index(SideNames[:], qualifier), column
}

// Outputs returns the columns of the result of a join, as expressions over its inputs.
func (j *SharedJoin) Outputs() (columns []Expr) {
	for side, in := range j.Inputs {
		if side == 1 && (j.Kind == SemiJoin || j.Kind == AntiJoin) {
			break
		}
		for _, name := range slices.Sorted(maps.Keys(in.Columns)) {
			columns = append(columns, Col(SideNames[side]+"."+name).As(JoinedName(side, name)))
		}
	}
	return columns
}
