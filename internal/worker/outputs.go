package worker

import (
	"cmp"
	"maps"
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

// outputs decides which outputs a group's rows go to, and when they close. The committed manifest is its
// only state, because each snapshot builds on a committed one. It is safe for concurrent use.
type outputs struct {
	group uint32
	rolls map[string]connectors.RollPolicy // by sink
	sinks map[string]connectors.Sink
	cache *sectionCache
	part  int64 // size at which an output starts another part; 0: never
	// Outputs of ordered sinks also close on a layout change, because newer outputs wait for them.
	ordered map[string]bool

	nextDue atomic.Int64 // time in microseconds at which the next output closes; 0: none is open
}

type openOutput struct {
	rng      string // differs from the slot's range if an earlier version opened the output
	number   uint64
	bytes    int64
	part     int64 // value of bytes at the start of the last part
	opened   time.Time
	outdated bool // it is from an earlier layout
}

// newOutputs returns the outputs of a group. If most is not 0, it caps every sink's roll size.
func newOutputs(group uint32, sinks map[string]connectors.Sink, cache *sectionCache, most int64) *outputs {
	o := &outputs{
		group:   group,
		rolls:   map[string]connectors.RollPolicy{},
		sinks:   sinks,
		cache:   cache,
		part:    most,
		ordered: orderedOf(sinks),
	}
	for name, s := range sinks {
		policy := connectors.RollPolicyOf(s)
		if most > 0 {
			policy.Bytes = min(policy.Bytes, most)
		}
		o.rolls[name] = policy
	}
	return o
}

// open returns the open outputs to which the group can append.
func (o *outputs) open(manifest *pb.Manifest) map[lane.OutputSlot]*openOutput {
	open := map[lane.OutputSlot]*openOutput{}
	for _, out := range manifest.Outputs {
		if out.Closed || out.Group != o.group && !out.JobWide {
			continue
		}
		x := &openOutput{
			rng:      out.Range,
			number:   out.Number,
			opened:   time.UnixMicro(out.OpenedUs),
			outdated: out.Layout != manifest.Layout,
		}
		for _, s := range out.Sections {
			if s.StartsPart {
				x.part = x.bytes
			}
			x.bytes += s.Length
		}
		at := lane.OutputSlot{Sink: out.Sink, Range: out.Range, JobWide: out.JobWide}
		if at.JobWide {
			at.Range = checkpoint.JobRange
		}
		open[at] = x
	}
	return open
}

// report appends a snapshot's sink rows to the open outputs, and closes the outputs that are due.
func (o *outputs) report(
	r *pb.Report, p *pack.Writer, c *lane.Encoded, manifest *pb.Manifest, now time.Time, request *pb.Snapshot,
) {
	o.nextDue.Store(0) // until the commit shows which outputs are still open
	// A slot can have several sections, but checkpoint.Apply refuses an output that is listed
	// twice.
	open, reported := o.open(manifest), map[lane.OutputSlot]*pb.ReportOutput{}
	entry := func(at lane.OutputSlot) *pb.ReportOutput {
		if x := open[at]; reported[at] == nil {
			key := &pb.OutputKey{Sink: at.Sink, Range: x.rng, Number: x.number}
			reported[at] = &pb.ReportOutput{Key: key, OpenedUs: x.opened.UnixMicro(), JobWide: at.JobWide}
		}
		return reported[at]
	}
	for _, s := range c.Outputs {
		// No two checkpoints share a number, so the number makes the output's name unique.
		if open[s.Slot] == nil {
			open[s.Slot] = &openOutput{rng: s.Slot.Range, number: r.Snapshot, opened: now}
			entry(s.Slot).Schema = pack.EncodeSchema(s.Schema)
		}
		x, ro, sec := open[s.Slot], entry(s.Slot), s.Section(p)
		sec.Signs = s.Signs
		// The sections of other groups may come in between, so each group gets a fraction of a part.
		part, pending := max(o.part, minPart), x.bytes-x.part
		if s.Slot.JobWide && checkpoint.Distributed(manifest) {
			part, pending = part/int64(len(manifest.Groups)), pending+sec.Length
		}
		if o.part > 0 && pending >= part {
			sec.StartsPart, x.part = true, x.bytes
		}
		ro.Sections, x.bytes = append(ro.Sections, sec), x.bytes+sec.Length
		if len(s.Records) > 0 && (!s.Slot.JobWide || o.group == checkpoint.FirstGroup(manifest)) {
			o.cache.put(p.Objects()[sec.Object].Key, sec.Offset, s.Records, sec.Length)
		}
	}
	// Outputs without new rows can be due too: by age, or because nothing will be added to them.
	for at, x := range open {
		written := !r.Ended && (slices.Contains(c.Slots, at) || o.rolls[at.Sink].Shared && checkpoint.IsGroupRange(at.Range))
		if at.JobWide { // checkpoint.Apply knows when all groups have ended
			written = connectors.IsTransactional(o.sinks[at.Sink])
		}
		if !written || o.due(at, x, now) || o.closedBy(request, at, x, now) {
			entry(at).Close = true
		}
	}
	// Map iteration is random. Sort to keep the report deterministic.
	r.Outputs = slices.SortedFunc(maps.Values(reported), func(a, b *pb.ReportOutput) int {
		return cmp.Or(cmp.Compare(a.Key.Sink, b.Key.Sink), cmp.Compare(a.Key.Range, b.Key.Range))
	})
}

// due reports whether an output has reached the size, age or layout at which it closes.
func (o *outputs) due(at lane.OutputSlot, x *openOutput, now time.Time) bool {
	r := o.rolls[at.Sink]
	return o.ordered[at.Sink] && x.outdated || r.Due(x.bytes, now.Sub(x.opened))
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

// anyDue reports whether an output needs a snapshot to close.
func (o *outputs) anyDue(now time.Time) bool {
	next := o.nextDue.Load()
	return next != 0 && now.UnixMicro() >= next
}

// committed updates the time at which the next output closes, so that it can trigger a snapshot even if
// no further row arrives.
func (o *outputs) committed(manifest *pb.Manifest) {
	next := int64(0)
	for at, x := range o.open(manifest) {
		due := x.opened
		if !o.due(at, x, x.opened) {
			due = due.Add(o.rolls[at.Sink].Age)
		}
		if t := max(1, due.UnixMicro()); next == 0 || t < next {
			next = t
		}
	}
	o.nextDue.Store(next)
}
