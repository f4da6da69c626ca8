package process

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// countRun keeps a running sum for each key in a table of package objstate, and in a Go map. A key
// whose sum returns to 0 is deleted.
type countRun struct {
	r     *rand.Rand
	feed  *optest.Feed
	disk  *optest.Disk
	keys  *objstate.Keys
	slots []uint32
	model map[string]int64
}

func (c *countRun) Open() {
	c.keys = c.disk.Resume().Keys()
	c.keys.Values(objstate.Spec{Name: "sums", Schema: segment.Schema{{Name: "sum", Type: types.Int64}}})
}

func (c *countRun) CurrentWatermark() base.Time { return base.NoTime }

func (c *countRun) Mark() (back func()) {
	kept := maps.Clone(c.model)
	return func() { c.model = maps.Clone(kept) }
}

func (c *countRun) Step(name string) {
	t := c.feed.T
	rows := make([]optest.Row, c.r.IntN(40))
	for i := range rows {
		rows[i] = optest.Row{Time: 0, Vals: []any{c.r.Int64N(30)}}
	}
	b := c.feed.Batch(rows, optest.RandomSelection(c.r, len(rows)))
	defer b.Release()
	c.slots = c.keys.Slots(b.Hashes, b.Keys, b.Sel, c.slots)
	for k, slot := range c.slots {
		row := k
		if b.Sel != nil {
			row = int(b.Sel[k])
		}
		key, sum := string(b.Keys.At(row)), &c.keys.Cols[0].Ints[slot]
		if *sum != c.model[key] {
			t.Fatalf("%s: the sum of key %x is %d, want %d", name, key, *sum, c.model[key])
		}
		*sum += c.r.Int64N(3) - 1
		c.model[key] = *sum
		if *sum == 0 {
			c.keys.Delete(slot)
			delete(c.model, key)
		} else {
			c.keys.Touch(slot)
		}
	}
	if err := c.keys.Check(); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	if got, want := c.keys.Len(), len(c.model); got != want && !c.disk.Bounded {
		t.Fatalf("%s: %d keys are kept, want %d", name, got, want)
	}
}

// A key may be deleted and rewritten at any time, both within a batch and across batches.
func TestKeysSurviveDeleteAndRewrite(t *testing.T) {
	for seed := range optest.Seeds(100) {
		r := rand.New(rand.NewPCG(seed, 37))
		f := optest.NewFeed(t, arrow.NewSchema([]arrow.Field{{Name: "key", Type: types.Int64}}, nil), 0)
		c := &countRun{r: r, feed: f, disk: optest.NewDisk(t, f.KeyFields()), model: map[string]int64{}}
		optest.NewHistory(r, c.disk, c).Run(fmt.Sprintf("seed %d", seed), 80)
	}
}
