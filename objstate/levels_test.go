package objstate

import (
	"encoding/binary"
	"slices"
	"strconv"
	"testing"

	"github.com/sabot-stream/sabot/objstate/segment"
)

// If the filters of wide rows exceed their budget, they are halved first, and then freed.
func TestFiltersShrinkToTheirBudget(t *testing.T) {
	const keys, single = 1024, 1280 // the bytes of a filter with ten bits per key
	rows := segment.New(nil)
	for i := range uint32(keys) {
		rows.KeyBytes = append(binary.BigEndian.AppendUint32(rows.KeyBytes, i), make([]byte, 1000)...)
		rows.KeyOffsets, rows.Ops = append(rows.KeyOffsets, uint32(len(rows.KeyBytes))), append(rows.Ops, segment.Put)
	}
	encoded, info, err := segment.Encode(nil, nil, rows, segment.Order{}, segment.Options{})
	if err != nil {
		t.Fatal(err)
	}
	m := &merging{objects: map[string][]byte{}}
	for i := range 2 {
		m.objects[strconv.Itoa(i)] = encoded
		m.in = append(m.in, Ref{Object: strconv.Itoa(i), Length: info.Length, Tail: info.Tail})
	}
	for budget, want := range map[int64][]int{
		4 * single: {2 * single, 2 * single},
		3 * single: {single, single},
		single:     {single, 0},
	} {
		requests := 0
		s := &Store{o: Options{
			Memory: NewMemory(16 * budget),
			Refs:   func() Version { return Version{ID: 1, Of: func(string) []Ref { return m.in }} },
			Fetch: func(spans []Span) ([][]byte, error) {
				requests++
				return m.fetch(spans)
			},
		}}
		levels, err := s.levels(&part{})
		if err != nil {
			t.Fatal(err)
		}
		var got []int
		for _, l := range levels {
			got = append(got, len(l.seg.filter))
			before := requests
			if _, err := l.seg.Filter(); err != nil {
				t.Fatal(err)
			}
			if isKept := requests == before; isKept != (len(l.seg.filter) == 2*single) {
				t.Errorf("with a budget of %d bytes, the whole filter is kept: %t", budget, isKept)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("with a budget of %d bytes, the filters have %v, want %v", budget, got, want)
		}
	}
}
