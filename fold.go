package sabot

import (
	"fmt"

	"github.com/sabot-stream/sabot/plan"
)

// Reducing is a value of the current key that combines all values added to it.
type Reducing[T any] struct {
	value  *Value[T]
	reduce func(a, b T) T
}

// NewReducing declares a value that combines others: reduce gets the current value a and the
// added value b, and returns the new one. The first value is stored unchanged. T is as for
// NewValue.
func NewReducing[T any](p declarer, name string, reduce func(a, b T) T, opts ...StateOption) *Reducing[T] {
	h := p.declare(name)
	if reduce == nil {
		panic(setupError{fmt.Sprintf("state %q: the function is nil", name)})
	}
	return &Reducing[T]{valueOf[T](h, declared(name, plan.ReducingState, opts)), reduce}
}

// Add combines v with the current value.
func (r *Reducing[T]) Add(v T) {
	if old, ok := r.value.Get(); ok {
		v = r.reduce(old, v)
	}
	r.value.Put(v)
}

// Get returns the combined value; ok is false if nothing has been added.
func (r *Reducing[T]) Get() (v T, ok bool) { return r.value.Get() }

// Clear removes the value.
func (r *Reducing[T]) Clear() { r.value.Clear() }

// Aggregator defines an aggregate: Add accumulates values, and Result computes the result from
// the accumulator. Lanes call the functions concurrently, each with its own accumulators.
type Aggregator[In, Acc, Out any] struct {
	New    func() Acc // returns an empty accumulator; nil: the zero value
	Add    func(Acc, In) Acc
	Result func(Acc) Out

	// Merge and Remove are only for Custom. Merge combines two accumulators: it may change and return a, but
	// must neither change b nor return it, because b may belong to other windows, too. Remove takes back a
	// value that was added.
	Merge  func(a, b Acc) Acc
	Remove func(Acc, In) Acc
}

// Aggregating is an aggregate of the current key.
type Aggregating[In, Acc, Out any] struct {
	acc *Value[Acc]
	how Aggregator[In, Acc, Out]
}

// NewAggregating declares an aggregate. Only its accumulator is stored, so Acc must be a type as
// for NewValue, while In and Out may be any types.
func NewAggregating[In, Acc, Out any](p declarer, name string, how Aggregator[In, Acc, Out],
	opts ...StateOption) *Aggregating[In, Acc, Out] {
	h := p.declare(name)
	if how.Add == nil || how.Result == nil {
		panic(setupError{fmt.Sprintf("state %q: the aggregator needs Add and Result", name)})
	}
	if how.New == nil {
		how.New = func() (a Acc) { return a }
	}
	return &Aggregating[In, Acc, Out]{valueOf[Acc](h, declared(name, plan.AggregatingState, opts)), how}
}

// Add adds a value to the aggregate.
func (a *Aggregating[In, Acc, Out]) Add(v In) {
	acc, ok := a.acc.Get()
	if !ok {
		acc = a.how.New()
	}
	a.acc.Put(a.how.Add(acc, v))
}

// Get returns the result. If nothing has been added, it is the zero value and ok is false.
func (a *Aggregating[In, Acc, Out]) Get() (out Out, ok bool) {
	acc, ok := a.acc.Get()
	if ok {
		out = a.how.Result(acc)
	}
	return out, ok
}

// Clear removes the accumulator.
func (a *Aggregating[In, Acc, Out]) Clear() { a.acc.Clear() }

// Counter is a counter of the current key. A counter at 0 takes no space.
type Counter struct {
	value *Value[int64]
	name  string
	fail  func(error)
}

// NewCounter declares a counter.
func NewCounter(p declarer, name string, opts ...StateOption) *Counter {
	return &Counter{valueOf[int64](p.declare(name), declared(name, plan.CounterState, opts)), name, p.fail}
}

// Inc adds 1.
func (c *Counter) Inc() { c.Add(1) }

// Add adds n, which may be negative. If the sum overflows int64, the call of the handler fails as
// if it had returned an error: its changes are undone, the counter included, and the row becomes
// a dead letter.
func (c *Counter) Add(n int64) {
	old, _ := c.value.Get()
	sum := old + n
	switch {
	case (sum > old) != (n > 0) && n != 0:
		c.fail(fmt.Errorf("the counter %q overflows int64: %d + %d", c.name, old, n))
	case sum == 0:
		c.value.Clear()
	default:
		c.value.Put(sum)
	}
}

// Get returns the count.
func (c *Counter) Get() int64 {
	n, _ := c.value.Get()
	return n
}

// Clear sets the counter to 0.
func (c *Counter) Clear() { c.value.Clear() }
