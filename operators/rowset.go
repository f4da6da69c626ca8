package operators

import (
	"encoding/binary"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/objstate"
)

// rowSet keeps the rows of each key, and finds those that are retracted. Equal rows of a key share an
// entry with their number. Its suffix is the time of the entry, if the entries have one, a byte that
// tells rows with equal hashes apart, and the hash of the row.
type rowSet struct {
	*storedRows
	entries *objstate.Entries
	copies  int     // column with the number of equal rows; the columns of the rows follow it
	time    int     // column with the event time, which is part of the row; -1: it is not
	times   []int64 // of the batch
	suffix  []byte  // of the last lookup
	fixed   int     // length of its part that is the same for all lookups
	hash    []uint64
	added   uint64   // number of calls of addNew
	row     [1]int32 // scratch of add
	entry   [1]uint32
}

// newRowSet returns the rows in entries. Each entry's suffix begins with prefix. time is the column with
// the event times, or -1.
func newRowSet(rows *storedRows, entries *objstate.Entries, time int, prefix []byte) *rowSet {
	return &rowSet{
		storedRows: rows,
		entries:    entries,
		copies:     rows.first - 1,
		time:       time,
		suffix:     append(append([]byte{}, prefix...), make([]byte, 9)...),
		fixed:      len(prefix),
	}
}

// bindRows sets the batch from which rows are found and added.
func (s *rowSet) bindRows(b *batch.Batch) {
	s.bind(b.Cols)
	s.times = b.Times
}

// find returns the entry of a key that holds a row of the batch, or NoSlot. hash is that of the row.
func (s *rowSet) find(slot uint32, row int32, hash uint64) (entry uint32) {
	s.aim(row, hash)
	for n := 0; ; n++ {
		s.suffix[s.fixed] = byte(n)
		entry = s.entries.Find(slot, s.suffix)
		if entry == objstate.NoSlot || s.same(s.entries.Cols, entry, row) &&
			(s.time < 0 || s.entries.Cols[s.time].Ints[entry] == s.times[row]) {
			return entry
		}
	}
}

// aim puts the hash of a row into the suffix.
func (s *rowSet) aim(row int32, hash uint64) {
	if s.time >= 0 {
		hash = mix(hash, uint64(s.times[row]))
	}
	binary.LittleEndian.PutUint64(s.suffix[s.fixed+1:], hash)
}

// prefetch reads the entries of a sparse table that find and remove will probe for the given rows.
func (s *rowSet) prefetch(slots []uint32, rows []int32, hashes []uint64, signs []int8) {
	var owners []uint32
	suffixes := rowkey.Column{Offsets: []int32{0}}
	add := func(slot uint32, n byte) {
		s.suffix[s.fixed] = n
		owners, suffixes.Bytes = append(owners, slot), append(suffixes.Bytes, s.suffix...)
		suffixes.Offsets = append(suffixes.Offsets, int32(len(suffixes.Bytes)))
	}
	for k, row := range rows {
		s.aim(row, hashes[k])
		if add(slots[k], 0); signAt(signs, row) < 0 {
			add(slots[k], 1)
		}
	}
	s.entries.EnsureAll(owners, suffixes, numbersBelow(len(owners)), nil)
}

// findOne is find for a row whose hash is not known yet.
func (s *rowSet) findOne(slot uint32, row int32) (entry uint32) {
	s.row[0] = row
	s.hash = s.hashes(s.row[:], s.hash)
	return s.find(slot, row, s.hash[0])
}

// add adds an entry for a row that find has just not found. It has no copies yet.
func (s *rowSet) add(slot uint32, row int32) (entry uint32) {
	entry = s.entries.Put(slot, s.suffix)
	s.fillIn(row, entry)
	return entry
}

// fillIn stores a row of the batch in an entry.
func (s *rowSet) fillIn(row int32, entry uint32) {
	s.row[0], s.entry[0] = row, entry
	s.put(s.entries.Cols, s.row[:], s.entry[:])
	if s.time >= 0 {
		s.entries.Cols[s.time].Ints[entry] = s.times[row]
	}
}

// addNew adds an entry for a row that will never be looked for. Its suffix only has to be new. With a prefix, it is
// made of some number that differs between most rows.
func (s *rowSet) addNew(slot uint32, row int32, number int64) (entry uint32) {
	if s.fixed == 0 {
		entry = s.entries.Add(slot)
		s.fillIn(row, entry)
		return entry
	}
	if s.time >= 0 {
		number ^= s.times[row]
	}
	for {
		s.added++
		binary.LittleEndian.PutUint64(s.suffix[s.fixed+1:], mix(uint64(number), s.added))
		s.suffix[s.fixed] = 0
		if entry, fresh := s.entries.Ensure(slot, s.suffix); fresh {
			s.entries.Touch(entry)
			s.fillIn(row, entry)
			return entry
		}
	}
}

// remove deletes an entry without copies. It stays if another row has the same hash, because find would
// stop at the gap.
func (s *rowSet) remove(slot, entry uint32) {
	s.suffix = append(s.suffix[:0], s.entries.Suffix(entry)...)
	s.suffix[s.fixed]++
	if s.entries.Find(slot, s.suffix) == objstate.NoSlot {
		s.entries.Delete(entry)
	}
}
