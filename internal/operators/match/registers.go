package match

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// registers hold the values of a thread's rows that conditions read. Threads share them, so they
// are copied before each change.
type registers struct {
	positions []int          // see track
	totals    []runningTotal // see fold
	encoded   string         // caches key
}

// runningTotal is the value of a fold. The zero value is null.
type runningTotal struct {
	types.Value
	valid bool
}

// track is a range of registers.positions that holds the first or the last few rows of a variable,
// beginning with the outermost. The rest of the range is noRow.
type track struct {
	variable  int
	fromStart bool
	at, size  int
}

// withRow returns a copy of r in which the tracks include a row. r may be nil.
func (p *program) withRow(r *registers, variable, position int) *registers {
	if r == nil {
		r = &p.empty
	}
	r = &registers{positions: slices.Clone(r.positions), totals: slices.Clone(r.totals)}
	for _, t := range p.tracks {
		if t.variable != variable && t.variable != anyVariable {
			continue
		}
		positions := r.positions[t.at:][:t.size]
		if !t.fromStart {
			copy(positions[1:], positions)
			positions[0] = position
		} else if i := slices.Index(positions, noRow); i >= 0 {
			positions[i] = position
		}
	}
	return r
}

// key returns a string that is equal only for equal registers. r may be nil.
func (r *registers) key() string {
	if r == nil {
		return ""
	}
	if r.encoded != "" {
		return r.encoded
	}
	key := make([]byte, 0, 64)
	for _, position := range r.positions {
		key = binary.AppendVarint(key, int64(position))
	}
	for _, t := range r.totals {
		key = rowkey.AppendBool(key, t.valid)
		words := [...]uint64{uint64(t.Int), math.Float64bits(t.Float), uint64(t.Decimal.HighBits()), t.Decimal.LowBits()}
		for _, word := range words {
			key = binary.AppendUvarint(key, word)
		}
		key = rowkey.AppendString(key, t.Bytes)
	}
	r.encoded = string(key)
	return r.encoded
}

// folds has, for each aggregate that a condition may use, the expression that adds a value to a total.
var folds = map[plan.AggFunc]func(total, value plan.Expr) plan.Expr{
	plan.CountAgg: func(total, value plan.Expr) plan.Expr { return total.Add(plan.Call("num_nonnulls", value)) },
	plan.SumAgg:   func(total, value plan.Expr) plan.Expr { return plan.Coalesce(total.Add(value), total, value) },
	plan.MinAgg:   func(total, value plan.Expr) plan.Expr { return plan.Call("least", total, value) },
	plan.MaxAgg:   func(total, value plan.Expr) plan.Expr { return plan.Call("greatest", total, value) },
}

// CanFold reports whether an aggregate may be among plan.MatchSpec.Operands.
func CanFold(f plan.AggFunc) bool { return folds[f] != nil }
