package lane

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/exchange"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/stateless"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// signedRow is a row of the test's streams, whose columns are n and s. The key is s.
type signedRow struct {
	sign    int8
	time, n int64
	s       string
}

func (r signedRow) retracts() bool { return r.sign < 0 }

var signedSchema = arrow.NewSchema([]arrow.Field{
	{Name: "n", Type: arrow.PrimitiveTypes.Int64, Nullable: true},
	{Name: "s", Type: arrow.BinaryTypes.String, Nullable: true},
}, nil)

// signStep is something that rows pass on their way through a job, and its effect on a single row.
type signStep struct {
	name string
	pass func(t *testing.T, in []*batch.Batch) []*batch.Batch
	want func(signedRow) []signedRow
}

func unchanged(r signedRow) []signedRow { return []signedRow{r} }

// signSteps lists all ways from one lane to another or to a sink, and a filter, because rows that
// are not selected must not come back. The test of package operators covers all operators.
func signSteps() []signStep {
	steps := []signStep{
		{"filter", throughFilter, func(r signedRow) []signedRow {
			if r.n <= 20 {
				return nil
			}
			return []signedRow{r}
		}},
		{"output", throughOutput, func(r signedRow) []signedRow { r.time = 0; return []signedRow{r} }},
	}
	for _, lanes := range []int{1, 2, 5} {
		steps = append(steps,
			signStep{fmt.Sprint("exchange in memory to ", lanes), throughMemory(lanes), unchanged},
			signStep{fmt.Sprint("exchange through the bucket in ", lanes), throughBucket(lanes), unchanged})
	}
	return steps
}

// Rows keep their signs and times on every way through a job. A retraction that became an insert
// would be counted twice instead of not at all.
func TestSignsOnEveryWay(t *testing.T) {
	steps := signSteps()
	for _, s := range steps {
		t.Run(s.name, func(t *testing.T) {
			for seed := range uint64(20) {
				checkSigns(t, seed, s)
			}
		})
	}
	t.Run("one after the other", func(t *testing.T) {
		for seed := range uint64(100) {
			r := rand.New(rand.NewPCG(seed, 1))
			chain := make([]signStep, 4)
			for i := range chain {
				chain[i] = steps[r.IntN(len(steps))]
			}
			checkSigns(t, seed, chain...)
		}
	})
}

// checkSigns passes random batches through some steps, and compares the output with that of a plain
// loop over their rows.
func checkSigns(t *testing.T, seed uint64, steps ...signStep) {
	t.Helper()
	r := rand.New(rand.NewPCG(seed, 0))
	var batches []*batch.Batch
	var want []signedRow
	for range 1 + r.IntN(4) {
		b := randomSigned(r)
		batches, want = append(batches, b), append(want, signedRows(t, b)...)
	}
	names := ""
	for _, s := range steps {
		names += s.name + ", "
		batches = slices.DeleteFunc(s.pass(t, batches), func(b *batch.Batch) bool { return b.Len() == 0 })
		var next []signedRow
		for _, row := range want {
			next = append(next, s.want(row)...)
		}
		want = next
	}
	var got []signedRow
	for _, b := range batches {
		got = append(got, signedRows(t, b)...)
		b.Release()
	}
	if got, want := sortedText(got), sortedText(want); !slices.Equal(got, want) {
		t.Fatalf("seed %d: %sgot %d rows, want %d:\n%v\n%v", seed, names, len(got), len(want), got, want)
	}
}

func sortedText(rows []signedRow) []string {
	out := make([]string, len(rows))
	for i, r := range rows {
		out[i] = fmt.Sprint(r)
	}
	slices.Sort(out)
	return out
}

// randomSigned returns a batch of random rows. Some batches have a selection, and some no signs.
func randomSigned(r *rand.Rand) *batch.Batch {
	n := 1 + r.IntN(200)
	b := batch.NewBuilder(signedSchema)
	x := batch.Rows{Times: make([]int64, n)}
	if r.IntN(3) > 0 {
		x.Signs = batch.Inserts(n)
	}
	for i := range n {
		b.AppendInt(0, r.Int64N(50))
		b.AppendString(1, fmt.Sprint("key", r.IntN(9)))
		x.Times[i] = r.Int64N(1000)
		if x.Signs != nil && r.IntN(2) == 0 {
			x.Signs[i] = -1
		}
	}
	out := batch.New(signedSchema, b.Build(), n, nil)
	out.Rows = x
	if r.IntN(2) == 0 {
		out.Sel = []int32{}
		for i := range int32(n) {
			if r.IntN(4) > 0 {
				out.Sel = append(out.Sel, i)
			}
		}
	}
	return out
}

// signedRows returns the selected rows of b. If they have keys, these must be the right ones.
func signedRows(t *testing.T, b *batch.Batch) (rows []signedRow) {
	t.Helper()
	b.Retain()
	b = batch.Compact(b)
	b.Retain()
	keyed := testKeyer(t).keyed(b)
	defer keyed.Release()
	defer b.Release()
	for i := range b.N {
		r := signedRow{sign: 1, n: b.Cols[0].(*array.Int64).Value(i), s: b.Cols[1].(*array.String).Value(i)}
		if b.Times != nil {
			r.time = b.Times[i]
		}
		if b.Signs != nil {
			r.sign = b.Signs[i]
		}
		if b.Hashes != nil && (string(b.Keys.At(i)) != string(keyed.Keys.At(i)) || b.Hashes[i] != keyed.Hashes[i]) {
			t.Fatalf("row %v has the key %q", r, b.Keys.At(i))
		}
		rows = append(rows, r)
	}
	return rows
}

func testKeyer(t *testing.T) *keyer {
	t.Helper()
	e, err := rowkey.NewEncoder(signedSchema.Fields()[1:])
	if err != nil {
		t.Fatal(err)
	}
	return &keyer{encoder: e, columns: []int{1}}
}

// collected is a Collector that keeps the batches of an operator.
type collected struct {
	operator.Collector
	out []*batch.Batch
}

func (c *collected) Emit(b *batch.Batch) error { c.out = append(c.out, b); return nil }

func throughFilter(t *testing.T, in []*batch.Batch) []*batch.Batch {
	op, err := stateless.NewFilter(sabot.Col("n").Gt(20), signedSchema)
	if err != nil {
		t.Fatal(err)
	}
	c := &collected{}
	for _, b := range in {
		if err := op.Batch(0, b, c); err != nil {
			t.Fatal(err)
		}
	}
	return c.out
}

func laneBounds(lanes int) (bounds []uint32) {
	for _, r := range rowkey.Even(lanes)[1:] {
		bounds = append(bounds, uint32(r.Lo))
	}
	return bounds
}

// throughMemory passes batches through the exchange between lanes of one process.
func throughMemory(lanes int) func(*testing.T, []*batch.Batch) []*batch.Batch {
	return func(t *testing.T, in []*batch.Batch) (out []*batch.Batch) {
		e := &localShuffle{keys: testKeyer(t), scatter: batch.NewScatter(laneBounds(lanes)), watermark: base.NoTime}
		for range lanes {
			e.to = append(e.to, exchange.NewInbox([]int{1}, 1000, 1<<30))
		}
		for _, b := range in {
			if err := e.batch(b); err != nil {
				t.Fatal(err)
			}
		}
		for _, to := range e.to {
			for ev, ok := to.Take(); ok; ev, ok = to.Take() {
				out = append(out, ev.Batch)
			}
		}
		return out
	}
}

// throughBucket passes batches through the exchange between groups, as bytes.
func throughBucket(blocks int) func(*testing.T, []*batch.Batch) []*batch.Batch {
	return func(t *testing.T, in []*batch.Batch) (out []*batch.Batch) {
		if len(in) == 0 {
			return nil
		}
		e := &remoteShuffle{
			keys:    testKeyer(t),
			schema:  remoteSchema(signedSchema, in[0].Times != nil),
			scatter: batch.NewScatter(laneBounds(blocks)),
			blocks:  make([][]*batch.Batch, blocks),
			pending: new(atomic.Int64),
			held:    &backlog{},
		}
		for _, r := range rowkey.Even(blocks) {
			e.bounds = append(e.bounds, r.Lo)
		}
		e.bounds = append(e.bounds, checkpoint.HashSpace)
		signs := false
		for _, b := range in {
			signs = signs || slices.ContainsFunc(signedRows(t, b), signedRow.retracts)
			if err := e.batch(b); err != nil {
				t.Fatal(err)
			}
		}
		x, body, err := encodeRemote([]*remoteRows{e.take()}, false)
		if err != nil {
			t.Fatal(err)
		}
		if x.GetSigns() != signs {
			t.Fatalf("the exchange says that it has signs: %t, want %t", x.GetSigns(), signs)
		}
		for _, b := range x.GetBlocks() {
			got, err := decodeBlock(body[:b.Length], signedSchema, testKeyer(t))
			if err != nil {
				t.Fatal(err)
			}
			out, body = append(out, got...), body[b.Length:]
		}
		return out
	}
}

// throughOutput passes batches through the sections of an output, which have no event times.
func throughOutput(t *testing.T, in []*batch.Batch) (out []*batch.Batch) {
	s := &sinkNode{place: OutputSlot{Sink: "out"}, schema: signedSchema, held: &backlog{}}
	signs := false
	for _, b := range in {
		signs = signs || slices.ContainsFunc(signedRows(t, b), signedRow.retracts)
		if err := s.batch(b); err != nil {
			t.Fatal(err)
		}
	}
	e := &encoded{part: &part{}}
	if rows := s.take(); rows != nil {
		e.rows = append(e.rows, rows)
	}
	if err := e.encode(); err != nil {
		t.Fatal(err)
	}
	for _, x := range e.outputs {
		if x.Signs != signs {
			t.Fatalf("the section has retractions: %t, want %t", x.Signs, signs)
		}
		recs, err := pack.Decode(x.Data.Join())
		if err != nil {
			t.Fatal(err)
		}
		for _, rec := range recs {
			b := batch.New(signedSchema, rec.Columns()[:2], int(rec.NumRows()), nil)
			b.Rows = rowsOfColumns(rec, 2)
			out = append(out, b)
		}
	}
	return out
}
