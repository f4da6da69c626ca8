package objstate

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// merging generates the inputs of a merge and the expected result.
type merging struct {
	r       *rand.Rand
	objects map[string][]byte
	in      []Ref
	want    map[string]string // values by key; "": deleted
}

var (
	twoColumns = segment.Schema{
		{Name: "n", Type: arrow.PrimitiveTypes.Int64},
		{Name: "s", Type: arrow.BinaryTypes.String, Nullable: true},
	}
	oneColumn = twoColumns[:1]
)

// hashOf returns a hash32 that two keys of 20 bits share.
func hashOf(k uint32) uint32 { return k >> 1 << 13 }

// add adds a segment with the given keys, newer than all before it. One row in deletes is a delete;
// none if that is 0.
func (m *merging) add(t *testing.T, schema segment.Schema, keys []uint32, deletes int, bounds rowkey.Range, block int) {
	rows := segment.New(schema)
	slices.Sort(keys)
	for _, k := range slices.Compact(keys) {
		key := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, hashOf(k)), k)
		n := rows.Len()
		rows.KeyBytes = append(rows.KeyBytes, key...)
		rows.KeyOffsets = append(rows.KeyOffsets, uint32(len(rows.KeyBytes)))
		value := ""
		if deletes > 0 && m.r.IntN(deletes) == 0 {
			rows.Ops = append(rows.Ops, segment.Delete)
			for i := range rows.Cols {
				rows.Cols[i].AppendNull(n)
			}
		} else {
			v := m.r.Int64N(1 << 40)
			value = fmt.Sprint(v)
			rows.Ops = append(rows.Ops, segment.Put)
			c := &rows.Cols[0]
			c.Ints = append(c.Ints, v)
			if c.Valid != nil {
				c.Valid = append(c.Valid, true)
			}
			if len(schema) > 1 {
				c := &rows.Cols[1]
				if m.r.IntN(3) == 0 {
					c.AppendNull(n)
					value += " null"
				} else {
					s := fmt.Sprint("text ", v%1000)
					value += " " + s
					c.Bytes = append(c.Bytes, s...)
					c.Offsets = append(c.Offsets, uint32(len(c.Bytes)))
					if c.Valid != nil {
						c.Valid = append(c.Valid, true)
					}
				}
			} else {
				value += " null"
			}
		}
		if bounds.Contains(hashOf(k)) {
			m.want[string(key)] = value
		}
	}
	if rows.Len() == 0 {
		return
	}
	seg, info, err := segment.Encode(nil, schema, rows, segment.Order{}, segment.Options{Codec: segment.LZ4, BlockBytes: block})
	if err != nil {
		t.Fatal(err)
	}
	name := fmt.Sprint(len(m.objects))
	m.objects[name] = seg
	m.in = append(m.in, Ref{Object: name, Length: info.Length, CRC: info.CRC, Bounds: bounds, Rows: int64(info.Rows)})
}

func (m *merging) fetch(spans []Span) ([][]byte, error) {
	out := make([][]byte, len(spans))
	for i, s := range spans {
		out[i] = m.objects[s.Object][s.Off : s.Off+s.N]
	}
	return out, nil
}

// keys returns n random keys from lo up to hi.
func (m *merging) keys(n int, lo, hi uint32) []uint32 {
	out := make([]uint32, n)
	for i := range out {
		out[i] = lo + m.r.Uint32N(hi-lo)
	}
	return out
}

// compare runs the merge, checks its outputs against the expected result, and returns their number.
func (m *merging) compare(t *testing.T, bottom bool, target int64) (outputs int) {
	t.Helper()
	got := map[string]string{}
	at, last := m.in[0].Bounds.Lo, []byte(nil)
	end := m.in[0].Bounds.Hi
	for _, r := range m.in {
		at, end = min(at, r.Bounds.Lo), max(end, r.Bounds.Hi)
	}
	err := CompactTo(m.fetch, Compaction{Inputs: m.in, Bottom: bottom, Target: target}, func(b []byte, o Output) error {
		outputs++
		if o.Bounds.Lo != at || o.Bounds.Hi <= at || int64(len(b)) != o.Info.Length || segment.Checksum(b) != o.Info.CRC {
			return fmt.Errorf("output %d has bounds %v and %d bytes, want bounds from %d", outputs, o.Bounds, len(b), at)
		}
		at = o.Bounds.Hi
		seg, err := segment.OpenBytes(b)
		if err != nil {
			return err
		}
		f, err := seg.Filter()
		if err != nil {
			return err
		}
		rows := 0
		err = seg.Scan(0, 1<<32, func(x *segment.Rows) error {
			for i := range x.Len() {
				if bytes.Compare(x.Key(i), last) <= 0 {
					return fmt.Errorf("key %x comes after %x", x.Key(i), last)
				}
				h := binary.BigEndian.Uint32(x.Key(i))
				if !o.Bounds.Contains(h) || !f.Has(h) {
					return fmt.Errorf("key %x is outside of bounds %v, or not in the filter", x.Key(i), o.Bounds)
				}
				last = bytes.Clone(x.Key(i))
				rows++
				value := ""
				if x.Ops[i] == segment.Put {
					value = fmt.Sprint(x.Cols[0].Ints[i])
					switch c := &x.Cols[len(x.Cols)-1]; {
					case len(x.Cols) == 1, c.Valid != nil && !c.Valid[i]:
						value += " null"
					default:
						value += " " + string(c.Bytes[c.Offsets[i]:c.Offsets[i+1]])
					}
				}
				got[string(x.Key(i))] = value
			}
			return nil
		})
		if rows != o.Info.Rows || rows != seg.Rows() {
			err = errors.Join(err, fmt.Errorf("output %d has %d rows, but Info has %d", outputs, rows, o.Info.Rows))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if outputs > 0 && at != end {
		t.Errorf("the outputs end at %d, want %d", at, end)
	}
	if bottom {
		maps.DeleteFunc(m.want, func(_, v string) bool { return v == "" })
	}
	if !maps.Equal(got, m.want) {
		t.Errorf("%d rows, want %d", len(got), len(m.want))
		for k, v := range m.want {
			if got[k] != v {
				t.Fatalf("key %x has %q, want %q", k, got[k], v)
			}
		}
	}
	return outputs
}

// TestCompactAgainstMap merges random segments whose keys are all, partly or not at all the same.
// Clips, deletes, added columns, block sizes and the number of outputs vary. A map holds the
// expected result.
func TestCompactAgainstMap(t *testing.T) {
	tier.Integration(t)
	several := 0
	for seed := range uint64(120) {
		m := &merging{r: rand.New(rand.NewPCG(seed, 9)), objects: map[string][]byte{}, want: map[string]string{}}
		for len(m.in) == 0 || (m.r.IntN(4) > 0 && len(m.in) < 9) {
			lo := m.r.Uint32N(1 << 19)
			bounds := rowkey.Even(1)[0]
			if m.r.IntN(3) == 0 {
				bounds.Lo = uint64(m.r.Uint32N(1<<19)) << 12
				bounds.Hi = bounds.Lo + 1 + uint64(m.r.Uint32N(1<<19))<<12
			}
			schema := twoColumns
			if m.r.IntN(4) == 0 {
				schema = oneColumn
			}
			keys := m.keys(1+m.r.IntN(3000), lo, lo+1+m.r.Uint32N(1<<19))
			deletes := []int{0, 0, 3, 100}[m.r.IntN(4)]
			m.add(t, schema, keys, deletes, bounds, []int{0, 0, 500, 32 << 10}[m.r.IntN(4)])
		}
		if m.compare(t, m.r.IntN(2) == 0, []int64{0, 0, 20_000, 4000}[m.r.IntN(4)]) > 1 {
			several++
		}
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
	if several < 20 {
		t.Errorf("%d merges had several outputs, want at least 20", several)
	}
}

// TestCompactTakesBlocksOver checks that a block is copied as it is stored if no other input
// overlaps it, unless it has deletes that the merge must drop.
func TestCompactTakesBlocksOver(t *testing.T) {
	for _, c := range []struct {
		name    string
		deletes int
		bottom  bool
		over    bool // blocks of the lower half are copied; the newer segment has no keys there
	}{
		{"puts", 0, true, true},
		{"deletes above the bottom", 3, false, true},
		{"deletes at the bottom", 3, true, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := &merging{r: rand.New(rand.NewPCG(1, 9)), objects: map[string][]byte{}, want: map[string]string{}}
			m.add(t, twoColumns, m.keys(20_000, 0, 1<<20), c.deletes, rowkey.Even(1)[0], 0)
			m.add(t, twoColumns, m.keys(20_000, 1<<19, 1<<20), 0, rowkey.Even(1)[0], 0)
			m.compare(t, c.bottom, 0)
			old, err := segment.OpenBytes(m.objects["0"])
			if err != nil {
				t.Fatal(err)
			}
			seg, _, err := Compact(m.fetch, m.in, c.bottom)
			if err != nil {
				t.Fatal(err)
			}
			over, below := 0, 0
			for _, b := range old.Blocks().All() {
				found := bytes.Contains(seg, m.objects["0"][b.Offset:b.Offset+b.Length()])
				if binary.BigEndian.Uint32(b.Last) < 1<<31 {
					below++
					if found {
						over++
					}
				} else if found {
					t.Errorf("a block that the newer segment overlaps was copied")
				}
			}
			if want := below - 1; (c.over && over < want) || (!c.over && over > 0) {
				t.Errorf("%d of %d blocks were copied", over, below)
			}
		})
	}
}

func TestCompactReservesMemoryForLargeRows(t *testing.T) {
	const large = 2 * segment.LargeBlock
	schema := segment.Schema{{Name: "s", Type: arrow.BinaryTypes.String}}
	m := merging{objects: map[string][]byte{}}
	version := func(size int) Ref {
		rows := segment.New(schema)
		rows.KeyBytes, rows.KeyOffsets = []byte("hashkey"), append(rows.KeyOffsets, 7)
		rows.Ops = append(rows.Ops, segment.Put)
		rows.Cols[0].Bytes, rows.Cols[0].Offsets = make([]byte, size), append(rows.Cols[0].Offsets, uint32(size))
		seg, info, err := segment.Encode(nil, schema, rows, segment.Order{}, segment.Options{Codec: segment.LZ4})
		if err != nil {
			t.Fatal(err)
		}
		name := fmt.Sprint(len(m.objects))
		m.objects[name] = seg
		return Ref{Object: name, Length: info.Length, CRC: info.CRC, Bounds: rowkey.Range{Hi: 1 << 32}, Rows: 1}
	}
	refused := errors.New("out of memory")
	for _, c := range []struct {
		name     string
		inputs   []Ref
		granted  int     // the number of reservations that succeed
		reserved []int64 // in multiples of large
		err      error
	}{
		{"small rows", []Ref{version(100), version(100)}, 0, nil, nil},
		{"each input and the output", []Ref{version(large), version(large)}, 3, []int64{1, 1, 2}, nil},
		{"shadowed by a small row", []Ref{version(large), version(100)}, 1, []int64{1}, nil},
		{"input refused", []Ref{version(large), version(large)}, 1, []int64{1, 1}, refused},
		{"output refused", []Ref{version(large), version(large)}, 2, []int64{1, 1, 2}, refused},
	} {
		var reserved []int64
		reserve := func(bytes int64) error {
			if reserved = append(reserved, bytes/large); len(reserved) > c.granted {
				return refused
			}
			return nil
		}
		wrote := false
		err := CompactTo(m.fetch, Compaction{Inputs: c.inputs, Reserve: reserve}, func([]byte, Output) error {
			wrote = true
			return nil
		})
		if !errors.Is(err, c.err) || base.KindOf(err) != base.KindOf(c.err) {
			t.Errorf("%s: got the error %v, want %v", c.name, err, c.err)
		}
		if !slices.Equal(reserved, c.reserved) || wrote != (c.err == nil) {
			t.Errorf("%s: reserved %v, want %v; wrote an output: %t", c.name, reserved, c.reserved, wrote)
		}
	}
}
