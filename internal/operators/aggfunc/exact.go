package aggfunc

import (
	"encoding/binary"
	"fmt"
	"math/big"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// exactAgg makes a floatSum or a stddev safe for retractions. In floating point, a large value
// absorbs small values, and subtracting it does not restore them. exactAgg therefore also keeps
// arbitrary-precision sums, and overwrites the inner aggregate's floats with the rounded sums after
// each update.
type exactAgg struct {
	aggregate
	arg     *argument // the inner aggregate's input
	stddev  bool
	count   int       // index of the inner accumulator that counts values
	exact   int       // index of the accumulator with the exactTotals
	x, y, z big.Float // scratch
}

const (
	// exactColumn is null in state that was written for append-only input, which has only rounded sums.
	exactColumn = "exact"
	// exactBits is enough precision for any sum of squared floats. big.Float allocates on demand.
	exactBits = 1 << 13
)

func (a *exactAgg) accumulators() []arrow.Field {
	exact := arrow.Field{Name: exactColumn, Type: arrow.BinaryTypes.Binary, Nullable: true}
	return append(a.aggregate.accumulators(), exact)
}

func (a *exactAgg) overflowing() overflowing { return overflowingOf(a.aggregate) }

func (a *exactAgg) update(acc []objstate.Column, rows []int32, slots []uint32) {
	for k, slot := range slots {
		exact, row := a.at(acc, slot), rows[k]
		v := a.arg.Floats[row]
		if exact == nil || !isFinite(v) || a.arg.IsNull(int(row)) {
			continue
		}
		exact.stale = true
		a.add(&exact.sum, unrounded(&a.x).SetFloat64(float64(operator.SignAt(a.arg.signs, row))*v))
		if a.stddev {
			a.add(&exact.squares, unrounded(&a.y).Mul(&a.x, unrounded(&a.z).SetFloat64(v)))
		}
	}
	a.aggregate.update(acc, rows, slots)
	for _, slot := range slots {
		if exact, _ := acc[a.exact].Object(slot).(*exactTotals); exact != nil && exact.stale {
			a.round(acc, slot, exact)
		}
	}
}

func (a *exactAgg) merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	exact, more := a.at(acc, i), a.at(from, j)
	if exact == nil || more == nil || !a.aggregate.merge(acc, i, from, j) {
		return false
	}
	a.add(&exact.sum, &more.sum)
	a.add(&exact.squares, &more.squares)
	a.round(acc, i, exact)
	return true
}

// unrounded prepares f to receive an exact result.
func unrounded(f *big.Float) *big.Float { return f.SetPrec(exactBits) }

// add adds v to sum, and trims trailing zeros from the mantissa.
func (a *exactAgg) add(sum, v *big.Float) {
	z := unrounded(&a.z).Add(sum, v)
	sum.Copy(z.SetPrec(z.MinPrec()))
}

// at returns the exact sums of a slot. Older state may have none, so they are seeded
// from the rounded sums. If the rounded sums have overflowed, at returns nil.
func (a *exactAgg) at(acc []objstate.Column, slot uint32) *exactTotals {
	c := &acc[a.exact]
	if o := c.Object(slot); o != nil {
		return o.(*exactTotals)
	}
	exact := &exactTotals{}
	switch first, n := acc[0].Floats[slot], acc[a.count].Ints[slot]; {
	case c.Strings[slot] != "":
		exact.decode([]byte(c.Strings[slot]))
	case n == 0:
	case !isFinite(first):
		return nil
	case !a.stddev:
		exact.sum.SetFloat64(first)
	default:
		mean, squares := big.NewFloat(first/float64(n)), acc[1].Floats[slot]
		if !isFinite(squares) {
			return nil
		}
		exact.sum.SetFloat64(first)
		a.add(unrounded(&exact.squares).Mul(mean, &exact.sum), big.NewFloat(squares))
	}
	c.SetObject(slot, exact)
	c.Valid[slot] = true
	return exact
}

// round sets the floats of the inner aggregate from the exact sums.
func (a *exactAgg) round(acc []objstate.Column, slot uint32, exact *exactTotals) {
	exact.stale = false
	n := acc[a.count].Ints[slot]
	if n == 0 {
		*exact = exactTotals{} // drops any rounding error inherited from such state
		return
	}
	acc[0].Floats[slot], _ = exact.sum.Float64()
	if !a.stddev {
		return
	}
	// The sum of squared deviations is (n*squares - sum*sum) / n.
	unrounded(&a.x).Mul(&exact.squares, unrounded(&a.z).SetInt64(n))
	unrounded(&a.z).Sub(&a.x, unrounded(&a.y).Mul(&exact.sum, &exact.sum))
	acc[1].Floats[slot], _ = a.x.SetPrec(53).Quo(&a.z, a.y.SetInt64(n)).Float64()
}

// exactTotals holds the sum of a group's finite values and, for stddev, the sum of their squares.
type exactTotals struct {
	sum, squares big.Float
	stale        bool // the rounded values are out of date
}

// Append implements objstate.Object.
func (s *exactTotals) Append(dst []byte) []byte {
	return appendFloat(appendFloat(dst, &s.sum), &s.squares)
}

func (s *exactTotals) decode(b []byte) { decodeFloat(decodeFloat(b, &s.sum), &s.squares) }

// appendFloat appends f in gob encoding, after its length.
func appendFloat(dst []byte, f *big.Float) []byte {
	code, _ := f.GobEncode() // never fails
	return append(binary.AppendUvarint(dst, uint64(len(code))), code...)
}

// decodeFloat is the inverse of appendFloat. It returns the rest of b.
func decodeFloat(b []byte, f *big.Float) []byte {
	size, n := binary.Uvarint(b)
	if err := f.GobDecode(b[n:][:size]); err != nil { // impossible in a segment with a valid checksum
		panic(fmt.Sprintf("decode an exact sum: %v", err))
	}
	return b[n:][size:]
}

// Size implements objstate.Object.
func (s *exactTotals) Size() int { return 160 + int(s.sum.MinPrec()+s.squares.MinPrec())/8 }
