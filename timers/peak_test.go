package timers

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/sabot-stream/sabot/internal/base"
)

func TestStrayTimes(t *testing.T) {
	const hour, present = MinStrayLead, 10_000
	tenAtZero := make([]base.Time, 10)
	for name, c := range map[string]struct {
		hours []base.Time
		delay base.Time
		want  base.Time
	}{
		"a first row":                  {[]base.Time{present}, 0, present},
		"a first row that is refuted":  {[]base.Time{present, 0}, 0, 0},
		"today in a replay":            {[]base.Time{present - 30, present}, 0, present - 30},
		"within an hour":               {[]base.Time{present - 1, present}, 0, present},
		"within the delay":             {[]base.Time{present - 30, present}, 29, present},
		"after a weekend":              {[]base.Time{0, 60}, 0, 60},
		"after more than a week":       {[]base.Time{0, 200}, 0, 0},
		"confirmed by a row nearby":    {[]base.Time{0, 200, 199}, 0, 200},
		"confirmed by another stray":   {[]base.Time{0, 200, 900}, 0, 200},
		"the wrong day among the rest": {append([]base.Time{24}, tenAtZero...), 0, 0},
	} {
		p := NoPeak()
		for _, h := range c.hours {
			p.Add(h * hour)
		}
		if got := p.Trusted(present*hour, c.delay*hour); got != c.want*hour {
			t.Errorf("%s: hour %d counts, want %d", name, got/hour, c.want)
		}
	}
}

func TestPeakIgnoresBatches(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		times := make([]base.Time, 1+r.IntN(30))
		whole, joined := NoPeak(), NoPeak()
		for i := range times {
			times[i] = base.Time(r.IntN(20))
			whole.Add(times[i])
		}
		for batch := range slices.Chunk(times, 1+r.IntN(5)) {
			part := NoPeak()
			for _, at := range batch {
				part.Add(at)
			}
			joined.Append(part)
		}
		if joined != whole {
			t.Fatalf("seed %d: the batches give %+v, and the rows %+v", seed, joined, whole)
		}
	}
}
