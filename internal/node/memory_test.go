package node

import (
	"math"
	"runtime/debug"
	"testing"
)

func TestEmbeddedJobSetsOnlyALimitThatCanBeMet(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	for limit, want := range map[int64]int64{
		0:          math.MaxInt64,
		2:          math.MaxInt64,
		4 << 20:    math.MaxInt64,
		256 << 20:  186 << 20,
		1000 << 20: 850 << 20,
	} {
		debug.SetMemoryLimit(math.MaxInt64)
		limitMemory(limit, false)
		if got := debug.SetMemoryLimit(-1); got != want {
			t.Errorf("with a limit of %d bytes, the runtime has one of %d, want %d", limit, got, want)
		}
	}
}
