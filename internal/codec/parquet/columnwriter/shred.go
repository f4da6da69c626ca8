package columnwriter

import (
	"encoding/binary"
	"errors"
	"math/bits"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
)

// slot is one entry of a leaf's levels, while they are being computed from the root down.
type slot struct {
	index                  int32 // in the current array, or absent
	repetition, definition uint16
}

// absent marks a slot that ended at a null or an empty list.
const absent = -1

// shredder splits a nested array into leaves with repetition and definition levels (Melnik et al.,
// "Dremel", VLDB 2010). It makes one pass over the slots for each node of the type.
type shredder struct {
	leaves []*column // not yet visited
	work   *workspace
}

// add writes a top-level column.
func (s *shredder) add(f arrow.Field, a arrow.Array) error {
	if _, nested := f.Type.(arrow.NestedType); !nested {
		return s.nextLeaf().add(a, s.work)
	}
	slots := make([]slot, a.Len())
	for i := range slots {
		slots[i].index = int32(i)
	}
	return s.shred(f, a, slots, 0)
}

func (s *shredder) nextLeaf() *column {
	c := s.leaves[0]
	s.leaves = s.leaves[1:]
	return c
}

// shred writes the values of a that the slots refer to, and modifies the slots. depth is the number
// of enclosing lists.
func (s *shredder) shred(f arrow.Field, a arrow.Array, slots []slot, depth uint16) error {
	someNull, allNull := a.NullN() > 0, f.Type.ID() == arrow.NULL
	for i := range slots {
		switch x := &slots[i]; {
		case x.index == absent:
		case allNull || (someNull && a.IsNull(int(x.index))):
			x.index = absent
			if !f.Nullable {
				return errors.New("it has nulls, but is not nullable")
			}
		case f.Nullable:
			x.definition++
		}
	}
	switch a := a.(type) {
	case *array.Struct:
		own := make([]slot, len(slots))
		for i, child := range f.Type.(*arrow.StructType).Fields() {
			copy(own, slots)
			if err := s.shred(child, a.Field(i), own, depth); err != nil {
				return err
			}
		}
	case array.ListLike: // a map is a list of entry structs
		element := f.Type.(arrow.ListLikeType).ElemField()
		element.Nullable = element.Nullable && f.Type.ID() != arrow.MAP
		return s.shred(element, a.ListValues(), expand(a, slots, depth+1), depth+1)
	default:
		s.nextLeaf().addSlots(a, slots, s.work)
	}
	return nil
}

// expand replaces each non-empty list by its elements.
func expand(a array.ListLike, lists []slot, depth uint16) []slot {
	out := make([]slot, 0, 2*len(lists))
	for _, x := range lists {
		var from, to int64
		if x.index != absent {
			from, to = a.ValueOffsets(int(x.index))
		}
		if from == to {
			out = append(out, slot{absent, x.repetition, x.definition})
		}
		for i := from; i < to; i++ {
			out = append(out, slot{int32(i), x.repetition, x.definition + 1})
			x.repetition = depth
		}
	}
	return out
}

// addSlots appends whole rows to a leaf of a nested column. Pages end only between rows.
func (c *column) addSlots(a arrow.Array, slots []slot, w *workspace) {
	const step = 64 // slots between checks of the page size
	for p := &c.page; len(slots) > 0; {
		c.start()
		n := min(step, len(slots))
		for n < len(slots) && slots[n].repetition > 0 {
			n++
		}
		p.addSlots(a, slots[:n], c.values)
		slots = slots[n:]
		if p.rows >= pageRows || p.size() >= pageBytes {
			c.finish(w)
		}
	}
}

func (p *page) addSlots(a arrow.Array, slots []slot, v encoder) {
	p.acquire()
	from, to := 0, 0 // a run of consecutive values
	flush := func() {
		if to > from {
			p.buf = v.add(p.buf, a, from, to-from, nil)
		}
	}
	for _, x := range slots {
		p.repetitions = append(p.repetitions, uint32(x.repetition))
		p.definitions = append(p.definitions, uint32(x.definition))
		switch i := int(x.index); i {
		case absent:
			p.nulls++
		case to:
			to++
		default:
			flush()
			from, to = i, i+1
		}
	}
	flush()
	p.rows += len(slots)
}

// appendLevels appends length-prefixed levels. Parquet omits them if they can only be 0.
func appendLevels(b []byte, levels []uint32, maximum int16) []byte {
	if maximum == 0 {
		return b
	}
	at := len(b)
	b = appendHybrid(slices.Grow(b, lengthBytes)[:at+lengthBytes], levels, bits.Len16(uint16(maximum)))
	binary.LittleEndian.PutUint32(b[at:], uint32(len(b)-at-lengthBytes))
	return b
}
