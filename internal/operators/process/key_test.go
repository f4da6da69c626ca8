package process

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
)

// A function gets the key of each row, whether a key is long or short, or has a slot that was another key's before.
func TestProcessKey(t *testing.T) {
	type keyOut struct{ Key string }
	f := optest.NewFeed(t, arrow.NewSchema([]arrow.Field{{Name: "key", Type: arrow.BinaryTypes.String}}, nil), 0)
	op := newProcessOp(t, processFuncOf(func(p *sabot.Proc[string, struct{ Key string }, keyOut]) {
		seen := sabot.NewValue[bool](p, "seen")
		p.OnRow(func(r struct{ Key string }) error {
			if len(r.Key)%2 == 0 { // the others have no state, so their slots are free after the batch
				seen.Put(true)
			}
			p.Emit(keyOut{p.Key()})
			return nil
		})
	}), f, optest.NewDisk(t, f.KeyFields()))
	r := rand.New(rand.NewPCG(4, 2))
	for range 5 {
		in := make([]optest.Row, 15_000)
		for i := range in {
			in[i] = optest.Row{Time: 0, Vals: []any{strings.Repeat("x", r.IntN(100)) + string(rune('a'+r.IntN(500)))}}
		}
		out := &optest.Recorder{T: t}
		if err := op.Batch(0, f.Batch(in, nil), out); err != nil {
			t.Fatal(err)
		}
		op.(*process).keys.Len() // frees slots
		optest.Same(t, "keys", optest.Lines(out.Rows, false), optest.Lines(in, false))
	}
}

// Emitted rows may refer to local variables of the function, whose stack moves as it grows, while the garbage
// collector runs.
func TestProcessEmitsLocalVariables(t *testing.T) {
	type keyOut struct {
		Text   *string
		Number *int64
	}
	f := optest.NewFeed(t, justKey, 0)
	op := newProcessOp(t, processFuncOf(func(p *sabot.Proc[int64, keyed, keyOut]) {
		var deep func(n int64)
		deep = func(n int64) {
			text, number := fmt.Sprint(p.Key(), " at ", n), n
			if n > 0 {
				deep(n - 1)
			}
			p.Emit(keyOut{&text, &number})
		}
		p.OnRow(func(keyed) error {
			done, key := make(chan bool), p.Key()
			go func() { // a new goroutine has a small stack
				deep(key % 200)
				close(done)
			}()
			if key%50 == 0 {
				runtime.GC()
			}
			<-done
			return nil
		})
	}), f, optest.NewDisk(t, f.KeyFields()))
	const rows = 1000
	out := &optest.Recorder{T: t}
	if err := op.Batch(0, f.Batch(stamped(rows, 0), nil), out); err != nil {
		t.Fatal(err)
	}
	var want []string
	for key := range int64(rows) {
		for n := range key%200 + 1 {
			want = append(want, optest.Row{Time: 0, Vals: []any{fmt.Sprint(key, " at ", n), n}}.String())
		}
	}
	optest.Same(t, "output", optest.Lines(out.Rows, false), want)
}
