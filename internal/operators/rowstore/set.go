package rowstore

import (
	"encoding/binary"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// Set keeps the rows of each key, and finds those that are retracted. Equal rows of a key share an
// entry with their number. Its suffix is the time of the entry, if the entries have one, a byte that
// tells rows with equal hashes apart, and the hash of the row.
type Set struct {
	*Rows
	Entries *objstate.Entries
	Copies  int     // column with the number of equal rows; the columns of the rows follow it
	time    int     // column with the event time, which is part of the row; -1: it is not
	times   []int64 // of the batch
	suffix  []byte  // of the last lookup
	fixed   int     // length of its part that is the same for all lookups
	hash    []uint64
	added   uint64 // number of calls of AddNew
}

// NewSet returns the rows in entries. Each entry's suffix begins with prefix. time is the column with
// the event times, or -1.
func NewSet(rows *Rows, entries *objstate.Entries, time int, prefix []byte) *Set {
	return &Set{
		Rows:    rows,
		Entries: entries,
		Copies:  rows.First - 1,
		time:    time,
		suffix:  append(append([]byte{}, prefix...), make([]byte, 9)...),
		fixed:   len(prefix),
	}
}

// BindRows sets the batch from which rows are found and added.
func (s *Set) BindRows(b *batch.Batch) {
	s.Bind(b.Cols)
	s.times = b.Times
}

// Find returns the entry of a key that holds a row of the batch, or NoSlot. hash is that of the row.
func (s *Set) Find(slot uint32, row int32, hash uint64) (entry uint32) {
	s.aim(row, hash)
	for n := 0; ; n++ {
		s.suffix[s.fixed] = byte(n)
		entry = s.Entries.Find(slot, s.suffix)
		if entry == objstate.NoSlot || s.Same(s.Entries.Cols, entry, row) &&
			(s.time < 0 || s.Entries.Cols[s.time].Ints[entry] == s.times[row]) {
			return entry
		}
	}
}

// aim puts the hash of a row into the suffix.
func (s *Set) aim(row int32, hash uint64) {
	if s.time >= 0 {
		hash = mix(hash, uint64(s.times[row]))
	}
	binary.LittleEndian.PutUint64(s.suffix[s.fixed+1:], hash)
}

// Prefetch reads the entries of a sparse table that find and remove will probe for the given rows.
func (s *Set) Prefetch(slots []uint32, rows []int32, hashes []uint64, signs []int8) {
	var owners []uint32
	suffixes := rowkey.Column{Offsets: []int32{0}}
	add := func(slot uint32, n byte) {
		s.suffix[s.fixed] = n
		owners, suffixes.Bytes = append(owners, slot), append(suffixes.Bytes, s.suffix...)
		suffixes.Offsets = append(suffixes.Offsets, int32(len(suffixes.Bytes)))
	}
	for k, row := range rows {
		s.aim(row, hashes[k])
		if add(slots[k], 0); operator.SignAt(signs, row) < 0 {
			add(slots[k], 1)
		}
	}
	s.Entries.EnsureAll(owners, suffixes, operator.Iota(len(owners)), nil)
}

// FindOne is find for a row whose hash is not known yet.
func (s *Set) FindOne(slot uint32, row int32) (entry uint32) {
	s.row[0] = row
	s.hash = s.Hashes(s.row[:], s.hash)
	return s.Find(slot, row, s.hash[0])
}

// Add adds an entry for a row that find has just not found. It has no copies yet.
func (s *Set) Add(slot uint32, row int32) (entry uint32) {
	entry = s.Entries.Put(slot, s.suffix)
	s.fillIn(row, entry)
	return entry
}

// fillIn stores a row of the batch in an entry.
func (s *Set) fillIn(row int32, entry uint32) {
	s.PutRow(s.Entries.Cols, row, entry)
	if s.time >= 0 {
		s.Entries.Cols[s.time].Ints[entry] = s.times[row]
	}
}

// AddNew adds an entry for a row that will never be looked for. Its suffix only has to be new. With a prefix, it is
// made of some number that differs between most rows.
func (s *Set) AddNew(slot uint32, row int32, number int64) (entry uint32) {
	if s.fixed == 0 {
		entry = s.Entries.Add(slot)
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
		if entry, fresh := s.Entries.Ensure(slot, s.suffix); fresh {
			s.Entries.Touch(entry)
			s.fillIn(row, entry)
			return entry
		}
	}
}

// Remove deletes an entry without copies. It stays if another row has the same hash, because find would
// stop at the gap.
func (s *Set) Remove(slot, entry uint32) {
	s.suffix = append(s.suffix[:0], s.Entries.Suffix(entry)...)
	s.suffix[s.fixed]++
	if s.Entries.Find(slot, s.suffix) == objstate.NoSlot {
		s.Entries.Delete(entry)
	}
}

// SetDue sets the time of the entries to look for, which is when the watermark has passed event time at.
// It returns false if it has.
func (s *Set) SetDue(at int64, low base.Time) bool {
	due := min(base.Time(at), operator.LastDue-1) + 1
	copy(s.suffix, objstate.TimeSuffix(due))
	return due > objstate.ExpiredAt(low, 0)
}
