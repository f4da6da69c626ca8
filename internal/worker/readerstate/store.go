package readerstate

import (
	"bytes"
	"context"
	"encoding/binary"
	"iter"
	"slices"
	"sync"

	"github.com/tidwall/btree"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
)

// Options connects a Store to the committed state. With the zero value, nothing is ever committed, and
// all writes stay in memory.
type Options struct {
	Refs  func() objstate.Version // as in objstate.Options
	Epoch func() uint64           // returns a snapshot that later calls of Refs include
	Fetch func(context.Context) objstate.Fetch
	Cache *objstate.Cache // may be nil
}

// Store implements connectors.State. The lane's goroutine calls Take and Freeze, and the reader the rest.
type Store struct {
	table string
	o     Options

	// Only the reader uses these.
	open     group
	lastMark connectors.StateMark
	segments *segments // nil before the first Find

	mu     sync.Mutex
	sealed []*group  // oldest first
	taken  int       // how many of them are at least taken
	frozen int       // and frozen
	index  *memtable // nil if groups have been removed since the last read
}

// group is a sequence of writes. Each is a flag for tombstones, and then the key, the suffix and the value,
// each after its length. The key is in the form of package rowkey.
type group struct {
	clears   bool // before its writes
	writes   []byte
	mark     connectors.StateMark
	snapshot uint64 // 0 until it is frozen
}

// write is a decoded write, which points into its group.
type write struct {
	key, suffix, value []byte
	deletes            bool
}

// New returns the store for a table with the given name, which must be unique in the job.
func New(table string, o Options) *Store { return &Store{table: table, o: o} }

// Put implements connectors.State.
func (s *Store) Put(key, suffix, value []byte) { s.open.add(0, key, suffix, value) }

// Delete implements connectors.State.
func (s *Store) Delete(key, suffix []byte) { s.open.add(1, key, suffix, nil) }

func (g *group) add(deletes byte, key, suffix, value []byte) {
	var buffer [64]byte
	g.writes = append(g.writes, deletes)
	for _, field := range [...][]byte{rowkey.AppendString(buffer[:0], key), suffix, value} {
		g.writes = append(binary.AppendUvarint(g.writes, uint64(len(field))), field...)
	}
}

// decode iterates over encoded writes.
func decode(b []byte) iter.Seq[write] {
	field := func() []byte {
		n, width := binary.Uvarint(b)
		end := width + int(n)
		f := b[width:end:end]
		b = b[end:]
		return f
	}
	return func(yield func(write) bool) {
		for len(b) > 0 {
			deletes := b[0] != 0
			b = b[1:]
			if !yield(write{key: field(), suffix: field(), value: field(), deletes: deletes}) {
				return
			}
		}
	}
}

// Clear implements connectors.State.
func (s *Store) Clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open, s.index = group{clears: true}, nil
}

// Seal implements connectors.State.
func (s *Store) Seal() connectors.StateMark {
	if !s.open.clears && len(s.open.writes) == 0 {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastMark++
	s.open.mark = s.lastMark
	s.sealed = append(s.sealed, new(s.open))
	s.open = group{}
	return s.lastMark
}

// Rollback implements connectors.State.
func (s *Store) Rollback() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open, s.index = group{}, nil
}

// Rewind undoes all writes that have not been taken, so that a new reader can continue from the position of
// the last chunk. The previous reader must have been closed.
func (s *Store) Rewind() {
	s.Rollback()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sealed = s.sealed[:s.taken]
}

// Take adds the writes up to a mark to the next snapshot, and returns the bytes of memory that they need.
func (s *Store) Take(mark connectors.StateMark) (size int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ; s.taken < len(s.sealed) && s.sealed[s.taken].mark <= mark; s.taken++ {
		size += s.sealed[s.taken].size()
	}
	return size
}

// size allows for the index, in which a small write takes about twice its bytes.
func (g *group) size() int64 { return 3 * int64(len(g.writes)) }

// dropCommitted frees the groups that the segments have. The caller holds s.mu.
func (s *Store) dropCommitted() {
	if s.frozen == 0 {
		return
	}
	n, epoch := 0, s.o.Epoch()
	for n < s.frozen && s.sealed[n].snapshot <= epoch {
		n++
	}
	if n > 0 {
		s.sealed, s.index = slices.Delete(s.sealed, 0, n), nil
		s.taken, s.frozen = s.taken-n, s.frozen-n
	}
}

// memtable indexes the latest write of each entry in the groups.
type memtable struct {
	writes  *btree.BTreeG[*write]
	cleared bool // the segments no longer count
	groups  int  // sealed groups that it has
	bytes   int  // of the next group that it has
}

func lessWrite(a, b *write) bool {
	if order := bytes.Compare(a.key, b.key); order != 0 {
		return order < 0
	}
	return bytes.Compare(a.suffix, b.suffix) < 0
}

// memtable brings the index up to date. It remains valid when groups are dropped, because it keeps their writes.
func (s *Store) memtable() *memtable {
	s.mu.Lock()
	s.dropCommitted()
	if s.index == nil {
		s.index = &memtable{writes: btree.NewBTreeGOptions(lessWrite, btree.Options{NoLocks: true})}
	}
	m := s.index
	groups := slices.Clone(s.sealed[m.groups:])
	s.mu.Unlock()

	for _, g := range groups {
		m.add(g)
		m.groups, m.bytes = m.groups+1, 0
	}
	m.add(&s.open)
	return m
}

func (m *memtable) add(g *group) {
	if g.clears && m.bytes == 0 {
		m.writes.Clear()
		m.cleared = true
	}
	for w := range decode(g.writes[m.bytes:]) {
		m.writes.Set(&w)
	}
	m.bytes = len(g.writes)
}
