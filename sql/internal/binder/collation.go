package binder

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
)

// A string that derives from no string column, such as the result of ->>, has the default collation of
// its database. A statement has that default if its tables come from databases that agree on it.

// defaultCollation returns the only default other than Sabot's, or "".
func (b *Binder) defaultCollation() string {
	others := slices.DeleteFunc(slices.Clone(b.collations), func(name string) bool { return name == "" })
	if len(others) != 1 {
		return ""
	}
	return others[0]
}

func lacksCollation(t arrow.DataType) bool {
	return types.Contains(t, func(leaf arrow.DataType) bool { return types.IsText(leaf) && types.Collation(leaf) == "" })
}

// withDefaultCollation gives a computed string the default collation. It leaves constants, which adapt
// to other operands, and whatever reads a string of another origin, such as a file.
func (b *Binder) withDefaultCollation(e plan.Expr) plan.Expr {
	if b.defaultCollation() == "" || e.Op == plan.OpCol {
		return e
	}
	// A row keeps its form, by which comparisons and casts recognize it.
	if t := b.typeOrNull(e); !lacksCollation(t) || t.ID() == arrow.STRUCT {
		return e
	}
	columns := e.Columns()
	isForeign := func(column string) bool { return len(b.collations) > 1 && lacksCollation(b.Type(column)) }
	if len(columns) == 0 || slices.ContainsFunc(columns, isForeign) {
		return e
	}
	return plan.Cast(e, b.withCollation(b.MustTypeOf(e)))
}

// collatedType gives the type of a column of UNION or VALUES the default collation, if no other can be meant.
func (b *Binder) collatedType(t arrow.DataType) arrow.DataType {
	if len(b.collations) != 1 || b.defaultCollation() == "" || !lacksCollation(t) {
		return t
	}
	return b.withCollation(t)
}

func (b *Binder) withCollation(t arrow.DataType) arrow.DataType {
	return types.MapLeaves(t, func(leaf arrow.DataType) arrow.DataType {
		if lacksCollation(leaf) {
			return types.WithCollation(leaf, b.defaultCollation())
		}
		return leaf
	})
}

// isDefaultCollation reports whether e is a cast that only adds the default collation.
func (b *Binder) isDefaultCollation(e plan.Expr) bool {
	if b.defaultCollation() == "" || e.Op != plan.OpCast || !lacksCollation(b.typeOrNull(e.Args[0])) {
		return false
	}
	return e.Type == types.ArrowName(b.withCollation(b.MustTypeOf(e.Args[0])))
}
