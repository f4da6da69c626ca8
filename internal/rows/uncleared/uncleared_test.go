package uncleared_test

import (
	"bytes"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/sabot-stream/sabot/internal/rows/uncleared"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// Slices keep their content across other allocations and garbage collections.
func TestMake(t *testing.T) {
	var all [][]byte
	for i := range 2000 {
		b := uncleared.Make(i * 37 % 9000)
		if len(b) != i*37%9000 {
			t.Fatalf("%d bytes, want %d", len(b), i*37%9000)
		}
		for k := range b {
			b[k] = byte(i)
		}
		all = append(all, b)
		if i%500 == 0 {
			runtime.GC()
		}
	}
	for i, b := range all {
		for _, x := range b {
			if x != byte(i) {
				t.Fatalf("slice %d has a byte %d, want %d", i, x, byte(i))
			}
		}
	}
}

func BenchmarkMake(b *testing.B) {
	const size = 1 << 20
	for name, allocate := range map[string]func(int) []byte{
		"uncleared": uncleared.Make,
		"make":      func(n int) []byte { return make([]byte, n) },
	} {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(size)
			for b.Loop() {
				allocate(size)[size/2] = 1
			}
		})
	}
}

// The parts hold the written and the kept bytes, in order.
func TestPieces(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var p uncleared.Chunks
	var want []byte
	for i := range 3000 {
		b := bytes.Repeat([]byte{byte(i)}, rng.IntN(1<<rng.IntN(14)))
		want = append(want, b...)
		if i%3 == 0 {
			p.Keep(b)
			continue
		}
		if n, err := p.Write(b); n != len(b) || err != nil {
			t.Fatalf("write %d bytes: %d, %v", len(b), n, err)
		}
		clear(b)
	}
	if got := bytes.Join(p.List(), nil); !bytes.Equal(got, want) || p.Len() != len(want) {
		t.Errorf("%d bytes, of which Len counts %d, want %d, or their content differs", len(got), p.Len(), len(want))
	}
}
