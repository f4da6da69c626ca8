package sabot

import (
	"errors"
	"fmt"
	"runtime"
	"time"
	"unsafe"

	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/udf"
)

// Proc is one lane's instance of a process function. The setup function uses it to declare state
// and timers and to register a row handler. All handlers run on the lane's goroutine.
//
// In and Out are row structs. K is the key type: for a composite key, a struct with one field per
// column, in KeyBy order.
type Proc[K, In, Out any] struct {
	host   udf.Host
	in     *structs.Decoder[In]
	out    *structs.Encoder[Out]
	key    func() K
	onRow  func(In) error
	onRows func([]In) error
	names  map[string]bool // declared state and timer names; nil after setup
	timers int
	failed error // if set, the current call fails even if its handler returns nil

	// Reused for decoding, because local variables would escape to the heap.
	row  In
	rows []In
}

// ProcessOption configures [Process].
type ProcessOption func(*plan.ProcessSpec)

// InTimeOrder delivers each key's rows in event-time order, by buffering them until the watermark
// passes. Without it, a function that compares a row with earlier rows depends on arrival order.
//
// An event-time timer fires after the rows with the same time and before later rows. Rows with
// equal times are sorted by their columns. Rows behind the watermark are late; see [Stream.Late].
func InTimeOrder() ProcessOption { return func(s *plan.ProcessSpec) { s.InTimeOrder = true } }

// Process applies a stateful function to a keyed stream, like Flink's keyed process function. setup
// runs once per lane, and also at plan time to collect declarations. The handler that it registers
// receives each key's rows in arrival order, unless [InTimeOrder] is set. The name identifies the
// operator's state.
//
// Lanes run concurrently. Variables declared inside setup belong to one lane and need no lock, but
// are not checkpointed. Variables declared outside setup are shared.
func Process[K, In, Out any](k *Keyed, name string, setup func(*Proc[K, In, Out]), opts ...ProcessOption) *Stream {
	out, n := k.stream.then(plan.KindProcess, name, processFunc[K, In, Out]{setup})
	n.Process = &plan.ProcessSpec{}
	for _, o := range opts {
		o(n.Process)
	}
	out.job().requireFunc(n, setup != nil)
	out.job().requireName(n, "Process")
	return out
}

// OnRow registers the row handler. If f returns an error, the call's state changes, timers and
// output are rolled back, and the row becomes a dead letter.
func (p *Proc[K, In, Out]) OnRow(f func(In) error) { p.onRow = f }

// OnRows registers a handler that receives all of a key's rows in a batch, in order. Use it instead
// of OnRow to amortize state access. Keys are processed in order of first appearance. The slice is
// valid only until f returns. If f returns an error, the call is rolled back and all its rows
// become dead letters. A row that cannot be decoded does not affect the other rows.
//
// Batch boundaries vary with load and restarts, so results must not depend on them. With
// [InTimeOrder], each call instead receives the key's rows with one event time.
func (p *Proc[K, In, Out]) OnRows(f func([]In) error) { p.onRows = f }

// Emit adds a row to the output, with the event time of the current row or timer. If the row
// cannot be encoded, as with malformed JSON, the current call fails as if it had returned an error.
func (p *Proc[K, In, Out]) Emit(o Out) {
	if err := p.out.Append(noescape(&o)); err != nil {
		p.fail(err)
	}
	runtime.KeepAlive(&o)
	p.host.Emitted(p.out.StringBytes())
}

// noescape hides p from escape analysis, so that an emitted row and the locals that its fields
// point to can stay on the stack. The callee must not retain the pointer, and the caller must keep
// *p alive.
func noescape[T any](p *T) *T {
	address := uintptr(unsafe.Pointer(p))
	return *(**T)(unsafe.Pointer(&address))
}

// Key returns the current key.
func (p *Proc[K, In, Out]) Key() K { return p.key() }

// Now returns the event time of the current row or timer. In OnRows, it is the latest row's time.
func (p *Proc[K, In, Out]) Now() time.Time { return p.host.Now().UTC() }

// Watermark returns the current watermark. Rows with an earlier event time are late. With InTimeOrder,
// it is the time of the current row or timer.
func (p *Proc[K, In, Out]) Watermark() time.Time { return p.host.Watermark().UTC() }

func (p *Proc[K, In, Out]) declare(name string) udf.Host {
	if p.names == nil {
		panic(fmt.Sprintf("%q is declared in a handler: declare state and timers in the setup function, "+
			"outside its handlers", name))
	}
	if name == "" || p.names[name] {
		const text = "the name %q of a state handle or timer is empty or already used: choose another"
		panic(setupError{fmt.Sprintf(text, name)})
	}
	p.names[name] = true
	return p.host
}

// setupError is the panic value of an invalid declaration. Bind returns it as an error.
type setupError struct{ text string }

// fail makes the current call fail with err, even if its handler returns nil.
func (p *Proc[K, In, Out]) fail(err error) {
	if p.failed == nil {
		p.failed = err
	}
}

// result combines a handler's error with any error recorded by fail.
func (p *Proc[K, In, Out]) result(err error) error {
	if p.failed != nil {
		err = errors.Join(p.failed, err)
		p.failed = nil
	}
	return err
}

// declarer is implemented by every Proc.
type declarer interface {
	declare(name string) udf.Host
	fail(error)
}

// Timer schedules callbacks for the current key. Pending timers are checkpointed.
type Timer struct{ cell udf.TimerCell }

// Timer declares a timer. It must be called from the setup function, at most 256 times. Each key
// may set the timer for any number of times. When the domain's clock passes such a time, fire is
// called with it, in the context of that key.
func (p *Proc[K, In, Out]) Timer(name string, domain TimeDomain, fire func(time.Time) error) *Timer {
	h := p.declare(name)
	if p.timers++; p.timers > maxTimers {
		const text = "timer %q: a process function can declare at most %d timers; " +
			"set one of them for several times instead"
		panic(setupError{fmt.Sprintf(text, name, maxTimers)})
	}
	return &Timer{h.Timer(plan.StateDecl{Name: name, Kind: plan.TimerState, Domain: domain},
		func(at time.Time) error { return p.result(fire(at)) })}
}

// maxTimers is the number of timers that the one-byte index in a stored timer can distinguish.
const maxTimers = 256

// Set makes the timer fire once the clock has passed at. Setting the same time again has no
// effect. A time in the past fires right after the current call.
func (t *Timer) Set(at time.Time) { t.cell.Set(base.TimeOf(at)) }

// Cancel removes the current key's timer for the time at, if it is set.
func (t *Timer) Cancel(at time.Time) { t.cell.Cancel(base.TimeOf(at)) }
