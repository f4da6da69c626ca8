package ledger

import (
	"bytes"
	"context"
	"slices"
)

// Action is the effect of a foreign key on the children of a row.
type Action uint8

// The actions. NO ACTION counts as Restrict, because neither changes a row.
const (
	Restrict Action = iota
	Cascade
	SetNull
)

// ForeignKey is a foreign key with an action. The child must store Columns. If an action can update it, the
// captured table must store all columns.
type ForeignKey struct {
	Child, Parent       int   // in Ledger.Tables
	Columns, References []int // of the child and of the parent
	OnDelete, OnUpdate  Action
	// ChildWeights has a function for each of Columns, and ParentWeights for each of References. They append
	// bytes that are equal exactly if the server matches two values.
	ChildWeights, ParentWeights []Weight
	// Convert returns a non-null value of the parent as Columns[i] would store it.
	Convert func(i int, v Value) Value
}

// Weight appends the form in which a non-null value is compared.
type Weight func(dst []byte, v Value) []byte

func hasNull(row Row, columns []int) bool {
	return slices.ContainsFunc(columns, func(c int) bool { return row[c].Null })
}

// action returns the action that a change triggers.
func (fk *ForeignKey) action(c Change) Action {
	switch {
	case !c.Cascades || c.Table != fk.Parent || c.Before == nil || hasNull(c.Before, fk.References):
		return Restrict
	case c.After == nil:
		return fk.OnDelete
	}
	// InnoDB compares bytes here, so a change of case cascades under any collation.
	for _, column := range fk.References {
		if c.Before[column] != c.After[column] {
			return fk.OnUpdate
		}
	}
	return Restrict
}

// Acts reports whether a change triggers the action of a foreign key, whether or not its row has children.
func (l *Ledger) Acts(c Change) bool {
	for _, fk := range l.ForeignKeys {
		if fk.action(c) != Restrict {
			return true
		}
	}
	return false
}

// appendChildKey appends the key under which foreign key i indexes a child.
func (l *Ledger) appendChildKey(dst []byte, i int, child Row) []byte {
	fk := l.ForeignKeys[i]
	return appendWeights(appendPrefix(dst, childPrefix, i), child, fk.Columns, fk.ChildWeights)
}

// keyOfChildren returns the key under which foreign key i indexes the children of a row.
func (l *Ledger) keyOfChildren(i int, parent Row) []byte {
	fk := l.ForeignKeys[i]
	return appendWeights(appendPrefix(nil, childPrefix, i), parent, fk.References, fk.ParentWeights)
}

func appendWeights(dst []byte, row Row, columns []int, weights []Weight) []byte {
	for k, c := range columns {
		dst = appendDelimited(dst, weights[k], row[c])
	}
	return dst
}

// cause is a change whose cascades are being applied.
type cause struct {
	table         int
	id            []byte
	before, after Row
	parent        *cause // nil for the logged change
}

func (c *cause) change() Change {
	return Change{Table: c.table, Before: c.before, After: c.after, Cascades: true}
}

// involves reports whether a row is already being changed, as when it references itself.
func (c *cause) involves(table int, id []byte) bool {
	for ; c != nil; c = c.parent {
		if c.table == table && bytes.Equal(c.id, id) {
			return true
		}
	}
	return false
}

// cascade applies the actions that a change triggers, depth first.
func (l *Ledger) cascade(ctx context.Context, parent *cause) error {
	for i, fk := range l.ForeignKeys {
		if fk.action(parent.change()) == Restrict {
			continue
		}
		key := l.keyOfChildren(i, parent.before)
		err := l.eachPage(ctx, key, func(ids [][]byte) (bool, error) {
			for some := range slices.Chunk(ids, prefetchKeys) {
				if err := l.changeChildren(ctx, i, parent, key, some); err != nil {
					return false, err
				}
			}
			return true, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// changeChildren applies the action of foreign key i to some rows that its index has under a key.
func (l *Ledger) changeChildren(ctx context.Context, i int, parent *cause, key []byte, ids [][]byte) error {
	fk := l.ForeignKeys[i]
	rows, err := l.load(ctx, fk.Child, ids)
	if err != nil {
		return err
	}
	var expected []Change
	for _, row := range rows {
		if row != nil {
			expected = append(expected, Change{Table: fk.Child, Before: row, After: fk.apply(parent, row), Cascades: true})
		}
	}
	if err := l.Prefetch(ctx, expected); err != nil {
		return err
	}
	writes := l.writes[fk.Child]
	for k, id := range ids {
		if l.writes[fk.Child] != writes { // the cascade of a sibling has come back to this table
			reloaded, err := l.load(ctx, fk.Child, ids[k:k+1])
			if err != nil {
				return err
			}
			rows[k] = reloaded[0]
		}
		row := rows[k]
		if row == nil || hasNull(row, fk.Columns) || !bytes.Equal(key, l.appendChildKey(nil, i, row)) {
			l.State.Delete(key, id)
			continue
		}
		if parent.involves(fk.Child, id) {
			continue
		}
		child := &cause{table: fk.Child, id: id, before: row, after: fk.apply(parent, row), parent: parent}
		if err := l.cascade(ctx, child); err != nil {
			return err
		}
		l.change(fk.Child, id, Emitted{Before: child.before, After: child.after, Derived: true})
		writes++
		if err := l.Yield(ctx); err != nil {
			return err
		}
	}
	return nil
}

// apply returns a child after the action that its parent's change triggers, or nil if that deletes it.
func (fk *ForeignKey) apply(parent *cause, child Row) Row {
	action := fk.action(parent.change())
	if action == Cascade && parent.after == nil {
		return nil
	}
	child = slices.Clone(child)
	for i, c := range fk.Columns {
		switch referenced := fk.References[i]; {
		case action == SetNull || parent.after[referenced].Null:
			child[c] = Value{Null: true}
		case parent.after[referenced] != parent.before[referenced]: // the others keep their own spelling
			child[c] = fk.Convert(i, parent.after[referenced])
		}
	}
	return child
}
