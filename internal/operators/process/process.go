package process

import (
	"cmp"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan/udf"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Config describes a process function in one lane.
type Config struct {
	Name      string
	In, Out   *arrow.Schema
	KeyFields []arrow.Field
	Now       func() time.Time // processing time
	Latest    func() base.Time // see Lane

	// Buffered is the schema of the reorder buffer, or nil to process rows in arrival order.
	Buffered *arrow.Schema
	// Closed is described at operator.Lane.
	Closed *base.Time
	// Positioned is set if the rows have batch.Rows.Positions, which break ties in event time. Rows
	// with equal positions, or without any, keep the order in which they have arrived.
	Positioned bool
	// NumbersRows is described at operator.Node.
	NumbersRows bool
}

// process runs a process function. Value handles are columns of the keys' table, Map handles are
// tables of entries.
type process struct {
	cfg         Config
	handler     udf.RowHandler // nil if batched is set
	batched     *batched
	keys        *objstate.Keys
	schema      segment.Schema // of the values
	bind        []func()       // connect the value cells to their columns
	slots       []uint32       // by selected row of the batch
	eventTimers *objstate.Timers
	wallTimers  *objstate.Timers
	fire        []func(time.Time) error // by timer id
	watermark   base.Time
	expiryTime  base.Time // the previous watermark, a lower bound for ttlTime
	reached     base.Time // the latest finite watermark or event-time timer; no timer emits earlier rows
	latest      base.Time // latest event time of the rows since the start, if some state has a TTL
	ticking     bool      // processing-time timers are firing
	hasOverdue  bool      // a call has set an event-time timer that is already due
	perKey      *rowsByKey
	order       *timeOrder // nil: rows are processed in the order of their arrival

	// State with a TTL, by the clock that measures it.
	ttls       []sweeper      // event time
	wallTTLs   []sweeper      // processing time
	hasWallTTL bool           // some TTL is measured in processing time
	wall       base.Time      // processing time when the current batch, watermark or tick began
	expires    []objstate.TTL // of the values, for compaction

	// The current call.
	slot    uint32
	row     int // -1 in a timer
	now     base.Time
	ttlTime base.Time // event time that TTLs are compared with
	key     currentKey
	callID  uint64
	states  []undoer // all declared handles
	decoder *rowkey.Decoder

	emitted emittedRows
	// numbered counts the output rows for Config.NumbersRows. It may restart at 0, because one watermark
	// yields all rows of a time.
	numbered int64
}

// undoer is a handle that can roll back the changes of the current call.
type undoer interface{ undo() }

// lastChange is the ID of the last call that changed a handle. Undo records of other calls are
// ignored, so a successful call does not need to clear them.
type lastChange uint64

// begin marks the handle as changed, and reports whether this is the current call's first change.
func (c *lastChange) begin(p *process) bool {
	if uint64(*c) == p.callID {
		return false
	}
	*c = lastChange(p.callID)
	return true
}

// in reports whether the current call has changed the state.
func (c lastChange) in(p *process) bool { return uint64(c) == p.callID }

// sweeper is state with a TTL.
type sweeper interface {
	sweep(slots int) // drops the expired state in the next slots
}

// New returns the operator of a process function. It opens the function, which declares its
// state and timers.
func New(cfg Config, fn udf.ProcessFunc, store *objstate.Store) (operator.Operator, error) {
	names := make([]string, len(cfg.KeyFields))
	for i, f := range cfg.KeyFields {
		names[i] = f.Name
	}
	return newProcess(cfg, store, func(p *process) (err error) {
		p.handler, err = fn.Open(cmp.Or(cfg.Buffered, cfg.In), names, host{p})
		return err
	})
}

// newProcess returns an operator whose state and timers open declares.
func newProcess(cfg Config, store *objstate.Store, open func(*process) error) (operator.Operator, error) {
	p := &process{
		cfg:        cfg,
		keys:       store.Keys(),
		watermark:  store.Watermark(),
		expiryTime: store.Watermark(),
		reached:    base.NoTime,
		latest:     base.NoTime,
		slot:       objstate.NoSlot,
		perKey:     newRowsByKey(),
	}
	if p.watermark != base.EndOfTime {
		p.reached = p.watermark
	}
	var err error
	if p.decoder, err = rowkey.NewDecoder(cfg.KeyFields); err != nil {
		return nil, err
	}
	// The function calls back into host, which adds a column for each value handle. The table can only
	// be created, and the cells bound, after that.
	if err := open(p); err != nil {
		return nil, err
	}
	if len(p.schema) > 0 {
		p.keys.Values(objstate.Spec{Name: cfg.Name, Schema: p.schema, TTLs: p.expires})
	}
	for _, bind := range p.bind {
		bind()
	}
	if cfg.Buffered != nil {
		if p.order, err = newTimeOrder(p, cfg.In, cfg.Buffered, cfg.Closed); err != nil {
			return nil, err
		}
		store.BeforeFreeze(p.order.store)
	}
	return p, nil
}

// readClock samples the clock for processing-time TTLs.
func (p *process) readClock() {
	if p.hasWallTTL {
		p.wall = base.TimeOf(p.cfg.Now())
	}
}

// Batch implements Operator.
func (p *process) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	if err := operator.RefuseRetractions(b); err != nil {
		b.Release()
		return err
	}
	if p.batched != nil {
		var err error
		if b, err = p.batched.withTimes(b, out); err != nil {
			return err
		}
	}
	if p.order != nil {
		return p.order.add(b, out)
	}
	defer b.Release()
	p.readClock()
	if err := p.call(b, b.Sel, out); err != nil {
		return err
	}
	if len(p.ttls) > 0 {
		p.latest = max(p.latest, latestOf(b))
	}
	p.sweepWall()
	return p.finish(out)
}

// call calls the handler for the given rows of b, in their order; nil stands for all rows.
func (p *process) call(b *batch.Batch, rows []int32, out operator.Collector) error {
	p.slots = p.keys.Slots(b.Hashes, b.Keys, rows, p.slots)
	if p.order != nil && (p.cfg.Positioned || (p.handler != nil && p.handler.ByKey())) {
		p.order.sorter.breakTies(b, p.slots)
	}
	if p.batched != nil {
		return p.batched.call(b, rows, out)
	}
	if err := p.handler.Reset(b.Cols); err != nil {
		return err
	}
	switch {
	case !p.handler.ByKey():
		return p.byRow(b, rows, out)
	case p.order != nil:
		return p.byTime(b, rows, out)
	}
	return p.byKey(b, rows, out)
}

// byRow calls the handler for each row.
func (p *process) byRow(b *batch.Batch, rows []int32, out operator.Collector) error {
	for k, slot := range p.slots {
		i := k
		if rows != nil {
			i = int(rows[k])
		}
		p.now = base.NoTime
		if b.Times != nil {
			p.now = base.Time(b.Times[i])
		}
		// In time order, earlier timers fire before the row.
		if p.order != nil && p.now > p.watermark {
			if err := p.advanceTo(p.now, out); err != nil {
				return err
			}
		}
		p.begin(slot)
		p.row = i
		p.ttlTime = max(p.now, p.expiryTime)
		// A failed call is rolled back, and only its row becomes a dead letter.
		if err := p.handler.Row(i); err != nil {
			p.rollback()
			if err := out.Dead(b, i, err); err != nil {
				return err
			}
		}
		if p.emitted.changed() {
			if err := p.end(out); err != nil {
				return err
			}
		}
		if p.hasOverdue {
			if err := p.fireOverdue(out); err != nil {
				return err
			}
		}
	}
	return nil
}

// begin starts a call for the key of a slot.
func (p *process) begin(slot uint32) {
	p.callID++
	if slot != p.slot {
		p.slot, p.key.known = slot, false
	}
}

// end commits a call, and flushes the output if it fills a batch.
func (p *process) end(out operator.Collector) error {
	p.emitted.commit()
	if !operator.BatchFull(p.emitted.n, p.emitted.bytes) {
		return nil
	}
	return p.flush(out)
}

// rollback undoes the state changes and drops the output of a failed call.
func (p *process) rollback() {
	for _, s := range p.states {
		s.undo()
	}
	p.emitted.rollback()
	p.handler.Truncate(p.emitted.n)
}

// finish completes a batch, watermark or tick. Key slots are invalid afterwards.
func (p *process) finish(out operator.Collector) error {
	p.slot = objstate.NoSlot
	return p.flush(out)
}

func (p *process) flush(out operator.Collector) error {
	n := p.emitted.n
	if n == 0 {
		return nil
	}
	b := batch.New(p.cfg.Out, p.handler.Flush(), n, nil)
	b.Rows = p.emitted.take(p.keys)
	return p.emit(b, out)
}

// emit emits a batch of output rows.
func (p *process) emit(b *batch.Batch, out operator.Collector) error {
	if p.cfg.NumbersRows {
		b.Positions = make([]int64, b.N)
		for i := range b.Positions {
			b.Positions[i] = p.numbered
			p.numbered++
		}
	}
	return out.Emit(b)
}

// Watermark implements Operator. It fires the event-time timers that are due.
func (p *process) Watermark(w base.Time, out operator.Collector) error {
	if p.batched != nil && p.batched.sortsBy >= 0 && w != base.EndOfTime { // it is that of another column
		return nil
	}
	// The watermark of bounded input may jump to the end. A periodic timer would then stop at its
	// first call, although the input has later rows.
	if w == base.EndOfTime && p.batched != nil && p.order != nil {
		if latest := p.latestOfInput(); latest > p.watermark {
			if err := p.advance(latest, out); err != nil {
				return err
			}
		}
	}
	return p.advance(w, out)
}

// latestOfInput returns the time of the last row of an input in time order that has ended.
func (p *process) latestOfInput() base.Time {
	if p.cfg.Latest != nil && p.batched.sortsBy < 0 {
		if latest := p.cfg.Latest(); latest != base.NoTime {
			return latest
		}
	}
	return p.order.latest // a query that runs once has only one lane
}

// advance processes the rows and the timers before a watermark.
func (p *process) advance(w base.Time, out operator.Collector) error {
	p.readClock()
	if p.order != nil {
		if err := p.order.advance(w, out); err != nil {
			return err
		}
	}
	// Timers must see state as of their own time, so expiry lags behind until they have fired. In
	// time order, draining the buffer has already advanced p.watermark.
	p.expiryTime, p.watermark = p.watermark, w
	if w == base.EndOfTime && p.cfg.Latest != nil {
		p.latest = max(p.latest, p.cfg.Latest())
	}
	if p.eventTimers != nil {
		if err := p.fireAll(p.eventTimers, w, true, out); err != nil {
			return err
		}
	}
	// At the end of input, processing-time timers can no longer fire.
	if w == base.EndOfTime && p.wallTimers != nil {
		if p.batched == nil {
			out.Dropped(p.wallTimers.Clear())
		} else if err := p.batched.dropTimers(out); err != nil {
			return err
		}
	}
	if w != base.EndOfTime {
		p.expiryTime, p.reached = w, w
	}
	for _, t := range p.ttls {
		t.sweep(operator.SweepSlots)
	}
	p.sweepWall()
	return p.finish(out)
}

func (p *process) sweepWall() {
	for _, t := range p.wallTTLs {
		t.sweep(operator.SweepSlots)
	}
}

// Latest implements Closer.
func (p *process) Latest() base.Time {
	if p.order == nil {
		return base.NoTime // a later run may continue at any event time
	}
	return p.order.latest
}

// At implements Locator.
func (p *process) At() (int, []byte) {
	if p.slot == objstate.NoSlot {
		return -1, nil
	}
	return p.row, p.keys.Key(p.slot)
}
