package sabot

import (
	"errors"
	"fmt"
	"math"
	"math/bits"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"time"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/arrow/types"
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
// equal times keep their order in the input. Rows behind the watermark are late; see [Stream.Late].
func InTimeOrder() ProcessOption { return func(s *plan.ProcessSpec) { s.InTimeOrder = true } }

// Process applies a stateful function to a keyed stream, like Flink's keyed process function. setup
// runs once per lane, and also at plan time to collect declarations. The handler that it registers
// receives each key's rows in arrival order, unless [InTimeOrder] is set. The name identifies the
// operator's state.
//
// Lanes run concurrently. Variables declared inside setup belong to one lane and need no lock, but
// are not checkpointed. Variables declared outside setup are shared.
func Process[K, In, Out any](k *Keyed, name string, setup func(*Proc[K, In, Out]), opts ...ProcessOption) *Stream {
	out, n := k.input().then(plan.KindProcess, name, processFunc[K, In, Out]{setup})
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
// effect. A time in the past fires right after the current call. The rows that it emits then get the
// event time that the function has reached, so that they are not late.
func (t *Timer) Set(at time.Time) { t.cell.Set(base.TimeOf(at)) }

// Cancel removes the current key's timer for the time at, if it is set.
func (t *Timer) Cancel(at time.Time) { t.cell.Cancel(base.TimeOf(at)) }

// processFunc implements udf.ProcessFunc.
type processFunc[K, In, Out any] struct{ setup func(*Proc[K, In, Out]) }

func (f processFunc[K, In, Out]) Bind(in *arrow.Schema, key []string) (*arrow.Schema, []plan.StateDecl, error) {
	rec := &recorder{}
	h, err := f.open(in, key, rec)
	if err != nil {
		return nil, nil, err
	}
	return h.out.Schema(), rec.decls, nil
}

// Columns returns the names of the input columns that the function reads.
func (f processFunc[K, In, Out]) Columns(in *arrow.Schema) ([]string, error) {
	d, err := structs.NewDecoder[In](in)
	if err != nil {
		return nil, err
	}
	return d.Columns(), nil
}

func (f processFunc[K, In, Out]) Open(in *arrow.Schema, key []string, h udf.Host) (udf.RowHandler, error) {
	p, err := f.open(in, key, h)
	if err != nil {
		return nil, err
	}
	return handler[K, In, Out]{p}, nil
}

// open binds the type parameters to the schema and runs the setup function.
func (f processFunc[K, In, Out]) open(in *arrow.Schema, key []string, h udf.Host) (p *Proc[K, In, Out], err error) {
	p = &Proc[K, In, Out]{host: h, names: map[string]bool{}}
	var inErr, outErr, keyErr error
	p.in, inErr = structs.NewDecoder[In](in)
	p.out, outErr = structs.NewEncoder[Out]()
	p.key, keyErr = keyReader[K](in, key, h, p.fail)
	if err := errors.Join(inErr, outErr, keyErr); err != nil {
		return nil, err
	}
	// State constructors return no error, so they report invalid declarations by panicking.
	defer func() {
		switch v := recover().(type) {
		case nil:
		case setupError:
			err = errors.New(v.text)
		default:
			err = fmt.Errorf("the setup function panicked: %v", v)
		}
	}()
	f.setup(p)
	p.names = nil
	switch {
	case p.onRow == nil && p.onRows == nil:
		return nil, errors.New("the setup function registers no row handler: call OnRow or OnRows")
	case p.onRow != nil && p.onRows != nil:
		return nil, errors.New("the setup function registers two row handlers: call either OnRow or OnRows")
	}
	return p, nil
}

// handler implements udf.RowHandler without adding these methods to Proc's public API.
type handler[K, In, Out any] struct{ *Proc[K, In, Out] }

// Reset implements udf.RowHandler.
func (h handler[K, In, Out]) Reset(columns []arrow.Array) error { return h.in.Reset(columns) }

// Row implements udf.RowHandler.
func (h handler[K, In, Out]) Row(i int) error {
	if err := h.in.Decode(i, &h.row); err != nil {
		return err
	}
	return h.result(h.onRow(h.row))
}

// ByKey implements udf.RowHandler.
func (h handler[K, In, Out]) ByKey() bool { return h.onRows != nil }

// Rows implements udf.RowHandler.
func (h handler[K, In, Out]) Rows(rows []int32, unread func(row int32, reason error)) error {
	h.rows = slices.Grow(h.rows[:0], len(rows))[:len(rows)]
	n := 0
	for _, i := range rows {
		if err := h.in.Decode(int(i), &h.rows[n]); err != nil {
			unread(i, err)
			continue
		}
		n++
	}
	if n == 0 {
		return nil
	}
	return h.result(h.onRows(h.rows[:n]))
}

// Truncate implements udf.RowHandler.
func (h handler[K, In, Out]) Truncate(n int) { h.out.Truncate(n) }

// Flush implements udf.RowHandler.
func (h handler[K, In, Out]) Flush() []arrow.Array { return h.out.Flush() }

// keyReader type-checks K against the key columns and returns a getter for the current key. The
// getter calls fail if the key's value does not fit K.
func keyReader[K any](in *arrow.Schema, key []string, h udf.Host, fail func(error)) (func() K, error) {
	k := new(K) // reused, because a local variable would escape on every call
	b := keyBinding{host: h, fail: fail}
	for _, name := range key {
		f, _ := in.FieldsByName(name)
		b.columns = append(b.columns, f[0])
	}
	setters, err := b.bind(reflect.ValueOf(k).Elem())
	read := func() K {
		for _, set := range setters {
			set()
		}
		return *k
	}
	if err != nil || !immutable(reflect.TypeFor[K]()) {
		return read, err
	}
	cache := &keyCache[K]{host: h, read: read}
	b.fail = func(err error) {
		cache.entries = nil // the key must fail again for its next row
		fail(err)
	}
	return cache.key, nil
}

// keyBinding maps the key columns to a Go value.
type keyBinding struct {
	columns []arrow.Field
	host    udf.Host
	fail    func(error)
}

// bind returns the functions that together set v to the current key.
func (b *keyBinding) bind(v reflect.Value) ([]func(), error) {
	t := v.Type()
	hasFields := t.Kind() == reflect.Struct && structs.TypeOf(t) == nil
	if len(b.columns) != 1 || (hasFields && !isDocument(b.columns[0].Type)) {
		return b.bindFields(v)
	}
	set, err := b.setter(v, 0, fmt.Sprintf("the function's key type %s", t))
	if err != nil { // a struct may also wrap a single nested column
		if setters, other := b.bindFields(v); other == nil {
			return setters, nil
		}
	}
	return []func(){set}, err
}

// bindFields maps a composite key to struct fields by position, not by name.
func (b *keyBinding) bindFields(v reflect.Value) (setters []func(), err error) {
	t := v.Type()
	if t.Kind() != reflect.Struct || t.NumField() != len(b.columns) {
		var names []string
		for _, c := range b.columns {
			names = append(names, c.Name)
		}
		return nil, fmt.Errorf("the key has the columns %s, so the function's key type %s must be a struct "+
			"with one field for each, in this order", strings.Join(names, ", "), t)
	}
	setters = make([]func(), len(b.columns))
	for i := 0; i < len(setters) && err == nil; i++ {
		f := t.Field(i)
		setters[i], err = b.setter(v.Field(i), i, fmt.Sprintf("field %s of %s, of type %s", f.Name, t, f.Type))
	}
	return setters, err
}

func isDocument(t arrow.DataType) bool { return types.IsNested(t) || types.IsJSON(t) }

// setter returns a function that sets v to key column i. what names v in errors.
func (b *keyBinding) setter(v reflect.Value, i int, what string) (func(), error) {
	c, t := b.columns[i], underlying(v.Type())
	isByteArray := t.Kind() == reflect.Array && types.IsString(c.Type)
	switch {
	case v.CanSet() && structs.Fits(c.Type, t):
		return keySetter(v, c.Type, i, b.host), nil
	case !v.CanSet() || (!isDocument(c.Type) && !isByteArray && !types.IsExtension(c.Type)):
		return nil, fmt.Errorf("the key column %q has type %s, which does not fit %s", c.Name, types.Name(c.Type), what)
	}
	decode, err := structs.NewKeyDecoder(c.Type, c.Name, v)
	return func() {
		if b.host.Key(i) == nil {
			v.SetZero()
		} else if err := decode(b.host.KeyString(i)); err != nil {
			b.fail(err)
		}
	}, err
}

// keySetter returns a function that sets v to field i of the current key. Strings and int64 have
// fast paths without reflection.
func keySetter(v reflect.Value, t arrow.DataType, i int, h udf.Host) func() {
	switch p := v.Addr().Interface().(type) {
	case *string:
		if t.ID() == arrow.STRING || types.Describe(t).Textual {
			return func() { *p = h.KeyString(i) }
		}
	case *int64:
		if arrow.IsSignedInteger(t.ID()) {
			return func() { *p = h.KeyInt(i) }
		}
	}
	return func() {
		x := h.Key(i)
		if x == nil {
			v.SetZero()
			return
		}
		if v.Kind() == reflect.Pointer {
			v.Set(reflect.New(v.Type().Elem()))
		}
		structs.Set(reflect.Indirect(v), t, x)
	}
}

func underlying(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

// keyCache is a direct-mapped cache of decoded keys. It saves a string allocation per call of
// Proc.Key.
type keyCache[K any] struct {
	host    udf.Host
	read    func() K
	entries []cachedKey[K] // indexed by the low bits of the key's number
}

type cachedKey[K any] struct {
	key    K
	number uint32
}

const (
	maxCachedKeys     = 8 << 10 // must be a power of two
	maxCachedKeyBytes = 64      // bounds the cache to about a megabyte
)

// key returns the current key.
func (c *keyCache[K]) key() K {
	number, same := c.host.KeyNumber()
	if k := int(number) & (len(c.entries) - 1); same && k < len(c.entries) && c.entries[k].number == number {
		return c.entries[k].key
	}
	return c.add(number)
}

func (c *keyCache[K]) add(number uint32) K {
	if int(number) >= len(c.entries) && len(c.entries) < maxCachedKeys {
		c.grow(int(number))
	}
	k := &c.entries[int(number)&(len(c.entries)-1)]
	key := c.read()
	if c.host.KeyLength() > maxCachedKeyBytes {
		*k = cachedKey[K]{number: math.MaxUint32}
		return key
	}
	*k = cachedKey[K]{key, number}
	return key
}

// grow doubles the cache until it covers number or reaches maxCachedKeys.
func (c *keyCache[K]) grow(number int) {
	n := min(maxCachedKeys, max(64, 1<<bits.Len(uint(number))))
	grown := make([]cachedKey[K], n)
	for i := copy(grown, c.entries); i < n; i++ { // existing entries keep their slots
		grown[i].number = math.MaxUint32
	}
	c.entries = grown
}

// immutable reports whether copies of a value share no mutable memory, so that caching is safe.
func immutable(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface:
		return false
	case reflect.Array:
		return immutable(t.Elem())
	case reflect.Struct:
		for i := range t.NumField() {
			if t != reflect.TypeFor[time.Time]() && !immutable(t.Field(i).Type) {
				return false
			}
		}
	}
	return true
}
