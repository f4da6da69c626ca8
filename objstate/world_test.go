package objstate

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/objstore"
)

var keyFields = []arrow.Field{{Name: "k", Type: arrow.BinaryTypes.String}}

var schema = segment.Schema{
	{Name: "n", Type: arrow.PrimitiveTypes.Int64},
	{Name: "s", Type: arrow.BinaryTypes.String, Nullable: true},
}

// plain is a Part with a single table, or with one table for each window end.
type plain struct {
	tables  map[int64]*Table // by window end; 0: the single table
	timed   bool
	partial bool
}

func (p *plain) table(at int64) *Table {
	if p.tables[at] == nil {
		p.tables[at] = newTable(schema)
		if p.partial {
			p.tables[at].partial = true
		}
	}
	return p.tables[at]
}

func (p *plain) suffix(at int64) []byte {
	if !p.timed {
		return nil
	}
	return binary.BigEndian.AppendUint64(nil, uint64(at)^1<<63)
}

// slot returns a key's slot, after looking up its row if that is missing.
func (p *plain) slot(h handle, at int64, key []byte) (*Table, uint32) {
	t := p.table(at)
	slot, _ := t.upsert(rowkey.HashOf(key), key)
	if len(t.missing) > 0 {
		h.lookup(t.lookupKeys(nil, p.suffix(at)), base.Time(at))
		t.markLoaded()
	}
	return t, slot
}

func (p *plain) Freeze(f *Frame) {
	for at, t := range p.tables {
		t.freeze(f, p.suffix(at), at)
	}
}

func suffixTime(suffix []byte) base.Time {
	return base.Time(binary.BigEndian.Uint64(suffix) ^ 1<<63)
}

func (p *plain) Load(hash uint64, key, suffix []byte, rows *segment.Rows, i int) {
	at := int64(0)
	if p.timed {
		at = int64(suffixTime(suffix))
	}
	p.table(at).loadRow(hash, key, rows, i)
}

// world is a bucket with committed references, and a model of the state that they must hold.
type world struct {
	t         *testing.T
	r         *rand.Rand
	objects   map[string][]byte
	parts     []rowkey.Range
	refs      map[rowkey.Range]map[string][]Ref // by partition and table
	model     map[string]string                 // committed state: time/key -> value
	now       map[string]string                 // state with uncommitted changes
	watermark base.Time

	partial   bool   // lanes look up missing keys, and evict
	version   int    // of refs
	committed uint64 // last committed snapshot
	frozen    []*Frozen
	filed     map[string]string // state as of the frozen snapshot
	snapshots uint64
}

// lane is the state of one lane.
type lane struct {
	store  *Store
	ranges []rowkey.Range
	values *plain
	timed  *plain
	hv, ht handle

	partial bool
}

// ready loads a part at its first use, unless it is read key by key.
func (l *lane) ready(h handle) {
	if h.activate() && !l.partial {
		h.load()
	}
}

func (w *world) fetch(spans []Span) ([][]byte, error) {
	out := make([][]byte, len(spans))
	for i, s := range spans {
		b, ok := w.objects[s.Object]
		if !ok {
			return nil, fmt.Errorf("read %s: %w", s.Object, objstore.ErrNotFound)
		}
		out[i] = b[s.Off : s.Off+s.N]
	}
	return out, nil
}

// opened is an object opened for small reads.
type opened struct{ *bytes.Reader }

func (opened) Close() error { return nil }

func (w *world) open(object string) (objstore.ObjectReader, error) {
	b, ok := w.objects[object]
	if !ok {
		return nil, fmt.Errorf("open %s: %w", object, objstore.ErrNotFound)
	}
	return opened{bytes.NewReader(b)}, nil
}

func (w *world) lanes(n int) []*lane {
	var out []*lane
	open := w.open // nil on a remote bucket
	if w.r == nil || w.r.IntN(2) == 0 {
		open = nil
	}
	for i := range n {
		l := &lane{ranges: w.parts[i*len(w.parts)/n : (i+1)*len(w.parts)/n], partial: w.partial}
		l.values = &plain{tables: map[int64]*Table{}, partial: w.partial}
		l.timed = &plain{tables: map[int64]*Table{}, timed: true, partial: w.partial}
		var err error
		l.store, err = NewStore(Options{
			Ranges:    l.ranges,
			Watermark: w.watermark,
			KeyFields: keyFields,
			Fetch:     w.fetch,
			Open:      open,
			Committed: func() uint64 { return w.committed },
			Refs: func() Version {
				return Version{ID: w.version, Of: func(table string) (refs []Ref) {
					for _, r := range l.ranges {
						refs = append(refs, w.refs[r][table]...)
					}
					return refs
				}}
			},
		})
		if err != nil {
			w.t.Fatal(err)
		}
		l.hv = l.store.register(Spec{Name: "values", Schema: schema, SingleRow: w.r == nil || w.r.IntN(2) == 0}, l.values)
		l.ht = l.store.register(Spec{
			Name:          "timed",
			Schema:        schema,
			PeriodWidth:   10,
			Time:          suffixTime,
			ExpiredBefore: func(watermark base.Time) base.Time { return watermark },
		}, l.timed)
		out = append(out, l)
	}
	return out
}

func (w *world) change(lanes []*lane) {
	key := rowkey.AppendString(nil, fmt.Sprintf("key%d", w.r.IntN(60)))
	hash := rowkey.HashOf(key)
	i := slices.IndexFunc(lanes, func(l *lane) bool {
		return slices.ContainsFunc(l.ranges, func(r rowkey.Range) bool { return r.Contains(rowkey.Hash32(hash)) })
	})
	l := lanes[i]
	at, h, p := int64(0), l.hv, l.values
	if w.r.IntN(2) == 0 {
		at, h, p = int64(w.watermark)+1+w.r.Int64N(1<<w.r.IntN(12)), l.ht, l.timed
	}
	l.ready(h)
	p.table(at).evict(w.r.IntN(4), p.table(at).drop)
	p.table(at).onCommit(w.committed)
	id := fmt.Sprintf("%d/%s", at, key)
	if w.r.IntN(3) == 0 {
		if t := p.table(at); t.partial || t.lookup(hash, key) != NoSlot {
			t, slot := p.slot(h, at, key)
			w.check(t, slot, id)
			t.delete(slot)
			delete(w.now, id)
		}
		return
	}
	t, slot := p.slot(h, at, key)
	w.check(t, slot, id)
	n := w.r.Int64N(1000)
	t.Cols[0].Ints[slot] = n
	t.Cols[1].Valid[slot] = n%3 > 0
	t.Cols[1].Strings[slot] = ""
	if n%3 > 0 {
		t.Cols[1].Strings[slot] = fmt.Sprint("text", n)
	}
	t.Touch(slot)
	w.now[id] = valueOf(t, slot)
}

// valueOf returns the values of a slot as the model holds them.
func valueOf(t *Table, slot uint32) string {
	return fmt.Sprint(t.Cols[0].Ints[slot], t.Cols[1].Valid[slot], t.Cols[1].Strings[slot])
}

// timeOf returns the window end in an id of the model; 0: none.
func timeOf(id string) (at int64) {
	_, _ = fmt.Sscanf(id, "%d/", &at) // every id begins with a time
	return at
}

// check compares a slot with the model.
func (w *world) check(t *Table, slot uint32, id string) {
	got := ""
	if t.flags[slot]&(flagStored|flagDirty) != 0 {
		got = valueOf(t, slot)
	}
	if got != w.now[id] {
		w.t.Fatalf("%s is %q, want %q", id, got, w.now[id])
	}
}

// snapshot freezes, encodes and commits all lanes at a watermark.
func (w *world) snapshot(lanes []*lane) {
	w.freeze(lanes)
	w.commit(lanes)
}

// freeze freezes all lanes at a new watermark.
func (w *world) freeze(lanes []*lane) {
	w.watermark += base.Time(w.r.IntN(30))
	w.snapshots++
	for _, l := range lanes {
		for at := range l.timed.tables {
			if base.Time(at) < w.watermark {
				delete(l.timed.tables, at) // the window has fired, which writes nothing
			}
		}
		w.frozen = append(w.frozen, l.store.Freeze(w.watermark, w.snapshots))
	}
	w.expire()
	w.filed = maps.Clone(w.now)
}

// commit encodes and commits the frozen snapshot.
func (w *world) commit(lanes []*lane) {
	for k, fr := range w.frozen {
		l := lanes[k]
		if err := fr.Encode(func(seg []byte, m Meta) error {
			name := fmt.Sprintf("pack%d-%d", w.snapshots, len(w.objects))
			body := bytes.Clone(seg)
			var inline Inline
			if w.snapshots%3 == 2 { // the bucket does not have it
				name, inline = fmt.Sprint(name, k, m.Table, m.Period), &body
			} else {
				w.objects[name] = body
			}
			for _, r := range m.Ranges {
				w.refs[r][m.Table] = append(w.refs[r][m.Table], Ref{
					Object: name,
					Length: int64(len(seg)),
					CRC:    m.Info.CRC,
					Period: m.Period,
					Bounds: r,
					Rows:   int64(m.Info.Rows),
					Inline: inline,
				})
			}
			return nil
		}); err != nil {
			w.t.Fatal(err)
		}
		for _, x := range fr.Expired() {
			for _, r := range l.ranges {
				expired := func(f Ref) bool { return f.Period.Hi <= x.Before }
				w.refs[r][x.Table] = slices.DeleteFunc(w.refs[r][x.Table], expired)
			}
		}
	}
	w.frozen, w.committed = nil, w.snapshots
	w.version++
	w.model = w.filed
}

// expire removes the windows that the watermark has passed from the model.
func (w *world) expire() {
	for id := range w.now {
		if at := timeOf(id); at != 0 && base.Time(at) < w.watermark {
			delete(w.now, id)
		}
	}
}

// compact merges a random run of one partition's references to one table and period.
func (w *world) compact(n int) {
	p := w.parts[w.r.IntN(len(w.parts))]
	table := []string{"values", "timed"}[w.r.IntN(2)]
	refs := w.refs[p][table]
	if len(refs) == 0 {
		return
	}
	period := refs[w.r.IntN(len(refs))].Period
	var at []int
	for i, r := range refs {
		if r.Period == period {
			at = append(at, i)
		}
	}
	from := w.r.IntN(len(at))
	to := from + 1 + w.r.IntN(len(at)-from)
	var in []Ref
	for _, i := range at[from:to] {
		in = append(in, refs[i])
	}
	bounds := in[0].Bounds
	for _, r := range in {
		bounds = rowkey.Range{Lo: min(bounds.Lo, r.Bounds.Lo), Hi: max(bounds.Hi, r.Bounds.Hi)}
	}
	seg, info, err := Compact(w.fetch, in, from == 0)
	if err != nil {
		w.t.Fatal(err)
	}
	expired := at[from:to]
	var out []Ref
	for i, r := range refs {
		if i == expired[0] && info.Rows > 0 {
			name := fmt.Sprintf("compact%d-%d", n, len(w.objects))
			w.objects[name] = seg
			out = append(out, Ref{
				Object: name,
				Length: int64(len(seg)),
				CRC:    info.CRC,
				Period: period,
				Bounds: bounds,
				Rows:   int64(info.Rows),
			})
		}
		if !slices.Contains(expired, i) {
			out = append(out, r)
		}
	}
	w.refs[p][table] = out
	w.version++
}

// repartition narrows the references to new partitions, without touching segments.
func (w *world) repartition(parts []rowkey.Range) {
	refs := map[rowkey.Range]map[string][]Ref{}
	for _, to := range parts {
		refs[to] = map[string][]Ref{}
		for _, from := range w.parts {
			for table, all := range w.refs[from] {
				for _, r := range all {
					if r.Bounds = r.Bounds.Intersect(to); !r.Bounds.Empty() {
						refs[to][table] = append(refs[to][table], r)
					}
				}
			}
		}
	}
	w.parts, w.refs = parts, refs
	w.version++
}

// content returns the state that lanes return when every key is read.
func (w *world) content(lanes []*lane) map[string]string {
	out := map[string]string{}
	for _, l := range lanes {
		for h, p := range map[handle]*plain{l.hv: l.values, l.ht: l.timed} {
			l.ready(h)
			w.askAll(l, h, p)
			for at, t := range p.tables {
				for slot := range uint32(t.limit()) {
					if t.inUse(slot) && t.flags[slot]&(flagStored|flagDirty) != 0 {
						out[fmt.Sprintf("%d/%s", at, t.Key(slot))] = valueOf(t, slot)
					}
				}
			}
		}
	}
	return out
}

// askAll looks up every key that may exist.
func (w *world) askAll(l *lane, h handle, p *plain) {
	ats := map[int64]bool{}
	for id := range w.model {
		if at := timeOf(id); at != 0 == p.timed {
			ats[at] = true
		}
	}
	for at := range ats {
		for i := range 60 {
			key := rowkey.AppendString(nil, fmt.Sprintf("key%d", i))
			hash := rowkey.Hash32(rowkey.HashOf(key))
			if slices.ContainsFunc(l.ranges, func(r rowkey.Range) bool { return r.Contains(hash) }) {
				p.slot(h, at, key)
			}
		}
	}
}

// scanned returns the committed state as handle.scan yields it.
func (w *world) scanned(lanes []*lane) map[string]string {
	out := map[string]string{}
	for _, l := range lanes {
		for h, p := range map[handle]*plain{l.hv: l.values, l.ht: l.timed} {
			periods := []Period{{}}
			if p.timed {
				periods = h.periods()
			}
			for _, b := range periods {
				if err := h.scan(b.Lo, func(_ uint64, key, suffix []byte, rows *segment.Rows, i int) error {
					at := int64(0)
					if p.timed {
						at = int64(suffixTime(suffix))
						if base.Time(at) < w.watermark {
							return nil
						}
					}
					c := rows.Cols[1]
					valid := c.Valid == nil || c.Valid[i]
					text := string(c.Bytes[c.Offsets[i]:c.Offsets[i+1]])
					out[fmt.Sprintf("%d/%s", at, key)] = fmt.Sprint(rows.Cols[0].Ints[i], valid, text)
					return nil
				}); err != nil {
					w.t.Fatal(err)
				}
			}
		}
	}
	return out
}
