package nexmark

// Ids start at 1000. Ids ending in 99 are never assigned, but are still referenced.
const (
	firstID = 1000
	used    = 99 // per hundred ids
)

// idOf returns the n-th assigned id, relative to firstID.
func idOf(n int64) int64 { return n + n/used }

func personID(_ *generator, event int64) int64 { return firstID + idOf(event/groupSize) }

func auctionID(_ *generator, event int64) int64 {
	return firstID + idOf(event/groupSize*auctions+event%groupSize-1)
}

const (
	active   = 1000   // most references go to this many recent ids
	soon     = 3      // or to this many upcoming ids
	distance = 10_000 // a few go this far in either direction
)

// refer picks a foreign key near the newest id, which is relative to firstID.
func refer(h uint64, newest int64) int64 {
	if h&0xff == 0 {
		id := newest - distance + below(h, 2*distance)
		return firstID + max(id, -id)
	}
	return firstID + newest + soon - near(h, min(active, newest+1)+soon)
}

// hot reports whether an event references the hot id.
func hot(h uint64) bool { return h&0x100 == 0 }

// hotID returns the first id of the current hundred.
func hotID(newest int64) int64 { return firstID + newest/100*100 }

// bidAuction returns the auction on which an event bids.
func (g *generator) bidAuction(event int64) int64 {
	h, newest := g.draw(event, drawAuction), idOf(event/groupSize*auctions+auctions-1)
	if hot(h) {
		return hotID(newest)
	}
	return refer(h, newest)
}

// bidder picks a bid's person. The hot bidder differs from the hot seller, or joining them would
// produce quadratic output.
func (g *generator) bidder(event int64) int64 {
	h, newest := g.draw(event, drawBidder), idOf(event/groupSize)
	if hot(h) {
		return hotID(newest) + 1
	}
	return refer(h, newest)
}

func (g *generator) seller(event int64) int64 {
	h, newest := g.draw(event, drawSeller), idOf(event/groupSize)
	if hot(h) {
		return hotID(newest)
	}
	return refer(h, newest)
}
