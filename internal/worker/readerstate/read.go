package readerstate

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// pageWrites is the number of uncommitted writes at which a page ends.
const pageWrites = 1024

// segments reads the committed entries.
type segments struct {
	*objstate.Reader
	fetch objstate.Fetch // for the context of the current call
}

func (s *Store) openSegments() (*segments, error) {
	x := &segments{}
	store, err := objstate.NewStore(objstate.Options{
		Ranges:    []rowkey.Range{allHashes},
		KeyFields: []arrow.Field{{Name: "key", Type: types.Binary}},
		Refs:      s.o.Refs,
		Fetch:     func(spans []objstate.Span) ([][]byte, error) { return x.fetch(spans) },
		Cache:     s.o.Cache,
	})
	if err != nil {
		return nil, err
	}
	x.Reader = store.Reader(objstate.Spec{Name: s.table, Schema: schema})
	return x, nil
}

// Find implements connectors.State.
func (s *Store) Find(ctx context.Context, ranges []connectors.StateRange) (_ []connectors.StatePage, err error) {
	m := s.memtable()
	lookups := make([]objstate.LookupKey, len(ranges))
	for i, r := range ranges {
		key := rowkey.AppendString(nil, r.Key)
		lookups[i] = objstate.LookupKey{Hash: rowkey.HashOf(key), Key: key, Suffix: r.From}
	}
	var stored map[string]entries
	next := make([][]byte, len(ranges))
	if s.o.Refs != nil && !m.cleared {
		if stored, next, err = s.findStored(ctx, lookups); err != nil {
			return nil, err
		}
	}
	pages := make([]connectors.StatePage, len(ranges))
	for i, w := range lookups {
		pages[i] = m.page(w, stored[string(w.Key)], next[i])
	}
	return pages, nil
}

// entries has values by their suffixes.
type entries map[string][]byte

// findStored returns the committed entries by key, and the result of objstate.Reader.FindFrom.
func (s *Store) findStored(ctx context.Context, lookups []objstate.LookupKey) (_ map[string]entries, next [][]byte,
	err error) {
	if s.segments == nil {
		if s.segments, err = s.openSegments(); err != nil {
			return nil, nil, err
		}
	}
	s.segments.fetch = s.o.Fetch(ctx)
	found := map[string]entries{}
	reset := func() { clear(found) }
	next, err = s.segments.FindFrom(lookups, reset, func(key, suffix []byte, rows *segment.Rows, i int) {
		own := found[string(key)]
		if own == nil {
			own = entries{}
			found[string(key)] = own
		}
		if rows.Ops[i] == segment.Delete {
			delete(own, string(suffix))
		} else {
			own[string(suffix)] = []byte(rows.Cols[0].String(i))
		}
	})
	return found, next, err
}

// page applies the writes of a key to its committed entries, which end before next. Found may be nil.
func (m *memtable) page(w objstate.LookupKey, found entries, next []byte) connectors.StatePage {
	if found == nil {
		found = entries{}
	}
	count := 0
	m.writes.Ascend(&write{key: w.Key, suffix: w.Suffix}, func(x *write) bool {
		switch count++; {
		case !bytes.Equal(x.key, w.Key), next != nil && bytes.Compare(x.suffix, next) >= 0:
			return false
		case count > pageWrites:
			next = x.suffix
			return false
		case x.deletes:
			delete(found, string(x.suffix))
		default:
			found[string(x.suffix)] = x.value
		}
		return true
	})
	page := connectors.StatePage{Next: next}
	for _, suffix := range slices.Sorted(maps.Keys(found)) {
		if next == nil || suffix < string(next) {
			page.Entries = append(page.Entries, connectors.StateEntry{Suffix: []byte(suffix), Value: found[suffix]})
		}
	}
	return page
}

// Scan implements connectors.State.
func (s *Store) Scan(ctx context.Context, visit func([]byte, connectors.StateEntry) error) (err error) {
	m := s.memtable()
	writes := m.writes.Copy() // visit may change the original
	yield := func(key, suffix, value []byte) error {
		return visit([]byte(rowkey.String(string(key))), connectors.StateEntry{Suffix: suffix, Value: value})
	}
	if s.o.Refs != nil && !m.cleared {
		stored, err := s.openSegments() // visit may use s.segments
		if err != nil {
			return err
		}
		stored.fetch = s.o.Fetch(ctx)
		err = stored.Scan(func(key, suffix []byte, rows *segment.Rows, i int) error {
			if _, isOverwritten := writes.Get(&write{key: key, suffix: suffix}); isOverwritten {
				return nil
			}
			return yield(key, suffix, []byte(rows.Cols[0].String(i)))
		})
		if err != nil {
			return err
		}
	}
	writes.Scan(func(w *write) bool {
		if !w.deletes {
			err = yield(w.key, w.suffix, w.value)
		}
		return err == nil
	})
	return err
}
