package inline

import (
	"maps"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// Searchable is a source that may be able to find rows by the values of some columns.
type Searchable interface {
	// Among returns a source that needs only the rows that have one of the given values in each of
	// these columns. No value is null. An integer may be out of range for its column.
	Among(map[string][]types.Value) connectors.Source
}

// These limit the distinct values of a keyPass.
const (
	maxPassedKeys  = 10_000
	maxPassedBytes = 1 << 20
)

// keyPass hands the values of one key column in the build input of a join to the source of the other
// input. Unlike a keyFilter, it saves reading the rows that cannot match (semi-join reduction).
type keyPass struct {
	from   int // the column in the build input
	source *node
	column string // of the source

	values map[types.Value]bool
	bytes  int
}

// keyPasses returns the passes of a join whose inputs have not begun.
func (n *node) keyPasses() (passes []*keyPass) {
	build, probe := n.In[n.join.build], 1-n.join.build
	if !n.join.op.DropsUnmatched() || len(n.from[probe].to) > 1 {
		return nil
	}
	for k, name := range n.In[probe].Key {
		source, column := n.from[probe].trace(name)
		if _, ok := source.Spec.Impl.(Searchable); !ok {
			continue
		}
		from, to := build.Columns.FieldIndices(build.Key[k])[0], source.Out.Columns.FieldIndices(column)[0]
		if haveSameValues(build.Columns.Field(from).Type, source.Out.Columns.Field(to).Type) {
			passes = append(passes, &keyPass{from: from, source: source, column: column, values: map[types.Value]bool{}})
		}
	}
	return passes
}

// haveSameValues reports whether a types.Value has the same meaning and equality in both types.
func haveSameValues(a, b arrow.DataType) bool {
	areIntegers := types.IsInteger(a) && types.IsInteger(b) && types.LayoutOf(a) == types.LayoutOf(b)
	return areIntegers || arrow.TypeEqual(a, b) || (rowkey.IsPlainText(a) && rowkey.IsPlainText(b))
}

// add records some rows of a column, and reports whether the pass still has all values.
func (p *keyPass) add(column arrow.Array, rows []int32) bool {
	if id := column.DataType().ID(); id == arrow.DICTIONARY || id == arrow.NULL {
		return false
	}
	values := vector.Of(column)
	for _, row := range rows {
		if column.IsNull(int(row)) { // It matches nothing.
			continue
		}
		if v := values.Value(int(row)); !p.values[v] {
			if p.bytes += len(v.Bytes); p.bytes > maxPassedBytes || len(p.values) == maxPassedKeys {
				return false
			}
			v.Bytes = strings.Clone(v.Bytes)
			p.values[v] = true
		}
	}
	return true
}

// deliver gives the values to the source, unless another join has given it fewer.
func (p *keyPass) deliver() {
	if p.source.among == nil {
		p.source.among = map[string][]types.Value{}
	}
	if other, ok := p.source.among[p.column]; !ok || len(p.values) < len(other) {
		p.source.among[p.column] = slices.Collect(maps.Keys(p.values))
	}
}
