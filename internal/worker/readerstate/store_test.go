package readerstate

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/objstate"
)

// bucket commits the segments of one store.
type bucket struct {
	objects [][]byte
	refs    []objstate.Ref
	epoch   uint64
}

func (b *bucket) open() *Store {
	fetch := func(spans []objstate.Span) (parts [][]byte, err error) {
		for _, s := range spans {
			n, _ := strconv.Atoi(s.Object)
			parts = append(parts, b.objects[n][s.Off:s.Off+s.N])
		}
		return parts, nil
	}
	return New("t", Options{
		Refs: func() objstate.Version {
			refs := slices.Clone(b.refs)
			return objstate.Version{ID: b.epoch, Of: func(string) []objstate.Ref { return refs }}
		},
		Epoch: func() uint64 { return b.epoch },
		Fetch: func(context.Context) objstate.Fetch { return fetch },
		Cache: &objstate.Cache{Limit: 1 << 20},
	})
}

func (b *bucket) commit(t *testing.T, f *Frozen) {
	b.epoch++
	if f == nil {
		return
	}
	encoded, m, err := f.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if f.Clears {
		b.refs = nil
	}
	if encoded != nil {
		b.refs = append(b.refs, objstate.Ref{Object: strconv.Itoa(len(b.objects)), Length: m.Info.Length,
			CRC: m.Info.CRC, IndexCRC: m.Info.IndexCRC, Tail: m.Info.Tail, Rows: int64(m.Info.Rows), Bounds: allHashes})
		b.objects = append(b.objects, encoded)
	}
}

// model has values by key and suffix, with a slash between these.
type model map[string]string

var keys = []string{"a", "a\x00", "b"}

func (m model) check(t *testing.T, s *Store) {
	t.Helper()
	var ranges []connectors.StateRange
	for _, key := range keys {
		ranges = append(ranges, connectors.StateRange{Key: []byte(key)})
	}
	found, scanned, count := model{}, model{}, 0
	for len(ranges) > 0 {
		pages, err := s.Find(t.Context(), ranges)
		if err != nil {
			t.Fatal(err)
		}
		var rest []connectors.StateRange
		for i, page := range pages {
			for _, e := range page.Entries {
				found[string(ranges[i].Key)+"/"+string(e.Suffix)] = string(e.Value)
				count++
			}
			if page.Next != nil {
				rest = append(rest, connectors.StateRange{Key: ranges[i].Key, From: page.Next})
			}
		}
		ranges = rest
	}
	err := s.Scan(t.Context(), func(key []byte, e connectors.StateEntry) error {
		scanned[string(key)+"/"+string(e.Suffix)] = string(e.Value)
		count++
		return nil
	})
	if err != nil || !maps.Equal(found, m) || !maps.Equal(scanned, m) || count != 2*len(m) {
		t.Fatalf("Find has %d entries and Scan %d, %d in all, with the error %v; want %d equal ones each", len(found),
			len(scanned), count, err, len(m))
	}
}

// Reads see all writes at every step, and a restart sees exactly those that were taken before the last commit.
func TestAgainstModel(t *testing.T) {
	r, b := rand.New(rand.NewPCG(1, 2)), &bucket{}
	s := b.open()
	now, sealed, taken, committed := model{}, model{}, model{}, model{}
	var mark connectors.StateMark
	for step := range 150 {
		for range r.IntN(1 << r.IntN(13)) {
			key, suffix := keys[r.IntN(len(keys))], fmt.Sprintf("%04d", r.IntN(2000))
			value := strings.Repeat("v", r.IntN(40))
			if r.IntN(3) > 0 {
				s.Put([]byte(key), []byte(suffix), []byte(value))
				now[key+"/"+suffix] = value
			} else {
				s.Delete([]byte(key), []byte(suffix))
				delete(now, key+"/"+suffix)
			}
		}
		switch n := r.IntN(20); {
		case n == 0:
			s.Clear()
			now = model{}
		case n == 1:
			s.Rollback()
			now = maps.Clone(sealed)
		case n == 2:
			s, mark = b.open(), 0
			now, sealed, taken = maps.Clone(committed), committed, committed
		case n < 10:
			mark, sealed = max(mark, s.Seal()), maps.Clone(now)
		case n < 15:
			s.Take(mark)
			taken = sealed
		default:
			frozen := s.Freeze(b.epoch + 1)
			now.check(t, s)
			b.commit(t, frozen)
			committed = taken
		}
		if step%2 == 0 {
			now.check(t, s)
		}
	}
}
