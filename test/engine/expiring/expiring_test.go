package expiring_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// timedRow is a row in the model of an Expiring table.
type timedRow struct {
	key     string
	at      base.Time
	id      int64
	version int64
}

// expiringRig runs an Expiring table beside a list of rows. Two keys span many blocks and periods, and the
// other keys exceed the smallest row budget.
type expiringRig struct {
	t     *testing.T
	r     *rand.Rand
	disk  *optest.Disk
	keys  *objstate.Keys
	table *objstate.Expiring
	fires bool // Advance instead of Expire
	width base.Time

	rows      []timedRow
	watermark base.Time
	lastID    int64
}

func (g *expiringRig) Open() {
	g.keys = g.disk.Resume().Keys()
	g.table = g.keys.Expiring(objstate.Spec{Name: "rows", Schema: segment.Schema{
		{Name: "count", Type: types.Int64}, {Name: "id", Type: types.Int64}, {Name: "version", Type: types.Int64},
		{Name: "padding", Type: arrow.BinaryTypes.String},
	}}, g.width)
}

func (g *expiringRig) Mark() func() {
	rows, watermark := slices.Clone(g.rows), g.watermark
	return func() { g.rows, g.watermark = slices.Clone(rows), watermark }
}

func (g *expiringRig) CurrentWatermark() base.Time { return g.watermark }

func (g *expiringRig) randomKey() (key string, slot uint32) {
	return g.key(g.r.Int64N([]int64{2, 2000}[g.r.IntN(2)]))
}

func (g *expiringRig) key(number int64) (key string, slot uint32) {
	encoded := rowkey.AppendInt64(nil, number)
	column := rowkey.Column{Offsets: []int32{0, int32(len(encoded))}, Bytes: encoded}
	return string(encoded), g.keys.Slots([]uint64{rowkey.HashOf(encoded)}, column, nil, nil)[0]
}

func (g *expiringRig) randomTime() base.Time { return g.watermark + 1 + base.Time(g.r.IntN(400)) }

func (g *expiringRig) read(slot, row uint32) timedRow {
	return timedRow{string(g.keys.Key(slot)), g.table.Time(row), g.table.Cols[1].Ints[row], g.table.Cols[2].Ints[row]}
}

func (g *expiringRig) Step(name string) {
	switch g.r.IntN(4) {
	case 0:
		g.advance(name, g.watermark+base.Time(g.r.IntN(1<<g.r.IntN(10))))
	case 1:
		for range 8 {
			g.walk(name)
		}
	default:
		g.insert()
	}
	if err := g.keys.Check(); err != nil {
		g.t.Fatalf("%s: %v", name, err)
	}
}

func (g *expiringRig) insert() {
	for range g.r.IntN(1200) {
		key, slot := g.randomKey()
		g.append(key, slot, g.randomTime())
	}
}

func (g *expiringRig) append(key string, slot uint32, at base.Time) {
	g.lastID++
	row := g.table.AppendAt(slot, at)
	g.table.Cols[1].Ints[row], g.table.Cols[3].Strings[row] = g.lastID, strings.Repeat(".", 500)
	g.rows = append(g.rows, timedRow{key: key, at: at, id: g.lastID})
}

// walk reads a range of a key in either direction, and updates or deletes some of its rows.
func (g *expiringRig) walk(name string) {
	key, slot := g.randomKey()
	from, to := g.randomTime()-50, g.randomTime()
	var got, want []timedRow
	for _, x := range g.rows {
		if x.key == key && x.at >= from && x.at < to {
			want = append(want, x)
		}
	}
	c, move := g.table.From(slot, from), (*objstate.Cursor).Next
	if g.r.IntN(2) == 0 {
		c, move = g.table.Before(slot, to), (*objstate.Cursor).Prev
	}
	for ; c.Valid() && c.Time() >= from && c.Time() < to; move(&c) {
		x := g.read(slot, c.Row())
		got = append(got, x)
		if g.r.IntN(20) == 0 {
			g.change(name, c.Row(), x)
		}
		c.Shed()
	}
	g.same(name, got, want)
}

func (g *expiringRig) change(name string, row uint32, x timedRow) {
	switch i := slices.Index(g.rows, x); {
	case i < 0:
		g.t.Fatalf("%s: the row %+v does not exist", name, x)
	case g.r.IntN(2) == 0:
		g.table.Delete(row)
		g.rows = slices.Delete(g.rows, i, i+1)
	default:
		g.table.Touch(row)
		g.table.Cols[2].Ints[row]++
		g.rows[i].version++
	}
}

func (g *expiringRig) advance(name string, watermark base.Time) {
	var got, want []timedRow
	g.watermark = watermark
	g.rows = slices.DeleteFunc(g.rows, func(x timedRow) bool {
		if x.at <= watermark {
			want = append(want, x)
		}
		return x.at <= watermark
	})
	if !g.fires {
		g.table.Expire(watermark)
		return
	}
	last, isOrdered := map[string]base.Time{}, g.disk.Memory == nil
	err := g.table.Advance(watermark, func(slot, row uint32) error {
		x := g.read(slot, row)
		got = append(got, x)
		scope := x.key
		if isOrdered {
			scope = ""
		}
		if x.at < last[scope] {
			return fmt.Errorf("the row %+v follows time %d", x, last[scope])
		}
		last[scope] = x.at
		return nil
	})
	if err != nil {
		g.t.Fatalf("%s: %v", name, err)
	}
	g.same(name, got, want)
}

func (g *expiringRig) same(name string, got, want []timedRow) {
	slices.SortFunc(got, func(a, b timedRow) int { return cmp.Compare(a.id, b.id) })
	if !slices.Equal(got, want) {
		g.t.Fatalf("%s: got %d rows, want %d other ones", name, len(got), len(want))
	}
}

func TestExpiringAgainstModel(t *testing.T) {
	for seed := range optest.Seeds(30) {
		r, name := rand.New(rand.NewPCG(seed, 0)), fmt.Sprint("seed ", seed)
		g := &expiringRig{t: t, r: r, fires: seed%4 != 3, width: 8 << r.IntN(8)}
		g.disk = optest.NewDisk(t, []arrow.Field{{Name: "key", Type: types.Int64}})
		g.disk.Spills = r.IntN(2) == 0
		optest.NewHistory(r, g.disk, g).Run(name, 60)
		g.advance(name, base.EndOfTime)
	}
}

// An event that moves to an earlier row and back is in the wheel twice. If its key is evicted between the two
// copies, the second must not load the rows that the first has fired.
func TestExpiringFiresRescheduledKeysOnce(t *testing.T) {
	g := &expiringRig{t: t, fires: true, width: 1024}
	g.disk = optest.NewDisk(t, []arrow.Field{{Name: "key", Type: types.Int64}})
	g.disk.Bound(1)
	g.Open()
	for _, at := range append(slices.Repeat([]base.Time{100}, 50), 50) {
		for number := range int64(40) {
			key, slot := g.key(number)
			g.append(key, slot, at)
		}
	}
	g.disk.Freeze(0)()
	for _, watermark := range []base.Time{60, 200} {
		g.disk.Store.Trim()
		g.advance(fmt.Sprint("watermark ", int64(watermark)), watermark)
	}
}

// A large snapshot reorders its rows before it sorts them. Each must still reach the period of its own time.
func TestLargeSnapshotWithPeriods(t *testing.T) {
	g := &expiringRig{t: t, r: rand.New(rand.NewPCG(1, 1)), fires: true, width: 8}
	g.disk = optest.NewDisk(t, []arrow.Field{{Name: "key", Type: types.Int64}})
	g.Open()
	for len(g.rows) < 70_000 {
		g.insert()
	}
	g.disk.Freeze(0)()
	g.advance("before the restart", 300)
	g.disk.Freeze(300)()
	g.Open()
	g.advance("after the restart", base.EndOfTime)
}
