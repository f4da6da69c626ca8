package lane

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/stateless"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/worker/exchange"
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
			signStep{fmt.Sprint("exchange in memory to ", lanes), throughExchange(lanes, false), unchanged},
			signStep{fmt.Sprint("exchange between groups to ", lanes), throughExchange(lanes, true), unchanged})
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

// checkSigns passes random batches through some steps, and checks the output against a
// row-at-a-time model.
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

// signedRows returns the selected rows of b, and verifies their keys if they have any.
func signedRows(t *testing.T, b *batch.Batch) (rows []signedRow) {
	t.Helper()
	b.Retain()
	b = batch.Compact(b)
	encoder, err := rowkey.NewEncoder(signedSchema.Fields()[1:])
	if err != nil {
		t.Fatal(err)
	}
	var keys rowkey.Column
	encoder.Encode(b.Cols[1:], b.N, &keys)
	hashes := rowkey.Hash(keys, nil)
	defer b.Release()
	for i := range b.N {
		r := signedRow{sign: 1, n: b.Cols[0].(*array.Int64).Value(i), s: b.Cols[1].(*array.String).Value(i)}
		if b.Times != nil {
			r.time = b.Times[i]
		}
		if b.Signs != nil {
			r.sign = b.Signs[i]
		}
		if b.Hashes != nil && (string(b.Keys.At(i)) != string(keys.At(i)) || b.Hashes[i] != hashes[i]) {
			t.Fatalf("row %v has the key %q", r, b.Keys.At(i))
		}
		rows = append(rows, r)
	}
	return rows
}

// collected is a Collector that keeps the batches of an operator.
type collected struct {
	operator.Collector
	out []*batch.Batch
}

func (c *collected) Emit(b *batch.Batch) error { c.out = append(c.out, b); return nil }

func throughFilter(t *testing.T, in []*batch.Batch) []*batch.Batch {
	op, err := stateless.NewFilter(sabot.Col("n").Gt(20), signedSchema, nil)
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

// loopback passes the notices of one group to another. All rows must fit into the notices.
type loopback struct {
	exchange.Transport
	to *exchange.Exchange
}

func (l loopback) Send(_ context.Context, m *pb.FromWorker) error { return l.to.Notice(m.GetNotice()) }

// throughExchange passes batches through an exchange, to lanes of the same group or of another one.
func throughExchange(lanes int, remote bool) func(*testing.T, []*batch.Batch) []*batch.Batch {
	return func(t *testing.T, in []*batch.Batch) (out []*batch.Batch) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		inputs := []exchange.Input{{Schema: signedSchema, Key: signedSchema.Fields()[1:]}}
		cfg := exchange.Config{
			Stages:     []exchange.Stage{{Lanes: []uint64{0}}, {Inputs: inputs}},
			QueueBytes: func(int) int64 { return 1 << 30 },
			Done:       t.Context().Done(),
		}
		manifest := &pb.Manifest{Stages: []*pb.Stage{checkpoint.NewStage(1, lanes, lanes)}, Groups: []*pb.Group{{}}}
		for _, p := range manifest.Stages[0].Partitions {
			cfg.Stages[1].Lanes = append(cfg.Stages[1].Lanes, p.Lo)
		}
		from := exchange.New(cfg, manifest)
		to := from
		if remote {
			manifest.Groups = []*pb.Group{{Stages: []uint32{1}}, {Id: 1}}
			cfg.Stages = []exchange.Stage{{}, cfg.Stages[1]}
			to = exchange.New(cfg, manifest)
			cfg.Group, cfg.Transport, cfg.Stages = 1, loopback{to: to}, []exchange.Stage{{Lanes: []uint64{0}}, {Inputs: inputs}}
			from = exchange.New(cfg, manifest)
			go to.Run(t.Context(), func(err error) { t.Error(err) })
		}
		sender, err := from.NewSender(1, 0, exchange.Producer{
			Yield: func() bool { return false },
			Block: func(wait func() error) error { return wait() },
		})
		check(err)
		go from.Run(t.Context(), func(err error) { t.Error(err) })
		var consumers sync.WaitGroup
		received := make([][]*batch.Batch, lanes)
		for lane := range lanes {
			consumers.Go(func() {
				for inbox := to.Inbox(1, lane); ; {
					if ev, ok := inbox.Take(); !ok {
						<-inbox.Ready()
					} else if ev.Barrier != 0 {
						return
					} else {
						received[lane] = append(received[lane], ev.Batch)
					}
				}
			})
		}
		for i, b := range in {
			if remote && i%2 == 1 { // blocks have no dictionaries
				dictionary := array.NewDictionaryBuilder(memory.DefaultAllocator,
					&arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int32, ValueType: arrow.BinaryTypes.String})
				check(dictionary.AppendArray(b.Cols[1]))
				setColumn(signedSchema, &b, 1, dictionary.NewArray())
			}
			check(sender.Send(b))
		}
		check(sender.Barrier(1, false))
		consumers.Wait()
		out = slices.Concat(received...)
		return out
	}
}

// throughOutput passes batches through the sections of an output, which have no event times.
func throughOutput(t *testing.T, in []*batch.Batch) (out []*batch.Batch) {
	s := &sinkNode{slot: OutputSlot{Sink: "out"}, schema: signedSchema, held: &backlog{}}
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
			if signs {
				b.Signs = rec.Column(2).(*array.Int8).Int8Values()
			}
			out = append(out, b)
		}
	}
	return out
}
