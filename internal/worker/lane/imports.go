package lane

import (
	"fmt"
	"slices"
	"sync"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/worker/exchange"
	"github.com/sabot-stream/sabot/objstate"
)

// The operators of a delta join read the tables of earlier stages. The coordinator gives such stages the same
// partitions, so a lane finds the owner of its keys in its own group, and shares its runs. A task of a later
// wave runs after the owner's task has ended. It reads the segments of that task instead; see
// checkpoint.AddUncommitted.
//
// A reader may wait for the owner to pass a barrier. That cannot deadlock, because only the stages of a delta join
// send rows to a reader, and the barriers of its indexes depend on none of these.

// exportedTable is the table of an operator, as the lanes of later stages see it. It is safe for concurrent use.
type exportedTable struct {
	*objstate.Export
	name  string
	state *operatorState // only its lane may use it

	mu     sync.Mutex
	passed exchange.Snapshot
	next   chan struct{} // closed when passed changes; nil without waiters
	// spilled has the segments that the table has spilled for the snapshot spilledFor.
	spilled    []objstate.Ref
	spilledFor exchange.Snapshot
}

// pass wakes the readers once the owner has frozen the table for a barrier.
func (t *exportedTable) pass(n exchange.Snapshot) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.passed = n
	if t.state.spilledFor == n {
		t.spilled, t.spilledFor = spilledRefs(t.state.spilled, t.name), n
	}
	if t.next != nil {
		close(t.next)
		t.next = nil
	}
}

// awaited returns nil if the owner has passed a later barrier than the given one. Otherwise it returns a channel
// that is closed when the owner has.
func (t *exportedTable) awaited(passed exchange.Snapshot) <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.passed > passed {
		return nil
	}
	if t.next == nil {
		t.next = make(chan struct{})
	}
	return t.next
}

// spills returns the segments of the last snapshot that the owner has passed, and for which it had spilled.
func (t *exportedTable) spills() ([]objstate.Ref, exchange.Snapshot) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.spilled, t.spilledFor
}

// importedTable implements operator.ImportedTable.
type importedTable struct {
	lane   *lane
	store  *objstate.Store // nil until the operator opens
	owner  *planner.Node
	strict []string
	// owners has the lanes that own its keys. It is empty in a task of a later wave.
	owners []*exportedTable

	versions *objstate.Import // nil until Describe
	isOpen   bool
	hasStep  bool // versions has the changes for the next barrier
	// lastSpills has the segments that the owners have spilled for the last barrier, which may not be committed.
	lastSpills []objstate.Ref
}

// importTables sets lane.imports. The lanes of earlier stages must have been wired, and not started.
func (b *builder) importTables(st *planner.Stage, l *lane) (err error) {
	for _, n := range st.Nodes {
		if n.Spec.Delta == nil {
			continue
		}
		if l.imports == nil {
			l.imports = map[*planner.Node]*importedTable{}
		}
		if l.imports[n], err = b.importedTable(n, l); err != nil {
			return InOperator(n.Spec.Name, err)
		}
	}
	return nil
}

// importedTable returns the table that an operator of a delta join reads in a lane.
func (b *builder) importedTable(n *planner.Node, l *lane) (*importedTable, error) {
	g := b.opt.Graph
	imported := g.Plan.Imported(n.Spec)
	t := &importedTable{lane: l, owner: g.Nodes[imported.ID]}
	var spec *plan.Node
	for spec = n.Spec; spec.Kind != plan.KindImport; {
		spec = g.Plan.Nodes[spec.Inputs[0]]
	}
	for _, e := range spec.Project {
		if !slices.Contains(spec.Carry, e.Column) {
			t.strict = append(t.strict, e.Column)
		}
	}
	if checkpoint.InWaves(b.manifest) {
		return t, nil
	}
	missing := totalWidth(l.ranges)
	for _, other := range b.set.keyed {
		if other.stage != t.owner.Stage {
			continue
		}
		if shared := totalWidth(intersectRanges(other.ranges, l.ranges)); shared > 0 {
			t.owners, missing = append(t.owners, other.export(imported.Name)), missing-shared
		}
	}
	if missing > 0 {
		return nil, base.WithKind(base.Internal, fmt.Errorf("the group lacks some partitions of %q", imported.Name))
	}
	return t, nil
}

// intersectRanges returns the hashes that two ascending lists of ranges have in common.
func intersectRanges(a, b []rowkey.Range) (common []rowkey.Range) {
	for _, x := range a {
		for _, y := range b {
			if both := x.Intersect(y); !both.Empty() {
				common = append(common, both)
			}
		}
	}
	return common
}

func totalWidth(ranges []rowkey.Range) (hashes uint64) {
	for _, r := range ranges {
		hashes += r.Hi - r.Lo
	}
	return hashes
}

// export returns the table of one of the lane's operators. The lane must not have started.
func (l *lane) export(name string) *exportedTable {
	for _, t := range l.exports {
		if t.name == name {
			return t
		}
	}
	n := l.nodeNamed(name)
	t := &exportedTable{Export: n.op.(operator.Exporter).Export(), name: name, state: n.state.(*operatorState)}
	l.exports = append(l.exports, t)
	return t
}

// Describe implements operator.ImportedTable. It may be called only once.
func (t *importedTable) Describe(columns []string) (rows operator.StoredRows, isSingleRow bool, err error) {
	kind, _ := operators.KindOf(t.owner.Spec) // binding has checked it
	exportable, ok := kind.(operator.Exportable)
	if !ok {
		return nil, false, base.WithKind(base.Internal, fmt.Errorf("%q is not an index", t.owner.Spec.Name))
	}
	spec, rows, err := exportable.Exported(&t.owner.Node, columns, t.strict)
	if err != nil {
		return nil, false, err
	}
	var exports []*objstate.Export
	for _, owner := range t.owners {
		exports = append(exports, owner.Export)
	}
	t.versions = t.store.Import(spec, exports, t.oldSegments)
	return rows, spec.SingleRow, nil
}

// oldSegments returns the segments that the table had at the last barrier of the lane.
func (t *importedTable) oldSegments() objstate.Version {
	manifest := t.lane.spiller.manifest.Load()
	committed, spilled := version(manifest, t.owner.Stage, t.lane.ranges), t.lastSpills
	if len(spilled) == 0 || manifest.Epoch >= uint64(t.lane.passed) {
		return committed
	}
	return objstate.Version{ID: spilledVersion{manifest, len(spilled)}, Of: func(table string) []objstate.Ref {
		return append(committed.Of(table), spilled...)
	}}
}

// Old implements operator.ImportedTable.
func (t *importedTable) Old() *objstate.Import {
	if !t.isOpen {
		t.open()
	}
	return t.versions
}

// Step implements operator.ImportedTable.
func (t *importedTable) Step() (*objstate.Import, error) {
	t.lane.spiller.progress.spills.Add(1) // a snapshot that waits for a join is slow, not stuck
	if t.hasStep {
		return t.versions, nil
	}
	for _, owner := range t.owners {
		passed := owner.awaited(t.lane.passed)
		if passed == nil {
			continue
		}
		err := t.lane.meter.blocked(func() error {
			select {
			case <-passed:
				return nil
			case <-t.lane.spiller.done:
				return exchange.ErrStopped
			}
		})
		if err != nil {
			return nil, err
		}
	}
	t.open()
	t.hasStep = true
	return t.versions, nil
}

// open takes the versions that the owners have now.
func (t *importedTable) open() {
	step := t.uncommitted()
	t.lastSpills = nil
	for _, owner := range t.owners {
		switch refs, snapshot := owner.spills(); {
		case snapshot > t.lane.passed:
			step = append(step, refs...)
		case snapshot == t.lane.passed:
			t.lastSpills = append(t.lastSpills, refs...)
		}
	}
	t.versions.Open(uint64(t.lane.passed), step)
	t.isOpen = true
}

// uncommitted returns the segments that the tasks of an earlier wave have written for the next barrier.
func (t *importedTable) uncommitted() []objstate.Ref {
	if len(t.owners) > 0 || t.lane.passed != 0 { // a task takes part in one checkpoint
		return nil
	}
	segments := version(t.lane.spiller.manifest.Load(), t.owner.Stage, t.lane.ranges)
	return segments.Of(checkpoint.UncommittedTable(t.owner.Spec.Name))
}

// hasChanged reports whether the table may have changed since the last barrier of the lane. The owners must have
// passed the next one.
func (t *importedTable) hasChanged() bool {
	for _, owner := range t.owners {
		if owner.HasChanged(uint64(t.lane.passed)) {
			return true
		}
	}
	return len(t.uncommitted()) > 0
}

// close releases the versions at a barrier.
func (t *importedTable) close() {
	t.versions.Close()
	t.isOpen, t.hasStep, t.lastSpills = false, false, nil
}

// emitStep lets an operator emit the changes of the table that it imports.
func (n *node) emitStep() error {
	stepper, ok := n.op.(operator.Stepper)
	if !ok || !n.imported.hasChanged() {
		return nil
	}
	leave := n.scope.enter(n.call(nil))
	err := stepper.EmitStep(n)
	leave()
	return InOperator(n.name, err)
}

// hasStepToEmit reports whether an operator has changes to emit at the barrier that has just arrived.
func (l *lane) hasStepToEmit() bool {
	return slices.ContainsFunc(l.importers, func(n *node) bool {
		_, ok := n.op.(operator.Stepper)
		return ok && n.imported.hasChanged()
	})
}

// maxRowsAhead bounds the rows that a lane adds to its exported tables while their previous step is being joined.
// No row waits for that join, so the steps would otherwise grow without limit if it is slower than the sources.
const maxRowsAhead = 1 << 19

// maxStepRows is the number of such rows that end a long checkpoint interval. Joining them at the barrier
// may take far longer than reading them.
const maxStepRows = 1 << 21

// noteExported counts rows of the lane towards maxRowsAhead and maxStepRows.
func (l *keyedLane) noteExported(rows int) {
	if l.rowsAhead += rows; l.rowsAhead > maxRowsAhead && len(l.exports) > 0 {
		l.backpressure.aheadOf.Store(uint64(l.passed))
		l.hasFullStep.Store(l.rowsAhead > maxStepRows)
	}
}
