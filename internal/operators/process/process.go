package process

import (
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/udf"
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

	// Buffered has the columns of the rows that wait for the watermark, or is nil if the function gets
	// rows in the order of their arrival. Closed is that of Lane.
	Buffered *arrow.Schema
	Closed   *base.Time
	// TiesEqual reports that the waiting rows have no columns but the key and the event time. Rows of a key that have the
	// same time are then equal, and their order does not matter.
	TiesEqual bool
}

// process runs a process function. Value handles are columns of the keys' table, Map handles are
// tables of entries.
type process struct {
	cfg         Config
	handler     udf.RowHandler
	keys        *objstate.Keys
	schema      segment.Schema // of the values
	bind        []func()       // connect the value cells to their columns
	slots       []uint32       // by selected row of the batch
	eventTimers *objstate.Timers
	wallTimers  *objstate.Timers
	fire        []func(time.Time) error // by timer id
	watermark   base.Time               // watermark
	expiryTime  base.Time               // watermark before the current one; state expired by then counts as gone
	latest      base.Time               // latest event time of the rows since the start, if some state has a TTL
	ticking     bool                    // processing-time timers are firing
	hasOverdue  bool                    // a call has set an event-time timer that is already due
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
	callID  uint64   // of the call
	states  []undoer // all that the function has declared
	decoder *rowkey.Decoder

	emitted emittedRows // that the handler holds
}

// undoer is state that records its changes in the current call. If the call fails, they are undone.
type undoer interface{ undo() }

// lastChange is the number of the last call that changed a piece of state. The state ignores its records of earlier
// calls, so a call that succeeds need not visit it again.
type lastChange uint64

// begin reports whether the current call has not changed the state before, and notes that it does.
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
	p := &process{
		cfg:        cfg,
		keys:       store.Keys(),
		watermark:  store.Watermark(),
		expiryTime: store.Watermark(),
		latest:     base.NoTime,
		slot:       objstate.NoSlot,
		perKey:     newRowsByKey(),
	}
	var err error
	if p.decoder, err = rowkey.NewDecoder(cfg.KeyFields); err != nil {
		return nil, err
	}
	names := make([]string, len(cfg.KeyFields))
	for i, f := range cfg.KeyFields {
		names[i] = f.Name
	}
	// Open calls back into host, which adds a column for each Value handle. Only after that do the
	// columns have their final place, and the store can learn the schema.
	in := cfg.In
	if cfg.Buffered != nil {
		in = cfg.Buffered
	}
	if p.handler, err = fn.Open(in, names, host{p}); err != nil {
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

// readClock updates the time that TTLs of processing time are compared with.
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
	if err := p.handler.Reset(b.Cols); err != nil {
		return err
	}
	p.slots = p.keys.Slots(b.Hashes, b.Keys, rows, p.slots)
	if p.order != nil && (!p.cfg.TiesEqual || p.handler.ByKey()) {
		p.order.sorter.breakTies(b, p.slots)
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
		if p.order != nil && p.now > p.watermark {
			if err := p.advanceTo(p.now, out); err != nil {
				return err
			}
		}
		p.begin(slot)
		p.row = i
		p.ttlTime = max(p.now, p.expiryTime)
		if err := p.handler.Row(i); err != nil {
			p.rollback()
			if err := out.Dead(b, i, err.Error()); err != nil {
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

// end completes a call, and passes the emitted rows on if there are enough of them.
func (p *process) end(out operator.Collector) error {
	if p.emitted.commit(); !operator.BatchFull(p.emitted.n, p.emitted.bytes) {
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

// finish completes a batch, watermark or tick. The slots of keys are not valid beyond it.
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
	return out.Emit(b)
}

// Watermark implements Operator. It fires the event-time timers that are due.
func (p *process) Watermark(w base.Time, out operator.Collector) error {
	p.readClock()
	if p.order != nil {
		if err := p.order.advance(w, out); err != nil {
			return err
		}
	}
	// Rows in time order have gone beyond the last watermark.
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
		out.Dropped(p.wallTimers.Clear())
	}
	if w != base.EndOfTime {
		p.expiryTime = w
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
		return base.NoTime // rows may go on from any time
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
