package sim

import (
	"math/rand"
	"slices"
)

// choices makes and records all random decisions of a history. Choice 0 never injects a fault.
type choices struct {
	r      *rand.Rand // continues after the script; nil: all further choices are 0
	script []uint16   // choices to replay
	at     int        // number of choices so far
	made   []uint16   // all choices, for replay
	fair   *rand.Rand // if set, the fault phase is over and choices are no longer recorded
}

// intn chooses a number below n.
func (c *choices) intn(n int) int {
	if c.fair != nil {
		return c.fair.Intn(n)
	}
	v := 0
	switch {
	case c.at < len(c.script):
		v = int(c.script[c.at]) % n
	case c.r != nil:
		v = c.r.Intn(n)
	}
	c.at++
	c.made = append(c.made, uint16(v))
	return v
}

// oneIn returns true with probability 1/n.
func (c *choices) oneIn(n int) bool { return c.intn(n) == n-1 }

// shrink minimizes a failing history by delta debugging: it deletes or zeroes blocks of choices,
// halving the block size after each pass. fails runs a history and returns the number of choices up
// to the failure, or 0 if it passes.
func shrink(made []uint16, fails func([]uint16) int, attempts int) []uint16 {
	best := slices.Clone(made)
	try := func(c []uint16) bool {
		if attempts <= 0 {
			return false
		}
		attempts--
		if n := fails(c); n > 0 {
			best = slices.Clone(c[:min(n, len(c))])
			return true
		}
		return false
	}
	for size := max(1, len(best)/2); size > 0 && attempts > 0; size /= 2 {
		for at := 0; at < len(best) && attempts > 0; {
			end := min(at+size, len(best))
			if try(append(slices.Clone(best[:at]), best[end:]...)) {
				continue
			}
			zeroed := slices.Clone(best)
			clear(zeroed[at:min(end, len(zeroed))])
			if !slices.Equal(zeroed, best) {
				try(zeroed)
			}
			at += size
		}
	}
	return best
}
