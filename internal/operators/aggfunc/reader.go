package aggfunc

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Reader computes results from the accumulators in a checkpoint, using the same implementations as
// the running operator. It is safe for concurrent use.
type Reader struct {
	Fields []arrow.Field // the result columns

	mu      sync.Mutex // the aggregates have scratch buffers
	aggs    []storedAggregate
	markers []int // as in List, but among the stored columns
}

// storedAggregate connects an aggregate to its columns in a stored table.
type storedAggregate struct {
	emitter
	cols []int             // stored column of each accumulator
	acc  []objstate.Column // a single slot, into which Show loads a row
}

// NewReader returns a Reader for the table of an operator with the given aggregates.
func NewReader(t *operator.StoredTable, specs []plan.Agg) (*Reader, error) {
	r := &Reader{Fields: make([]arrow.Field, len(specs)), aggs: make([]storedAggregate, len(specs))}
	names := plan.StateNames(specs)
	for i, spec := range specs {
		var err error
		if r.Fields[i], err = r.aggs[i].open(t, accumulatorPrefix(names[i]), spec); err != nil {
			return nil, fmt.Errorf("read aggregate %q of table %q: %w", spec.Name, t.Name, err)
		}
		r.markers = append(r.markers, t.ColumnIndex(segment.MarkerField(names[i]).Name))
	}
	return r, nil
}

// open builds the aggregate whose column names start with prefix, and returns its result column.
func (s *storedAggregate) open(t *operator.StoredTable, prefix string, spec plan.Agg) (arrow.Field, error) {
	missing := base.WithKind(base.Corrupt, errors.New("accumulator columns are missing"))
	if spec.Func == plan.CustomAgg {
		a, field, err := newStoredCustom(spec)
		if err == nil && !s.resolve(a, t, prefix) {
			err = missing
		}
		return field, err
	}
	first := slices.IndexFunc(t.Columns, func(c *pb.Column) bool { return strings.HasPrefix(c.Name, prefix) })
	if first < 0 {
		return arrow.Field{}, missing
	}
	field := arrow.Field{Name: spec.Name, Type: types.Int64, Nullable: !spec.Counts() || spec.NullIfPartial}
	args, err := storedArguments(t.Columns[first].Aggregate)
	if err != nil {
		return field, err
	}
	if len(args) > 0 {
		field.Type = ResultType(spec, args[len(args)-1].Type)
	}
	if spec.Func == plan.ArrayAgg {
		spec.OrderBy = nil // the stored elements are sorted already
	}
	// The manifest does not record whether the input was a changelog or had event times, so try
	// each context until the accumulators match. Changelogs go first, as their accumulators can be
	// a superset.
	contexts := []Context{InWindows, {InWindow: true}}
	if t.Kind == GroupsTable {
		contexts = []Context{{Changelog: true, Timed: true}, {Changelog: true}, {Timed: true}, {}}
	}
	for _, ctx := range contexts {
		a, err := newAggregate(spec, arrow.NewSchema(args, nil), ctx)
		if err != nil || s.resolve(a, t, prefix) {
			return field, err
		}
	}
	return field, missing
}

// resolve locates the accumulators of a, and reports whether the table has all of them.
func (s *storedAggregate) resolve(a emitter, t *operator.StoredTable, prefix string) bool {
	*s = storedAggregate{emitter: a}
	for _, f := range a.accumulators() {
		col := t.ColumnIndex(prefix + f.Name)
		if col < 0 && optional(f.Name) { // it stays null
			s.acc = append(s.acc, objstate.OneSlot(f))
			continue
		}
		if col < 0 || !arrow.TypeEqual(t.Schema[col].Type, f.Type) {
			return false
		}
		s.cols, s.acc = append(s.cols, col), append(s.acc, objstate.OneSlot(f))
	}
	return true
}

// storedArguments returns the ordering column and the value column of a, each if present.
func storedArguments(a *pb.Aggregate) ([]arrow.Field, error) {
	return operator.FieldsOf(slices.DeleteFunc([]*pb.Column{
		{Name: a.GetBy(), Type: a.GetByType(), Nullable: true},
		{Name: a.GetColumn(), Type: a.GetType(), Nullable: true},
	}, func(c *pb.Column) bool { return c.Name == "" }))
}

// Show appends the results for stored row i to b, starting at column col. It fails if a result
// depends on moved values.
func (r *Reader) Show(b *batch.Builder, col int, rows *segment.Rows, i int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for k, a := range r.aggs {
		if marker := r.markers[k]; marker >= 0 && rows.Cols[marker].Ints[i] != 0 {
			b.AppendNull(col + k)
			continue
		}
		a.load(rows, i)
		if a.hasMovedValues() {
			return base.WithKind(base.Invalid, fmt.Errorf("aggregate %q has too many values in an open window to be "+
				"shown: wait for the window's result, or look up other keys", r.Fields[k].Name))
		}
		a.emit(a.acc, 0, b, col+k)
	}
	return nil
}

// Fails reports whether stored row i has no result, as List.Failure does.
func (r *Reader) Fails(rows *segment.Rows, i int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.aggs, func(a storedAggregate) bool {
		o := overflowingOf(a.emitter)
		if o == nil {
			return false
		}
		a.load(rows, i)
		return !a.hasMovedValues() && o.overflows(a.acc, 0)
	})
}

// hasMovedValues reports whether the result of the loaded row depends on a WindowValuesTable.
func (s storedAggregate) hasMovedValues() bool {
	return streamedKeysOf(s.emitter) != nil && s.emitter.(*objectAgg).at(s.acc, 0).(*valueList).moved
}

func (s storedAggregate) load(rows *segment.Rows, i int) {
	for j, from := range s.cols {
		s.acc[j].Set(0, &rows.Cols[from], i)
	}
}
