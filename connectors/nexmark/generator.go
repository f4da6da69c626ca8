package nexmark

import (
	"math"
	"math/bits"
	"sync"
	"time"
)

// generator computes the values of events from their numbers.
type generator struct {
	seed     uint64
	timeline timeline
	prices   []int64
	words    []byte
}

func newGenerator(s Source) *generator {
	return &generator{seed: random(s.Seed + 1), timeline: newTimeline(s), prices: prices(), words: words()}
}

// random hashes a counter to 64 pseudorandom bits.
func random(x uint64) uint64 {
	x *= 0x9e3779b97f4a7c15
	hi, lo := bits.Mul64(x, x^0xd6e8feb86659fd93)
	return hi ^ lo
}

// draw returns the random bits for one column of an event.
func (g *generator) draw(event int64, column uint64) uint64 {
	return random(g.seed + uint64(event) + column<<56)
}

// Independent random streams. Correlated columns, such as channel and url, use the same stream.
const (
	drawSwap uint64 = iota
	drawAuction
	drawBidder
	drawPrice
	drawPage
	drawBidExtra
	drawSeller
	drawCategory
	drawLife
	drawFirstBid
	drawReserve
	drawItem
	drawDescription
	drawAuctionExtra
	drawName
	drawCard
	drawCity
	drawPersonExtra
)

// below maps random bits to a number from 0 to n-1.
func below(h uint64, n int64) int64 {
	hi, _ := bits.Mul64(h, uint64(n))
	return int64(hi)
}

// near is like below, but small numbers are more frequent: half of the results are less than n/4.
func near(h uint64, n int64) int64 {
	hi, _ := bits.Mul64(h, h)
	return below(hi, n)
}

// timeline gives each event a unique time slot: its number, unless it swaps within its block.
type timeline struct {
	start int64 // microseconds since 1970
	slot  int64 // nanoseconds between two slots, at least 1000, so that times are unique
	block uint  // log2 of the slots per block
}

func newTimeline(s Source) timeline {
	t := timeline{start: s.Start.UnixMicro(), slot: int64(math.Round(float64(time.Second) / s.Rate))}
	for t.slot<<(t.block+1) <= int64(s.OutOfOrder) {
		t.block++
	}
	return t
}

// slotOf returns an event's slot. A per-block XOR mask pairs events, so swaps form a permutation.
func (g *generator) slotOf(event int64) int64 {
	if g.timeline.block == 0 {
		return event
	}
	distance := int64(g.draw(event>>g.timeline.block, drawSwap)>>(64-g.timeline.block)) | 1
	partner := event ^ distance
	if g.draw(min(event, partner), drawSwap)%4 == 0 {
		return partner
	}
	return event
}

// at returns the time of a slot.
func (t timeline) at(slot int64) int64 { return t.start + slot*t.slot/1000 }

func (g *generator) dateTime(event int64) int64 { return g.timeline.at(g.slotOf(event)) }

const priceSteps = 1 << 12

// prices returns logarithmically spaced price points.
var prices = sync.OnceValue(func() []int64 {
	out := make([]int64, priceSteps+1)
	for i := range out {
		out[i] = int64(math.Round(100 * math.Pow(1e6, float64(i)/priceSteps)))
	}
	return out
})

// price returns a log-uniform amount from 100 to 100,000,000. A quarter are exact price points, to
// produce ties.
func (g *generator) price(h uint64) int64 {
	step, part := h>>52, h&0xffffffff
	floor := g.prices[step]
	if h>>32&3 == 0 {
		return floor
	}
	return floor + int64(uint64(g.prices[step+1]-floor)*part>>32)
}
