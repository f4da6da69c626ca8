package lane

import (
	"fmt"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/worker/compaction"
	"github.com/sabot-stream/sabot/internal/worker/exchange"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/internal/worker/readerstate"
	"github.com/sabot-stream/sabot/objstate"
)

// readerState returns the options that the states of a lane's readers have in common.
func (b *builder) readerState() readerstate.Options {
	return readerstate.Options{
		Fetch: b.opt.Storage.State,
		Cache: &objstate.Cache{Limit: backlogOf(b.opt.Memory) / 2},
		Epoch: func() uint64 { return b.set.manifest.Load().Epoch },
	}
}

// newReaderState returns the connectors.State of a captured table.
func (l *sourceLane) newReaderState(s *activeSplit) *readerstate.Store {
	o := l.readerState
	o.Refs = func() objstate.Version {
		manifest := l.manifest.Load()
		return objstate.Version{ID: manifest, Of: func(string) (refs []objstate.Ref) {
			for _, r := range checkpoint.SourceOf(manifest, s.in.name).Splits[0].State {
				refs = append(refs, compaction.Ref(r, manifest.Objects))
			}
			return refs
		}}
	}
	return readerstate.New(s.in.name+".reader", o)
}

// takeReaderState adds the writes of a chunk to the next snapshot. They count as held rows, so that
// they trigger a snapshot and then backpressure.
func (l *sourceLane) takeReaderState(s *activeSplit, mark connectors.StateMark) {
	if mark != 0 {
		l.held.add(s.state.Take(mark))
		l.dirty.Store(true)
	}
}

// readerChanges are the writes of a reader between two barriers.
type readerChanges struct {
	*readerstate.Frozen
	segment segmentBytes // it has no data if there are no entries
}

// freezeReaderState adds the writes of a split's reader to a part, whose last split it must be.
func (l *sourceLane) freezeReaderState(p *part, s *activeSplit, n exchange.Snapshot) {
	if s.state == nil {
		return
	}
	frozen := s.state.Freeze(uint64(n))
	if frozen == nil {
		return
	}
	if p.readers == nil {
		p.readers = map[int]*readerChanges{}
	}
	p.readers[len(p.splits)-1] = &readerChanges{Frozen: frozen}
	p.bytes += frozen.Bytes
	l.held.snapshot(frozen.Bytes)
}

func (c *readerChanges) encode() (err error) {
	if c.segment.data, c.segment.meta, err = c.Encode(); err != nil {
		return fmt.Errorf("encode table %q: %w", c.segment.meta.Table, err)
	}
	return nil
}

// addTo adds the changes to the last split of a report.
func (c *readerChanges) addTo(r *pb.Report, p *pack.Writer) {
	split := r.Splits[len(r.Splits)-1]
	split.ClearsState = c.Clears
	if len(c.segment.data) > 0 {
		object, offset := p.Locate(pack.State, nil, c.segment.data)
		split.State = c.segment.reference(rowkey.Range{Hi: checkpoint.HashSpace}, object, offset)
		split.State.Snapshot = r.Snapshot
	}
}
