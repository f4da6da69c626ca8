package mysql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/ledger"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
)

// tracking is the plan of a table's ledger. It stays the same until the catalog is read again.
type tracking struct {
	ancestry  *ancestry
	relations []*relation // as in ancestry.nodes
	ledger    *ledger.Ledger
	shape     string // as in progress

	copyOrder        []int // indexes of relations
	hasCycle         bool
	dependsOnPadding bool // a foreign key joins a char and a varchar, so row formats matter
	isChunkable      bool // all of these relations are
	// underivable is the reason that the ledger cannot derive the effects of any cascade, and staleColumn the
	// same for one that updates rows. They are nearly always empty.
	underivable, staleColumn string
}

// isMultiset reports whether the job tracks all rows of a table that has no key.
func (t *table) isMultiset() bool { return t.keepsTable() && len(t.catalog.Key) == 0 }

// track plans the ledger of a table that has adopted its catalog. It adds writers for the columns that the
// ledger needs, and the job does not read.
func (f *feed) track(t *table) {
	a := &ancestry{nodes: []*ancestor{{Table: t.catalog}}}
	if t.keepsTable() {
		a = ancestryOf(t.catalog)
	}
	t.tracking = tracking{ancestry: a, ledger: &ledger.Ledger{State: t.State, Progress: &t.at.Ledger}}
	t.copyOrder, t.hasCycle = a.copyOrder()
	t.ledger.Emit = func(e ledger.Emitted) { f.emit(t, e) }
	t.ledger.Yield = func(ctx context.Context) error {
		f.countWrite()
		return f.yield(ctx)
	}

	var shape []any
	for i, n := range a.nodes {
		r, stored := &t.relation, t.storedColumns()
		if i > 0 {
			r = &relation{index: i, catalog: n.Table, rowLimit: t.rowLimit}
			stored = r.read(n.columns...)
			if n.isChild {
				r.keyAt = r.read(n.Key...)
			} else {
				stored = nil
			}
		}
		described := describeRows(r, stored, (i == 0 && t.isMultiset()) || (n.isChild && len(n.Key) == 0))
		t.relations, t.ledger.Tables = append(t.relations, r), append(t.ledger.Tables, described)
		if i > 0 || stored != nil || described.Multiset {
			shape = append(shape, n.Name, n.isChild && len(n.Key) > 0, described.Multiset)
		}
		if n.isChild {
			shape = append(shape, n.Key)
		}
	}
	for _, fk := range a.keys {
		shape = append(shape, fk.child, fk.parent, fk.Columns, fk.References, fk.OnDelete, fk.OnUpdate)
		shape = append(shape, t.trackForeignKey(fk))
	}
	if p := t.partitioning(); p != nil {
		shape = append(shape, p.Column, p.Function)
	}
	if shape != nil {
		t.shape = fmt.Sprintf("%016x", xxh3.HashString(strings.ToLower(fmt.Sprintln(shape...))))
	}
	if fk := a.racingKey(); fk != nil {
		t.underivable = fmt.Sprintf("a cascade may have changed its rows, and foreign key %s sets a column to null that "+
			"another foreign key uses", fk.Name)
	}
	for _, name := range a.updatedColumns() {
		if t.feedsGenerated(name) {
			t.staleColumn = "a cascade has changed column " + name + ", on which a generated column may depend"
		}
	}
	t.isChunkable = true
	for _, i := range t.copyOrder {
		t.isChunkable = t.isChunkable && t.relations[i].hasRanges()
	}
	t.ledger.Init()
}

// storedColumns returns the cells of the table's own rows that its ledger stores. It returns nil if the ledger
// never has to find a row by its values.
func (t *table) storedColumns() []int {
	stored := t.read(t.ancestry.nodes[0].columns...)
	if p := t.partitioning(); p != nil {
		stored = slices.Concat(stored, t.keyAt, t.read(p.Column))
	}
	// A derived update needs the whole row, and so does the deletion of a row without a key.
	if stored != nil && (t.isMultiset() || t.ancestry.updatedColumns() != nil) {
		return t.allCells()
	}
	return stored
}

func (r *relation) allCells() (all []int) {
	for c := range r.writers {
		all = append(all, c)
	}
	return all
}

// describeRows describes a relation to the ledger, and sets relation.oldAt.
func describeRows(r *relation, stored []int, isMultiset bool) *ledger.Table {
	described := &ledger.Table{Key: r.keyAt, Multiset: isMultiset}
	for c, w := range r.writers {
		described.Columns = append(described.Columns,
			ledger.Column{Name: strings.ToLower(w.Name), Stored: slices.Contains(stored, c), Identity: w.AppendIdentity})
	}
	r.oldAt = slices.Clone(r.keyAt)
	if isMultiset {
		r.oldAt = r.allCells()
	}
	return described
}

// trackForeignKey adds a foreign key to the ledger, and returns the collations and paddings by
// which it matches rows.
func (t *table) trackForeignKey(fk ancestorKey) (rules []string) {
	child, parent := t.relations[fk.child], t.relations[fk.parent]
	key := &ledger.ForeignKey{Child: fk.child, Parent: fk.parent, OnDelete: fk.OnDelete, OnUpdate: fk.OnUpdate}
	key.Columns, key.References = child.read(fk.Columns...), parent.read(fk.References...)
	parent.oldAt = append(parent.oldAt, key.References...)
	var writers []*column.Writer
	for i, c := range key.Columns {
		w, referenced := child.writers[c], parent.writers[key.References[i]]
		writers, rules = append(writers, w), append(rules, w.Collation)
		if w.DependsOnPadding(referenced) {
			t.dependsOnPadding = true
			if size := max(w.FixedBytes, referenced.FixedBytes); size > 0 {
				rules = append(rules, fmt.Sprint(size))
			}
		}
		ofChild, ofParent := w.Weights(referenced)
		key.ChildWeights, key.ParentWeights = append(key.ChildWeights, ofChild), append(key.ParentWeights, ofParent)
		if _, isExact := w.AppendWeight(nil, column.Cell{}); !isExact {
			t.underivable = fmt.Sprintf("foreign key %s may have changed its rows, and matches them by the collation %s, "+
				"which is not implemented", fk.Name, w.Collation)
		}
	}
	key.Convert = func(i int, v column.Cell) column.Cell {
		return writers[i].Inherit(parent.writers[key.References[i]], v)
	}
	t.ledger.ForeignKeys = append(t.ledger.ForeignKeys, key)
	return rules
}

// partitioning returns nil unless the ledger can delete the rows of the table's partitions.
func (t *table) partitioning() *server.Partitioning {
	if !t.keepsTable() {
		return nil
	}
	return t.catalog.Partitioning
}

// applyRow applies a change from the log or the spool.
func (f *feed) applyRow(ctx context.Context, t *table, c ledger.Change) error {
	t.commitTime = c.Time
	defer func() { t.commitTime = 0 }()
	f.countWrite()
	if t.insertsOnly {
		f.appendEvent(t, c.After)
		return nil
	}
	if !t.hasRowsOf(c.Table) {
		return nil
	}
	if t.ledger.Acts(c) {
		if t.underivable != "" {
			return f.abandon(t, connectors.Incomplete, t.underivable)
		}
		if t.isSpoiledBy(c) {
			t.at.Single = true
			f.copyAgain(t, "a cascade may have reached rows that its copy has yet to read")
			return nil
		}
	}
	t.at.Mixed = t.at.Mixed || (t.at.Phase == copying && c.Table == 0)
	t.derivedUpdate = false
	switch err := t.ledger.Apply(ctx, c); {
	case errors.Is(err, ledger.ErrMissing) && t.at.Phase == complete:
		return f.abandon(t, connectors.Incomplete, fmt.Sprintf("table %s has no key, and %v", t.relations[c.Table].catalog.Name, err))
	case errors.Is(err, ledger.ErrMissing): // the copy has that row in doubt, and reads it again
	case err != nil:
		return err
	case t.derivedUpdate && t.staleColumn != "":
		return f.abandon(t, connectors.Incomplete, t.staleColumn)
	}
	return nil
}

// emit implements ledger.Ledger.Emit.
func (f *feed) emit(t *table, e ledger.Emitted) {
	t.derivedUpdate = t.derivedUpdate || (e.Derived && e.After != nil)
	if e.Before != nil && e.After != nil && t.keepsKey(e.Before, e.After) {
		f.appendRow(t, connectors.OpUpdate, e.After, e.ID)
		return
	}
	if e.Before != nil {
		f.appendRow(t, connectors.OpDelete, e.Before, e.ID)
	}
	if e.After != nil {
		f.appendRow(t, t.insertion(), e.After, e.ID)
	}
}

// keepsKey reports whether the job takes two rows for versions of the same one.
func (t *table) keepsKey(before, after []column.Cell) bool {
	if t.isMultiset() {
		return t.numbersRows(t.catalog)
	}
	return !slices.ContainsFunc(t.keyAt, func(c int) bool { return before[c] != after[c] })
}

// insertion returns the operation for an insert in the log. A copy may have returned the row
// already, and so may the refresh or the repair for which the insert has waited.
func (t *table) insertion() string {
	if (t.at.Phase != complete || t.spools()) && !t.isMultiset() {
		return connectors.OpUpdate
	}
	return connectors.OpInsert
}

// drain applies the spooled changes with numbers below end.
func (f *feed) drain(ctx context.Context, t *table, end int64) error {
	return t.ledger.Drain(ctx, end, func(c ledger.Change) error {
		t.doubts.note(t, c)
		return f.applyRow(ctx, t, c)
	})
}
