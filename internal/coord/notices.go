package coord

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// shuffles tracks the notices and shuffle objects of the current generation.
type shuffles struct {
	streams  map[streamID]*stream
	readers  map[uint32][]uint32       // by producing stage
	unread   map[string]*shuffleObject // by key
	consumed []string                  // keys of objects to delete after the next commit
}

// streamID identifies the notices of one stage of one group.
type streamID struct{ stage, sender uint32 }

type stream struct {
	sequence uint64 // of the last notice
	barrier  uint64 // the last barrier
}

// shuffleObject is an announced object that some readers have not consumed yet.
type shuffleObject struct {
	streamID
	bytes   int64
	readers []uint32
}

// forward passes a notice on to the groups that read its stage, each with its own block only.
func (m *Machine) forward(w *member, n *pb.Notice) {
	if !m.runs(w, n.Generation) || n.Term != m.manifest.Term {
		if n.Object != "" {
			m.garbage[n.Object] = true
		}
		return
	}
	s, id := &m.shuffles, streamID{n.Stage, w.group}
	if s.streams == nil {
		s.streams, s.readers, s.unread = map[streamID]*stream{}, map[uint32][]uint32{}, map[string]*shuffleObject{}
	}
	if s.streams[id] == nil {
		s.streams[id] = &stream{}
	}
	switch from := s.streams[id]; {
	case n.Sequence <= from.sequence: // a duplicate
		return
	case n.Sequence > from.sequence+1:
		m.log(true, "a notice is missing, restarting", "worker", w.name, "stage", n.Stage)
		m.restart()
		m.forward(w, n) // now stale
		return
	default:
		from.sequence, from.barrier = n.Sequence, max(from.barrier, n.Barrier)
	}
	if s.readers[n.Stage] == nil {
		s.readers[n.Stage] = m.set.Flow.Readers(m.manifest, n.Stage)
	}
	blocks, object := map[uint32][]*pb.ShuffleBlock{}, &shuffleObject{streamID: id}
	for i, b := range n.Blocks {
		blocks[b.Reader] = n.Blocks[i : i+1]
		object.bytes, object.readers = object.bytes+b.Length, append(object.readers, b.Reader)
	}
	if n.Object != "" {
		s.unread[n.Object] = object
	}
	for _, reader := range m.members {
		if _, reads := slices.BinarySearch(s.readers[n.Stage], reader.group); !reads || !reader.assigned || reader == w {
			continue
		}
		m.send(reader, &pb.ToWorker{Message: &pb.ToWorker_Notice{Notice: &pb.Notice{
			Term:       n.Term,
			Generation: n.Generation,
			Stage:      n.Stage,
			Sender:     w.group,
			Sequence:   n.Sequence,
			Object:     n.Object,
			Blocks:     blocks[reader.group],
			Barrier:    n.Barrier,
			Progress:   n.Progress,
		}}})
	}
}

// consumed records that a reader is done with a shuffle object. After the last reader, the sender
// gets its credit back. No restart reads the object again, so it is garbage.
func (m *Machine) consumed(w *member, c *pb.Consumed) {
	o := m.shuffles.unread[c.Object]
	if o == nil || w == nil || !w.assigned {
		return
	}
	if o.readers = slices.DeleteFunc(o.readers, func(g uint32) bool { return g == w.group }); len(o.readers) == 0 {
		delete(m.shuffles.unread, c.Object)
		m.shuffles.consumed = append(m.shuffles.consumed, c.Object)
		m.send(m.holder(o.sender), &pb.ToWorker{Message: &pb.ToWorker_Released{Released: c}})
	}
}

// awaited returns the workers that delay the open checkpoint. Barrier alignment makes all workers wait
// for the first stage that has not passed the barrier, so only its late senders count. A sender that
// waits for its readers is replaced by them.
func (m *Machine) awaited() (late []*member) {
	if m.open == nil {
		return nil
	}
	for stage := range uint32(len(m.manifest.Stages)) { // the last stage sends nothing
		groups := map[uint32]bool{}
		readers := m.set.Flow.Readers(m.manifest, stage)
		for _, g := range checkpoint.GroupsIn(m.manifest, stage) {
			id := streamID{stage, g}
			sends := slices.ContainsFunc(readers, func(reader uint32) bool { return reader != g })
			if s := m.shuffles.streams[id]; !sends || (s != nil && s.barrier == m.open.n) {
				continue
			}
			blocked := false
			for _, o := range m.shuffles.unread {
				for _, reader := range o.readers {
					if o.streamID == id {
						groups[reader], blocked = true, true
					}
				}
			}
			groups[g] = groups[g] || !blocked
		}
		if late = m.runners(func(g uint32) bool { return groups[g] && m.open.reports[g] == nil }); len(late) > 0 {
			return late
		}
	}
	return m.runners(func(g uint32) bool { return m.open.reports[g] == nil })
}

// runners returns the workers that run the matching groups.
func (m *Machine) runners(match func(group uint32) bool) []*member {
	return slices.DeleteFunc(slices.Clone(m.members), func(w *member) bool { return !w.assigned || !match(w.group) })
}
