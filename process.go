package sabot

import (
	"errors"
	"fmt"
	"runtime"
	"time"
	"unsafe"

	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/udf"
	"github.com/sabot-stream/sabot/plan"
)

// Proc is one lane's instance of a process function. Its set-up declares state and timers and
// registers the handler of rows; all closures run on the lane's goroutine. K is the type of the
// key. If the key has several columns, K is a struct whose fields are in the order of KeyBy.
type Proc[K, In, Out any] struct {
	host   udf.Host
	in     *structs.Decoder[In]
	out    *structs.Encoder[Out]
	key    func() K
	onRow  func(In) error
	onRows func([]In) error
	names  map[string]bool // of handles and timers; nil after the set-up
	timers int
	failed error // if set, the current call fails even if its handler returns nil

	// The current rows. As local variables they would escape, and cost an allocation each.
	row  In
	rows []In
}

// ProcessOption is an option of a process function.
type ProcessOption func(*plan.ProcessSpec)

// InTimeOrder hands the rows of each key over in order of event time. Each row waits until the
// watermark has passed it, so no earlier one can follow. Without this option, a function that
// compares a row with earlier ones can give other results whenever the input is divided differently.
//
// Event-time timers fire between the rows, at their time: after the rows of the same time, and before
// later ones. Rows of equal time come in the order of their columns. Rows that arrive after the
// watermark has passed them are late: see Stream.Late.
func InTimeOrder() ProcessOption { return func(s *plan.ProcessSpec) { s.InTimeOrder = true } }

// Process runs a process function: setup is called once for each lane, and the handler that it
// registers gets the rows of each key in the order of their arrival, or in that of their event times
// with InTimeOrder. The function's state is stored under name.
//
// Lanes run concurrently. Variables declared inside setup belong to one lane and need no lock;
// variables declared outside it are shared.
func Process[K, In, Out any](k *Keyed, name string, setup func(*Proc[K, In, Out]), opts ...ProcessOption) *Stream {
	out, n := k.stream.then(plan.KindProcess, name, processFunc[K, In, Out]{setup})
	n.Process = &plan.ProcessSpec{}
	for _, o := range opts {
		o(n.Process)
	}
	out.job.callable(n, setup != nil)
	if name == "" {
		out.job.problem(n.At, "Process needs a name, under which its state is stored")
	}
	return out
}

// OnRow sets the handler of rows. If it returns an error, everything that the call wrote, emitted
// and set is undone, and the row becomes a dead letter.
func (p *Proc[K, In, Out]) OnRow(f func(In) error) { p.onRow = f }

// OnRows sets a handler that gets all rows of a key in a batch at once, in their order. Use it
// instead of OnRow to read and write state once for many rows. Keys come in the order of their
// first row in the batch, and Now returns the latest event time of the rows. If f returns an
// error, everything that the call wrote, emitted and set is undone, and all its rows become dead
// letters. A row that cannot be decoded becomes a dead letter alone.
//
// The division into batches depends on the load and changes after a restart, so results must not
// depend on it. With InTimeOrder, f gets the rows of a key that have the same event time instead. The
// slice is valid only until f returns.
func (p *Proc[K, In, Out]) OnRows(f func([]In) error) { p.onRows = f }

// Emit adds a row to the output, with the event time of the current row or timer.
func (p *Proc[K, In, Out]) Emit(o Out) {
	p.out.Append(unseen(&o))
	runtime.KeepAlive(&o)
	p.host.Emitted(p.out.StringBytes())
}

// unseen returns p, but hides it from the compiler's escape analysis. Otherwise the row would be moved to the heap, with
// the local variables to which its nullable fields mostly point. The result may only be passed to functions that keep no
// pointer into the row, and the caller must keep the row alive until they have returned.
func unseen[T any](p *T) *T {
	address := uintptr(unsafe.Pointer(p))
	return *(**T)(unsafe.Pointer(&address))
}

// Key returns the current key.
func (p *Proc[K, In, Out]) Key() K { return p.key() }

// Now returns the event time of the current row or timer, and the latest one of several rows.
func (p *Proc[K, In, Out]) Now() time.Time { return p.host.Now().UTC() }

// Watermark returns the current watermark. Rows with an earlier event time are late. With InTimeOrder,
// it is the time of the current row or timer.
func (p *Proc[K, In, Out]) Watermark() time.Time { return p.host.Watermark().UTC() }

func (p *Proc[K, In, Out]) declare(name string) udf.Host {
	if p.names == nil {
		panic(fmt.Sprintf("%q is declared while rows are processed: declare state and timers in the set-up, outside of "+
			"the handlers, and only use them there", name))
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

// fail makes the current call fail with err, whatever its handler returns.
func (p *Proc[K, In, Out]) fail(err error) {
	if p.failed == nil {
		p.failed = err
	}
}

// result returns the outcome of a call whose handler returned err.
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

// Timer is a timer of the current key.
type Timer struct{ cell udf.TimerCell }

// Timer declares a timer. Each key can set it for any number of times. When the clock of domain
// passes one of them, fire is called with that time.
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

// Cancel undoes Set for the same time.
func (t *Timer) Cancel(at time.Time) { t.cell.Cancel(base.TimeOf(at)) }
