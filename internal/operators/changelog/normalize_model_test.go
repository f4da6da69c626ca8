package changelog

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/codec/changecodec"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
)

var upsertSchema = arrow.NewSchema([]arrow.Field{
	{Name: "id", Type: types.Int64, Nullable: true},
	{Name: "n", Type: types.Int64, Nullable: true},
	{Name: "s", Type: types.String, Nullable: true},
	{Name: changecodec.GapsColumn, Type: types.Binary, Nullable: true},
	{Name: changecodec.VersionColumn, Type: types.Binary, Nullable: true},
	{Name: connectors.OpColumn, Type: types.String, Nullable: true},
}, nil)

// modelRow is the state of a key in the model of normalize.
type modelRow struct {
	optest.Row // without values if the key has no row
	isInvalid  bool
	position   uint64
}

// changeRecorder is a Collector that lists the changes of each key in their order.
type changeRecorder struct {
	optest.Recorder
	byKey      map[any][]string
	keys       map[any]string // encoded, by id
	selections int            // batches that are a part of the input
}

func (c *changeRecorder) add(row optest.Row, sign int8, isInvalid bool) {
	c.byKey[row.Vals[0]] = append(c.byKey[row.Vals[0]], fmt.Sprint(sign, row, isInvalid))
}

func (c *changeRecorder) Emit(b *batch.Batch) error {
	defer b.Release()
	if b.Sel != nil {
		c.selections++
	}
	return operator.Each(b, func(i int32) error {
		sign := int8(1)
		if b.Signs != nil {
			sign = b.Signs[i]
		}
		row := c.Row(b, int(i))
		if key := b.Keys.At(int(i)); string(key) != c.keys[row.Vals[0]] || b.Hashes[i] != rowkey.HashOf(key) {
			c.T.Fatalf("the row %v has the key %x and the hash %x", row, key, b.Hashes[i])
		}
		c.add(row, sign, b.Invalid != nil)
		return nil
	})
}

// normalizeRig compares the changes of normalize with the changes of a map.
type normalizeRig struct {
	t         *testing.T
	r         *rand.Rand
	disk      *optest.Disk
	node      *operator.Node
	feed      *optest.Feed
	op        operator.Operator
	rows      map[int64]modelRow
	position  uint64
	got, want changeRecorder
}

func (g *normalizeRig) CurrentWatermark() base.Time { return base.NoTime }

func (g *normalizeRig) Open() {
	var err error
	if g.op, err = (NormalizeKind{}).Open(g.node, operator.Lane{Store: g.disk.Resume(), Now: time.Now}); err != nil {
		g.t.Fatal(err)
	}
}

func (g *normalizeRig) Mark() (back func()) {
	rows := maps.Clone(g.rows)
	return func() { g.rows = maps.Clone(rows) }
}

// next returns a random change of a key, and applies it to the model.
func (g *normalizeRig) next(id int64, mayBeInvalid bool) optest.Row {
	old := g.rows[id]
	g.position++
	now := modelRow{position: g.position}
	now.Time, now.Vals = g.r.Int64N(100), []any{id, g.r.Int64N(2), strings.Repeat("x", 100*g.r.IntN(3))}
	values, op := slices.Clone(now.Vals), connectors.OpUpdate
	var gaps any
	switch n := g.r.IntN(20); {
	case n < 3:
		op, values, now.Vals = connectors.OpDelete, []any{id, nil, nil}, nil
	case n < 5 && old.position > 1:
		now.position = old.position - 1
	case n < 8 && old.Vals != nil:
		values[2], now.Vals[2] = nil, old.Vals[2]
		gaps = string(changecodec.EncodeGaps(connectors.Gaps{Omitted: []int{2}}))
	case n == 8 && mayBeInvalid:
		values[1], now.Vals[1], now.isInvalid = nil, nil, true
		invalid := []connectors.Invalid{{Columns: []string{"n"}, Reason: "not a number"}}
		gaps = string(changecodec.EncodeGaps(connectors.Gaps{Invalid: invalid}))
	}
	version := connectors.ChangeVersion{Position: [2]uint64{0, now.position}}
	change := optest.Row{Time: now.Time, Vals: append(values, gaps, string(version.Append(nil)), op)}
	switch {
	case now.position < old.position: // it is redelivered
		return change
	case slices.Equal(now.Vals, old.Vals):
		now.Time = old.Time
	default:
		if old.Vals != nil {
			g.want.add(old.Row, -1, old.isInvalid)
		}
		if now.Vals != nil {
			g.want.add(now.Row, 1, now.isInvalid)
		}
	}
	g.rows[id] = now
	return change
}

func (g *normalizeRig) Step(name string) {
	g.got.byKey, g.want.byKey = map[any][]string{}, map[any][]string{}
	keys, mayBeInvalid := int64(4)<<(4*g.r.IntN(4)), g.r.IntN(3) == 0
	var rows []optest.Row
	sel := []int32{}
	for row := range int32([]int{1, 5, 50, 2 * minPassed}[g.r.IntN(4)]) {
		if g.r.IntN(10) == 0 {
			rows = append(rows, optest.Row{Vals: []any{int64(0), nil, "not selected", nil, "", connectors.OpInsert}})
			continue
		}
		rows, sel = append(rows, g.next(g.r.Int64N(keys), mayBeInvalid)), append(sel, row)
	}
	b := g.feed.Batch(rows, sel)
	g.got.keys = map[any]string{}
	for i, row := range rows {
		g.got.keys[row.Vals[0]] = string(b.Keys.At(i))
	}
	if err := g.op.Batch(0, b, &g.got); err != nil {
		g.t.Fatal(err)
	}
	if !maps.EqualFunc(g.got.byKey, g.want.byKey, slices.Equal) {
		g.t.Fatalf("%s: the changes are\n%v, want\n%v", name, g.got.byKey, g.want.byKey)
	}
}

// Normalize emits the changes of each key in order, whether it copies rows or selects them.
func TestNormalize(t *testing.T) {
	spec := &plan.Node{Name: "t", Kind: plan.KindNormalize, Normalize: &plan.NormalizeSpec{Versioned: true}}
	in := []operator.RowType{{Columns: upsertSchema, Key: []string{"id"}, Timed: true}}
	out, err := NormalizeKind{}.Bind(spec, in)
	if err != nil {
		t.Fatal(err)
	}
	selections := 0
	for seed := range optest.Seeds(60) {
		f := optest.NewFeed(t, upsertSchema, 0)
		g := &normalizeRig{
			t:    t,
			r:    rand.New(rand.NewPCG(seed, 0)),
			disk: optest.NewDisk(t, f.KeyFields()),
			node: &operator.Node{Spec: spec, In: in, Out: out, Key: f.KeyFields()},
			feed: f,
			rows: map[int64]modelRow{},
		}
		g.got.T, g.disk.Spills = t, seed%2 == 1
		optest.NewHistory(g.r, g.disk, g).Run(fmt.Sprint("seed ", seed), 100)
		if f.Open != 0 {
			t.Fatalf("seed %d: %d batches were not released", seed, f.Open)
		}
		selections += g.got.selections
	}
	if selections == 0 {
		t.Error("no inserts were a selection of the input")
	}
}
