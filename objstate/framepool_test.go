package objstate

import (
	"fmt"
	"testing"

	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/base"
)

// managedTable is a plain part that is subject to the memory limit.
type managedTable struct{ *plain }

func (m managedTable) onCommit(uint64) {}

func (m managedTable) memory() usage { return m.table(0).usage() }

func (m managedTable) shrink(int64) int { return 0 }

// snapshotOf changes the given number of keys and encodes the snapshot.
func snapshotOf(t *testing.T, s *Store, p *plain, snapshot uint64, keys int) {
	t.Helper()
	tab := p.table(0)
	for k := range keys {
		key := rowkey.AppendString(nil, fmt.Sprintf("key-%06d", k))
		slot, _ := tab.upsert(rowkey.HashOf(key), key)
		tab.Cols[0].Ints[slot], tab.Cols[1].Strings[slot], tab.Cols[1].Valid[slot] = int64(snapshot), "text", true
		tab.Touch(slot)
	}
	rows := 0
	err := s.Freeze(base.NoTime, snapshot).Encode(func(_ []byte, m Meta) error {
		rows += m.Info.Rows
		return nil
	})
	if err != nil || rows != keys {
		t.Fatalf("snapshot %d has %d rows, want %d: %v", snapshot, rows, keys, err)
	}
}

func (managedTable) startPaging() {}

// TestFramePool checks that the memory of a snapshot's frames counts as used, serves the next
// snapshot, and is released when memory is short or a snapshot needs little of it.
func TestFramePool(t *testing.T) {
	memory := NewMemory(64 << 20)
	s, err := NewStore(Options{Ranges: rowkey.Even(1), KeyFields: keyFields, Watermark: base.NoTime, Memory: memory,
		Refs: func() Version { return Version{ID: 0, Of: func(string) []Ref { return nil }} }})
	if err != nil {
		t.Fatal(err)
	}
	p := &plain{tables: map[int64]*Table{}}
	s.register(Spec{Name: "t", Schema: schema}, p).activate()
	s.manage(managedTable{p})
	used := func() int64 {
		s.Trim()
		return memory.Used()
	}

	snapshotOf(t, s, p, 1, 10_000)
	kept, tables := s.frames.bytes(), p.table(0).usage().allocated
	if kept < 10_000*30 {
		t.Errorf("%d bytes are kept after 10,000 rows of at least 30 bytes", kept)
	}
	if got, want := used(), tables+kept; got != want {
		t.Errorf("%d bytes are in use, want %d for the table and %d for spare frames", got, tables, kept)
	}
	snapshotOf(t, s, p, 2, 9_000)
	if got := s.frames.bytes(); got != kept {
		t.Errorf("%d bytes are kept after another snapshot, want the same %d", got, kept)
	}
	snapshotOf(t, s, p, 3, 100)
	if got := s.frames.bytes(); got != 0 {
		t.Errorf("%d bytes are kept after a snapshot that needed a hundredth of them", got)
	}
	snapshotOf(t, s, p, 4, 10_000)
	tables = p.table(0).usage().allocated
	memory.limit = tables + kept/2
	if got := used(); got != tables || s.frames.bytes() != 0 {
		t.Errorf("with short memory %d bytes are in use and %d are kept, want %d and 0", got, s.frames.bytes(), tables)
	}
	snapshotOf(t, s, p, 5, 10_000)
	if f := s.Freeze(base.NoTime, 6); f.frames[0] != nil || s.frames.bytes() != 0 {
		t.Errorf("%d bytes are kept after a snapshot without changes", s.frames.bytes())
	}
}
