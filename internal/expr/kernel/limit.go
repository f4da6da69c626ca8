package kernel

import (
	"errors"
	"fmt"
	"math"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
)

// Limit bounds the time and memory of a computation, which calls it often with the bytes of its
// temporary values. An error ends the computation as a whole. A nil Limit allows everything.
type Limit func(bytes int64) error

// Check calls l unless it is nil.
func (l Limit) Check(bytes int64) error {
	if l == nil {
		return nil
	}
	return l(bytes)
}

// AtMost returns a limit on memory alone.
func AtMost(limit int64) Limit {
	return func(bytes int64) error {
		if bytes > limit {
			return errTooLarge
		}
		return nil
	}
}

var errTooLarge = errors.New("the values are too large")

// ErrTooCostly refuses a call that would ignore its Limit for too long.
var ErrTooCostly = sqlstate.TooComplex.Errorf("the arguments are too large for a call that cannot be canceled")

const (
	checkEvery = 64 << 10 // bytes read or written between two calls of a Limit
	// maxCallSteps bounds the worst case of a function whose time is the product of its arguments'
	// sizes. That many steps take some seconds.
	maxCallSteps = 1 << 28
	// A larger constant is left to the evaluation, because not every compilation has a Limit.
	maxFoldedBytes  = 64 << 10
	maxFoldedChecks = 64 // bounds the time in the same way
)

// meter applies a Limit to one evaluation or compilation. It counts the strings and nested values
// that are computed, but not their release. Nodes cannot return errors, so it panics with a stop.
type meter struct {
	limit    Limit
	maxSteps int // of one call
	held     int // bytes
	cached   int // the part of held that was spent on common subexpressions
	work     int // bytes since the last check
}

type stop struct{ err error }

func newMeter(l Limit) *meter {
	if l == nil {
		return &meter{maxSteps: math.MaxInt}
	}
	return &meter{limit: l, maxSteps: maxCallSteps}
}

// catchStop must be deferred by the creator of a meter.
func catchStop(err *error) {
	switch p := recover().(type) {
	case nil:
	case stop:
		*err = p.err
	default:
		panic(p)
	}
}

// check calls the limit, with pending bytes that the caller has or needs beyond those held.
func (m *meter) check(pending int) {
	m.work = 0
	if err := m.limit.Check(int64(m.held + pending)); err != nil {
		panic(stop{err})
	}
}

// spend counts bytes that take time, but are not kept.
func (m *meter) spend(bytes int) {
	if m.work += bytes; m.work > checkEvery {
		m.check(0)
	}
}

// hold counts bytes that are kept until the evaluation ends.
func (m *meter) hold(bytes int) {
	m.held += bytes
	m.spend(bytes)
}

// reserve precedes an allocation that may be much larger than the arguments of a function. The
// allocation must happen before the next call, because a Limit may check only the difference.
func (m *meter) reserve(bytes int) {
	if bytes > checkEvery {
		m.check(bytes)
	}
}

// admit precedes a call that may take n*k steps.
func (m *meter) admit(what string, n, k int) {
	if n*k > m.maxSteps {
		panic(stop{fmt.Errorf("%s: %w: use shorter values", what, ErrTooCostly)})
	}
	m.spend(n * k)
}

// holdOperands counts the vectors of a call with many arguments, which all exist at once.
func (f *frame) holdOperands(args []node) {
	if len(args) > 16 {
		f.hold(len(args) * f.n * 8)
	}
}

// evalConstant evaluates a node that reads no column. It returns nil if that is expensive.
func evalConstant(n node) (v *result, f *frame) {
	defer catchStop(new(error))
	checks := 0
	limit := func(bytes int64) error {
		checks++
		if bytes > maxFoldedBytes || checks > maxFoldedChecks {
			return errTooLarge
		}
		return nil
	}
	f = &frame{n: 1, meter: &meter{limit: limit, maxSteps: maxFoldedBytes}}
	return n.eval(f), f
}
