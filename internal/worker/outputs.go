package worker

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/worker/lane"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// minPart is the minimum size of an output part; see connectors.PartSink.
const minPart = 1 << 20

// outputs tracks a group's open outputs. Except for its atomics, only serveSnapshots uses it.
type outputs struct {
	open  map[lane.OutputSlot]*openOutput
	rolls map[string]connectors.RollPolicy // by sink
	sinks map[string]connectors.Sink
	cache *sectionCache
	part  int64 // size at which an output starts another part; 0: never

	nextDue atomic.Int64 // time in microseconds at which the next output closes; 0: none is open
	// Outputs of ordered sinks also close on a layout change, because newer outputs wait for them.
	ordered map[string]bool
	layout  atomic.Uint64 // of the latest committed manifest
	oldest  atomic.Uint64 // 1 + the oldest layout among open ordered outputs; 0: none
}

type openOutput struct {
	rng    string // differs from the slot's range if another group opened the output
	number uint64
	bytes  int64
	part   int64 // value of bytes at the start of the last part
	opened time.Time
	layout uint64
}

// newOutputs restores a group's open outputs. If most is not 0, it caps every sink's roll size.
func newOutputs(
	manifest *pb.Manifest, group uint32, sinks map[string]connectors.Sink, cache *sectionCache, most int64,
) *outputs {
	o := &outputs{
		open:    map[lane.OutputSlot]*openOutput{},
		rolls:   map[string]connectors.RollPolicy{},
		sinks:   sinks,
		cache:   cache,
		part:    most,
		ordered: orderedOf(sinks),
	}
	o.layout.Store(manifest.Layout)
	for name, s := range sinks {
		policy := connectors.RollPolicyOf(s)
		if most > 0 {
			policy.Bytes = min(policy.Bytes, most)
		}
		o.rolls[name] = policy
	}
	// An output closes only when a report says so. The group must adopt its open outputs, with
	// their size and age, or their committed rows would never be published.
	for _, out := range manifest.Outputs {
		if out.Closed || out.Group != group {
			continue
		}
		x := &openOutput{rng: out.Range, number: out.Number, opened: time.UnixMicro(out.OpenedUs), layout: out.Layout}
		for _, s := range out.Sections {
			x.bytes += s.Length
		}
		at := lane.OutputSlot{Sink: out.Sink, Range: out.Range}
		if checkpoint.IsGroupRange(at.Range) {
			at.Range = checkpoint.GroupRange(group) // see checkpoint.CanHandOver
		}
		o.open[at] = x
	}
	// A restored output must be able to trigger a snapshot even if no further row arrives.
	o.noteDue()
	return o
}

// report appends a snapshot's sink rows to the open outputs, and closes the outputs that are due.
// At the end of input, all of them are due. request may be nil.
func (o *outputs) report(r *pb.Report, p *pack.Writer, c *lane.Encoded, now time.Time, request *pb.Snapshot) {
	// A slot can have several sections, but checkpoint.Apply refuses an output that is listed
	// twice.
	reported := map[lane.OutputSlot]*pb.ReportOutput{}
	for _, s := range c.Outputs {
		x, ro := o.open[s.Slot], reported[s.Slot]
		if ro == nil {
			ro = &pb.ReportOutput{}
			reported[s.Slot] = ro
		}
		// No two committed snapshots share a number, so the number makes the output's name unique.
		if x == nil {
			x = &openOutput{rng: s.Slot.Range, number: r.Snapshot, opened: now, layout: o.layout.Load()}
			o.open[s.Slot] = x
			ro.Schema = pack.EncodeSchema(s.Schema)
		}
		ro.Key = &pb.OutputKey{Sink: s.Slot.Sink, Range: x.rng, Number: x.number}
		ro.OpenedUs = x.opened.UnixMicro()
		sec := s.Section(p)
		sec.Signs = s.Signs
		if o.part > 0 && x.bytes-x.part >= max(o.part, minPart) {
			sec.StartsPart, x.part = true, x.bytes
		}
		ro.Sections = append(ro.Sections, sec)
		if len(s.Records) > 0 {
			o.cache.put(p.Objects()[sec.Object].Key, sec.Offset, s.Records, sec.Length)
		}
		x.bytes += sec.Length
	}
	// Outputs without new rows can be due too, by age or because no lane writes to their slot.
	for at, x := range o.open {
		written := slices.Contains(c.Slots, at) || o.rolls[at.Sink].Shared && checkpoint.IsGroupRange(at.Range)
		if written && !r.Ended && !o.due(at, x, now) && !o.closedBy(request, at, x, now) {
			continue
		}
		if c.Partial() && connectors.IsTransactional(o.sinks[at.Sink]) && slices.Contains(c.Slots, at) {
			continue // its readers must not see a part of a source transaction
		}
		if reported[at] == nil {
			reported[at] = &pb.ReportOutput{
				Key:      &pb.OutputKey{Sink: at.Sink, Range: x.rng, Number: x.number},
				OpenedUs: x.opened.UnixMicro(),
			}
		}
		reported[at].Close = true
		delete(o.open, at)
	}
	for _, ro := range reported {
		r.Outputs = append(r.Outputs, ro)
	}
	o.noteDue()
	// Map iteration is random. Sort to keep the report deterministic.
	slices.SortFunc(r.Outputs, func(a, b *pb.ReportOutput) int {
		return cmp.Or(cmp.Compare(a.Key.Sink, b.Key.Sink), cmp.Compare(a.Key.Range, b.Key.Range))
	})
}

// renumber adopts the output numbers of a resubmitted report.
func (o *outputs) renumber(r *pb.Report) {
	for _, ro := range r.Outputs {
		if x := o.open[lane.OutputSlot{Sink: ro.Key.Sink, Range: ro.Key.Range}]; x != nil {
			x.number = ro.Key.Number
		}
	}
}

// due reports whether an output has reached the size, age or layout at which it closes.
func (o *outputs) due(at lane.OutputSlot, x *openOutput, now time.Time) bool {
	r := o.rolls[at.Sink]
	return o.ordered[at.Sink] && x.layout != o.layout.Load() || r.Due(x.bytes, now.Sub(x.opened))
}

// closedBy reports whether a drain, or the end of a short run, closes an output. The coordinator
// waits for the outputs that are due by its own clock, so both clocks count.
func (o *outputs) closedBy(request *pb.Snapshot, at lane.OutputSlot, x *openOutput, now time.Time) bool {
	until := request.GetCloseUntilUs()
	if until == 0 || !o.rolls[at.Sink].Explicit {
		return request.GetClose()
	}
	return o.due(at, x, time.UnixMicro(until+1)) || o.due(at, x, now.Add(connectors.RollGrace))
}

// anyDue reports whether an output needs a snapshot to close. It is safe for concurrent use.
func (o *outputs) anyDue(now time.Time) bool {
	if n := o.oldest.Load(); n != 0 && n-1 < o.layout.Load() {
		return true
	}
	next := o.nextDue.Load()
	return next != 0 && now.UnixMicro() >= next
}

// noteDue updates the time and the layout at which the next output closes.
func (o *outputs) noteDue() {
	next, oldest := int64(0), uint64(0)
	for at, x := range o.open {
		if o.ordered[at.Sink] && (oldest == 0 || x.layout+1 < oldest) {
			oldest = x.layout + 1
		}
		if t := x.opened.Add(o.rolls[at.Sink].Age).UnixMicro(); next == 0 || t < next {
			next = t
		}
	}
	o.nextDue.Store(next)
	o.oldest.Store(oldest)
}
