package operator

import (
	"fmt"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Features is a set of optional behaviors of an operator. None of them changes its results or its
// stored state. A Kind declares which it supports, and the planner's rules choose among them.
type Features uint16

// Capabilities that upstream operators can use.
const (
	ConsumesDictionaries Features = 1 << iota // accepts dictionary-encoded strings
	ForwardsDictionaries                      // accepts them, and may pass them to its output
	Prefilters                                // implements RuntimeFilter
)

// Optimizations that a rule may enable in Hints.
const (
	EmitDictionaries Features = 1 << (iota + 8) // of a source: strings may stay dictionary-encoded
	MaterializeLate                             // apply Lane.Filter before building output rows
	IndexLazily                                 // keep short-lived rows in their batches until they are probed
	SliceWindows                                // aggregate each row into one pane, not into all of its windows
	PreAggregate                                // of a KeyBy: send partial aggregates to other workers
)

// Has reports whether f contains any of the given features.
func (f Features) Has(x Features) bool { return f&x != 0 }

// Optimizable is a Kind whose operators support features.
type Optimizable interface {
	// Features returns the features that a bound node supports.
	Features(n *Node) Features
}

// Hints holds the planner's decisions for one node. The zero value selects the general code paths.
type Hints struct {
	Enabled Features
	Where   *plan.Expr // a source may skip rows that fail this predicate; nil: none
	Limit   *Limit     // a window may drop results beyond this limit; nil: none
}

// Limit is a top-N pushed down into a window. Each lane applies it to its own keys, so most results are
// neither built nor shuffled.
type Limit struct {
	N          int
	By         string // an aggregate of the window
	Descending bool
	NullsFirst bool
}

func (l *Limit) String() string {
	order := ""
	if l.Descending {
		order = " desc"
	}
	return fmt.Sprintf("the top %d of each window by %s%s", l.N, l.By, order)
}

// Screen is implemented by operators that may discard a row without using all of its columns.
type Screen interface {
	// Discards reports whether the operator would discard the only row of b, whatever values stood in
	// place of b.Invalid. Such a row is not a failure.
	Discards(b *batch.Batch) bool
}

// RuntimeFilter is implemented by operators that discard many rows based on a few columns, such as a
// top-N. A join upstream applies it before copying the other columns.
//
// Batches that built their columns on demand would make this interface unnecessary, but every
// operator and connector reads columns directly.
type RuntimeFilter interface {
	// FilterColumns returns the indices of the input columns that Prefilter reads.
	FilterColumns() []int
	// Prefilter appends the selected rows of b that the operator needs to dst, in ascending order. The
	// caller must pass them to Batch before it calls Prefilter again. Unread columns of b may be nil.
	Prefilter(b *batch.Batch, dst []int32) []int32
}
