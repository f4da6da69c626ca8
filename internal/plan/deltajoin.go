package plan

import (
	"strconv"
	"strings"
)

// DeltaJoin is a join of several indexes that has no state of its own; see package arrange. Its inputs form a
// tree. The first is the root, the facts. Each of the others, the dimensions, follows its parent, and is looked up
// by columns of that parent.
type DeltaJoin struct {
	Inputs []JoinInput
}

// JoinInput is a node of the tree of a DeltaJoin.
type JoinInput struct {
	Index   *Arrangement
	Columns []string // the columns of Index that the join reads, in ascending order
	// Filter has conjuncts over Columns that cannot fail. It drops rows early, which later filters would drop anyway.
	Filter []Expr `json:",omitzero"`

	// The remaining fields describe a dimension.
	Kind       JoinKind `json:",omitzero"` // inner, left, semi or anti
	Parent     int      `json:",omitzero"`
	References []string `json:",omitzero"` // the columns of the parent that must equal the key of Index
	// Referrers has the rows of the parent by References, with the key of the parent's Index. No two of its
	// distinct rows may have the same value of that key. It is nil if that key is References.
	//
	// It must have all rows of the parent's Index at each barrier, so both must be fed by the same operator.
	Referrers *Arrangement `json:",omitzero"`
}

// EmitsColumns reports whether the result of the join has the Columns of the input.
func (in JoinInput) EmitsColumns() bool { return in.Kind != SemiJoin && in.Kind != AntiJoin }

// Arrangements returns the indexes that a join reads, with repetitions.
func (j *DeltaJoin) Arrangements() (all []*Arrangement) {
	for _, in := range j.Inputs {
		all = append(all, in.Index)
		if in.Referrers != nil {
			all = append(all, in.Referrers)
		}
	}
	return all
}

// Name identifies a join whose arrangements are named.
func (j *DeltaJoin) Name() string { return "join." + Hash(j) }

// JoinedName returns the name that a column of an input has in the result of a delta join.
func JoinedName(input int, column string) string { return "t" + strconv.Itoa(input) + "_" + column }

// CutJoinedName is the inverse of JoinedName.
func CutJoinedName(name string) (input int, column string) {
	qualifier, column, _ := strings.Cut(name, "_")
	input, _ = strconv.Atoi(qualifier[1:])
	return input, column
}

// CauseColumn says why a row passes the operators of a delta join. If it is positive, it is the position of a
// dimension that has changed.
const CauseColumn = "_cause"

// DeltaSpec is the place of an operator in a delta join.
type DeltaSpec struct {
	Position int      `json:"position"` // of the input whose index it reads, in DeltaJoin.Inputs
	How      JoinKind `json:"how,omitzero"`
}

// IndexReadSpec describes an operator of a delta join that reads an index, its first input.
type IndexReadSpec struct {
	Kind NodeKind // KindChangedKeys, KindReferrers, KindFacts or KindDeltaJoin
	DeltaSpec
	Columns []Expr // of the index, under their new names
}

// ImportSpec stands for some columns of an arrangement or a captured table in later stages.
type ImportSpec struct {
	Columns []Expr
	Lenient []string // as in CarrySpec
}

// ArrangeSpec stores rows by their key.
type ArrangeSpec struct {
	IsShared bool // it belongs to the job, and its name identifies its rows; see Arrangement
}

// JoinedSpec ends a delta join.
type JoinedSpec struct{}

func (s IndexReadSpec) describe(n *Node) {
	n.Kind, n.Delta, n.Project = s.Kind, &s.DeltaSpec, s.Columns
}
func (s ImportSpec) describe(n *Node)  { n.Kind, n.Project, n.Carry = KindImport, s.Columns, s.Lenient }
func (s ArrangeSpec) describe(n *Node) { n.Kind, n.IsShared = KindArrange, s.IsShared }
func (JoinedSpec) describe(n *Node)    { n.Kind = KindJoined }

// Imported returns the arrangement or captured table that an import stands for, or that an operator of a delta
// join reads. It returns nil for any other node.
func (p *Plan) Imported(n *Node) *Node {
	if n.Delta == nil && n.Kind != KindImport {
		return nil
	}
	for n.Kind != KindArrange && n.Normalize == nil && len(n.Inputs) > 0 {
		n = p.Nodes[n.Inputs[0]]
	}
	return n
}
