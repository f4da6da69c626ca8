package rowstore

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// Unchanged reports for each row of the columns now whether it equals row was[i] of the columns old,
// which have the same types. A row without an old one, which is -1, has changed.
func Unchanged(was []int32, old, now []arrow.Array) []bool {
	equal := make([]bool, len(was))
	rest := make([]int32, 0, len(was)) // rows that are equal in all columns so far
	for i, w := range was {
		if w >= 0 {
			rest = append(rest, int32(i))
		}
	}
	for c := range now {
		same := sameValues(old[c], now[c])
		n := 0
		for _, i := range rest {
			a, b := int(was[i]), int(i)
			null := old[c].IsNull(a)
			if null == now[c].IsNull(b) && (null || same(a, b)) {
				rest[n] = i
				n++
			}
		}
		rest = rest[:n]
	}
	for _, i := range rest {
		equal[i] = true
	}
	return equal
}

// sameValues returns a function that compares value i of a with value j of b. All NaNs are equal.
func sameValues(a, b arrow.Array) func(i, j int) bool {
	switch x := a.(type) {
	case *array.String:
		y := b.(*array.String)
		return func(i, j int) bool { return x.Value(i) == y.Value(j) }
	case *array.Binary:
		y := b.(*array.Binary)
		return func(i, j int) bool { return string(x.Value(i)) == string(y.Value(j)) }
	case *array.Decimal128:
		y := b.(*array.Decimal128)
		return func(i, j int) bool { return x.Value(i) == y.Value(j) }
	case *array.Float32, *array.Float64:
		v, _ := operator.FloatsOf(a)
		w, _ := operator.FloatsOf(b)
		return func(i, j int) bool { return operator.CompareFloats(v[i], w[j]) == 0 }
	}
	x, _ := operator.Integers(a)
	y, _ := operator.Integers(b)
	return func(i, j int) bool { return x[i] == y[j] }
}
