package optest

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/objstore"
)

// Disk is the committed state of a lane: its segments, the references of its partitions, and its
// watermark.
type Disk struct {
	t         testing.TB
	fields    []arrow.Field
	objects   map[string][]byte
	parts     []rowkey.Range
	Refs      []map[string][]objstate.Ref // by partition and table, oldest first
	version   int                         // increases with each change of refs
	Watermark base.Time
	Store     *objstate.Store
	snapshot  uint64 // last frozen snapshot
	done      uint64 // last committed snapshot

	folder  bool             // use the file driver's read path; alternates between restarts
	Clock   func() time.Time // processing time; nil if nothing depends on it
	Memory  *objstate.Memory // nil without a limit
	Bounded bool             // there has been a limit at some time
	other   *objstate.Store  // simulates another lane's memory use; may be nil
	stats   objstate.Stats   // of earlier stores

	// Spills lets the stores spill. If the operator buffers changes, FlushEarly must be set.
	Spills      bool
	FlushEarly  func() error
	spilled     []diskSegment // part of the next snapshot
	awaitCommit func()        // commits the frozen snapshot, if there is one; may be nil
}

// diskSegment is a reference of one partition to a segment.
type diskSegment struct {
	table string
	ref   objstate.Ref
}

func NewDisk(t testing.TB, keyFields []arrow.Field) *Disk {
	return &Disk{t: t, fields: keyFields, objects: map[string][]byte{}, parts: rowkey.Even(1),
		Refs: []map[string][]objstate.Ref{{}}, Watermark: base.NoTime}
}

// Resume returns a store that starts from the committed state.
func (d *Disk) Resume() *objstate.Store {
	d.t.Helper()
	if d.Store != nil {
		d.stats = d.total()
		d.Store.Close()
	}
	o := objstate.Options{Ranges: d.parts, Watermark: d.Watermark, KeyFields: d.fields, Refs: d.current,
		Committed: func() uint64 { return d.done }, Memory: d.Memory, Fetch: d.fetch}
	if d.folder = !d.folder; d.folder {
		o.Open = d.open
	}
	s, err := objstate.NewStore(o)
	if err != nil {
		d.t.Fatal(err)
	}
	d.Store, d.spilled = s, nil
	if d.Spills {
		s.SpillWith(d.spill)
	}
	return s
}

func (d *Disk) spill() error {
	if d.awaitCommit != nil {
		d.awaitCommit()
	}
	if d.FlushEarly != nil {
		if err := d.FlushEarly(); err != nil {
			return err
		}
	}
	d.spilled = append(d.spilled, d.encode(d.Store.FreezeEarly(d.Watermark, d.snapshot+1))...)
	d.version++
	return nil
}

// encode writes the segments of a snapshot.
func (d *Disk) encode(f *objstate.Frozen) (written []diskSegment) {
	d.t.Helper()
	err := f.Encode(func(seg []byte, m objstate.Meta) error {
		name := d.write(seg)
		for _, r := range m.Ranges {
			ref := objstate.Ref{Object: name, Length: int64(len(seg)), CRC: m.Info.CRC, Period: m.Period,
				Bounds: r, Rows: int64(m.Info.Rows)}
			written = append(written, diskSegment{m.Table, ref})
		}
		return nil
	})
	if err != nil {
		d.t.Fatal(err)
	}
	return written
}

// total returns the sum of the counts of all stores.
func (d *Disk) total() objstate.Stats {
	s := d.Store.Stats()
	return objstate.Stats{Lookups: d.stats.Lookups + s.Lookups, Blocks: d.stats.Blocks + s.Blocks,
		Evicted: d.stats.Evicted + s.Evicted}
}

func (d *Disk) current() objstate.Version {
	return objstate.Version{ID: d.version, Of: func(table string) (refs []objstate.Ref) {
		for _, p := range d.Refs {
			refs = append(refs, p[table]...)
		}
		for _, s := range d.spilled {
			if s.table == table {
				refs = append(refs, s.ref)
			}
		}
		return refs
	}}
}

func (d *Disk) fetch(spans []objstate.Span) ([][]byte, error) {
	out := make([][]byte, len(spans))
	for i, s := range spans {
		out[i] = d.objects[s.Object][s.Off : s.Off+s.N]
	}
	return out, nil
}

// opened is an object that is kept open for small reads.
type opened struct{ *bytes.Reader }

func (opened) Close() error { return nil }

func (d *Disk) open(object string) (objstore.ObjectReader, error) {
	return opened{bytes.NewReader(d.objects[object])}, nil
}

// write stores a segment and returns its name.
func (d *Disk) write(seg []byte) string {
	name := fmt.Sprint("segment ", len(d.objects))
	d.objects[name] = bytes.Clone(seg)
	return name
}

// Freeze freezes the store at a barrier. The returned function encodes and commits the snapshot; it
// may be called later.
func (d *Disk) Freeze(watermark base.Time) (commit func()) {
	d.snapshot++
	snapshot, f := d.snapshot, d.Store.Freeze(watermark, d.snapshot)
	return func() {
		d.t.Helper()
		d.done = snapshot
		d.version++
		for _, s := range append(d.spilled, d.encode(f)...) {
			p := d.Refs[slices.Index(d.parts, s.ref.Bounds)]
			p[s.table] = append(p[s.table], s.ref)
		}
		d.spilled = nil
		for _, x := range f.Expired() {
			for _, p := range d.Refs {
				p[x.Table] = slices.DeleteFunc(p[x.Table], func(r objstate.Ref) bool { return r.Period.Hi <= x.Before })
			}
		}
		d.Watermark = watermark
	}
}

// compact merges a random run of references from one table, period and partition, as a committed
// compaction would.
func (d *Disk) compact(r *rand.Rand) {
	p := d.Refs[r.IntN(len(d.Refs))]
	tables := slices.Sorted(maps.Keys(p))
	if len(tables) == 0 {
		return
	}
	table := tables[r.IntN(len(tables))]
	refs := p[table]
	if len(refs) == 0 {
		return
	}
	period := refs[r.IntN(len(refs))].Period
	var at []int
	for i, x := range refs {
		if x.Period == period {
			at = append(at, i)
		}
	}
	from := r.IntN(len(at))
	run := at[from : from+1+r.IntN(len(at)-from)]
	var in []objstate.Ref
	bounds := refs[run[0]].Bounds
	for k, i := range run {
		if k > 0 && slices.ContainsFunc(refs[run[0]+1:i], func(x objstate.Ref) bool {
			return x.Period != period && overlaps([]objstate.Ref{x}, refs[i], refs[i].Bounds)
		}) {
			run = run[:k] // later references would move past an older one
			break
		}
		in = append(in, refs[i])
		bounds = rowkey.Range{Lo: min(bounds.Lo, refs[i].Bounds.Lo), Hi: max(bounds.Hi, refs[i].Bounds.Hi)}
	}
	bottom := !overlaps(refs[:run[0]], in[0], bounds)
	m := objstate.Compaction{Inputs: in, Bottom: bottom, Clocks: objstate.Clocks{Event: d.Watermark, Wall: base.NoTime}}
	if d.Clock != nil {
		m.Clocks.Wall = base.TimeOf(d.Clock())
	}
	for _, spec := range d.Store.Specs() {
		if spec.Name == table {
			m.TTLs = spec.TTLs
		}
	}
	var seg []byte
	var info segment.Info
	err := objstate.CompactTo(d.fetch, m, func(b []byte, o objstate.Output) error {
		seg, info = b, o.Info
		return nil
	})
	if err != nil {
		d.t.Fatal(err)
	}
	// The output takes the position of the oldest input, so that it cannot hide newer rows.
	var out []objstate.Ref
	for i, x := range refs {
		if i == run[0] && info.Rows > 0 {
			out = append(out, objstate.Ref{Object: d.write(seg), Length: int64(len(seg)), CRC: info.CRC, Period: period,
				Bounds: bounds, Rows: int64(info.Rows)})
		}
		if !slices.Contains(run, i) {
			out = append(out, x)
		}
	}
	p[table] = out
	d.version++
}

// LiveRows returns the number of committed rows that a full compaction would leave.
func (d *Disk) LiveRows() (rows int64) {
	d.t.Helper()
	for _, tables := range d.Refs {
		for _, refs := range tables {
			byPeriod := map[objstate.Period][]objstate.Ref{}
			for _, r := range refs {
				byPeriod[r.Period] = append(byPeriod[r.Period], r)
			}
			for _, in := range byPeriod {
				m := objstate.Compaction{Inputs: in, Bottom: true}
				err := objstate.CompactTo(d.fetch, m, func(_ []byte, o objstate.Output) error {
					rows += int64(o.Info.Rows)
					return nil
				})
				if err != nil {
					d.t.Fatal(err)
				}
			}
		}
	}
	return rows
}

// overlaps reports whether any of refs may hold rows with the same keys as like, within a hash
// range.
func overlaps(refs []objstate.Ref, like objstate.Ref, in rowkey.Range) bool {
	return slices.ContainsFunc(refs, func(x objstate.Ref) bool {
		periodsIntersect := x.Period.Lo < like.Period.Hi && like.Period.Lo < x.Period.Hi
		return !x.Bounds.Intersect(in).Empty() && (x.Period == like.Period || periodsIntersect)
	})
}

// Repartition divides the hash space into n partitions by narrowing the bounds of references. The
// operator must be reopened afterwards.
func (d *Disk) Repartition(n int) {
	parts := rowkey.Even(n)
	refs := make([]map[string][]objstate.Ref, n)
	for i, to := range parts {
		refs[i] = map[string][]objstate.Ref{}
		for _, from := range d.Refs {
			for table, all := range from {
				for _, r := range all {
					if r.Bounds = r.Bounds.Intersect(to); !r.Bounds.Empty() {
						refs[i][table] = appendRef(refs[i][table], r)
					}
				}
			}
		}
	}
	d.parts, d.Refs = parts, refs
	d.version++
}

// appendRef appends r, or coalesces it with an adjacent reference to the same segment if no newer
// reference overlaps r.
func appendRef(refs []objstate.Ref, r objstate.Ref) []objstate.Ref {
	for i, l := range refs {
		if l.Object == r.Object && l.Offset == r.Offset && l.Bounds.Hi == r.Bounds.Lo &&
			!overlaps(refs[i+1:], r, r.Bounds) {
			refs[i].Bounds.Hi = r.Bounds.Hi
			return refs
		}
	}
	return append(refs, r)
}

// save returns a function that restores the state that is committed now. The operator must be
// opened again afterwards.
func (d *Disk) save() (restore func()) {
	clone := func(refs []map[string][]objstate.Ref) []map[string][]objstate.Ref {
		out := make([]map[string][]objstate.Ref, len(refs))
		for i, p := range refs {
			out[i] = map[string][]objstate.Ref{}
			for table, all := range p {
				out[i][table] = slices.Clone(all)
			}
		}
		return out
	}
	parts, refs, watermark := d.parts, clone(d.Refs), d.Watermark
	return func() {
		d.parts, d.Refs, d.Watermark, d.done = parts, clone(refs), watermark, d.snapshot // numbers are never reused
		d.version++
	}
}

// Bound limits the memory of all lanes, from the next store on; 0 removes the limit.
func (d *Disk) Bound(limit int64) {
	d.Memory, d.other = nil, nil
	if limit > 0 {
		d.Memory, d.Bounded = objstate.NewMemory(limit), true
	}
}

// setPressure makes another lane hold the given number of bytes in uncommitted state.
func (d *Disk) setPressure(bytes int64) {
	if d.Memory == nil {
		return
	}
	if d.other != nil {
		d.other.Close()
	}
	var err error
	none := objstate.Version{Of: func(string) []objstate.Ref { return nil }}
	d.other, err = objstate.NewStore(objstate.Options{
		KeyFields: d.fields,
		Refs:      func() objstate.Version { return none },
		Memory:    d.Memory,
	})
	if err != nil {
		d.t.Fatal(err)
	}
	keys := d.other.Keys()
	keys.Values(objstate.Spec{Name: "other", Schema: segment.Schema{{Name: "text", Type: arrow.BinaryTypes.String}}})
	slots := keys.Slots([]uint64{0}, rowkey.Column{Bytes: []byte{0}, Offsets: []int32{0, 1}}, nil, nil)
	keys.Cols[0].Strings[slots[0]] = strings.Repeat(" ", int(bytes))
	keys.Touch(slots...)
	d.other.Trim()
}
