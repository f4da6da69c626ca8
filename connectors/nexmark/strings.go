package nexmark

import (
	"strconv"
	"sync"
)

// Bids come from allPages pages. The first hotPages belong to the hot channels.
const (
	hotPages = 64
	allPages = 10_000
)

// channels lists the hot channels in several spellings.
var channels = []string{"Apple", "Google", "Facebook", "Baidu", "apple", "GOOGLE", "facebook", "baidu"}

var folders = []string{"antiques", "art", "bikes", "books", "cameras", "coins", "comics", "garden", "maps", "music",
	"radios", "rare", "stamps", "tools", "toys", "watches"}

// page picks a bid's page, which is hot half of the time.
func (g *generator) page(event int64) int64 {
	h := g.draw(event, drawPage)
	if h&1 == 0 {
		return below(h, hotPages)
	}
	return hotPages + below(h, allPages-hotPages)
}

func (g *generator) channel(event int64, dst []byte) []byte {
	page := g.page(event)
	if page < hotPages {
		return append(dst, channels[page%int64(len(channels))]...)
	}
	return strconv.AppendInt(append(dst, "channel-"...), page, 10)
}

// url appends a page's URL. Its channel_id parameter may be first, last or missing.
func (g *generator) url(event int64, dst []byte) []byte {
	page := g.page(event)
	h := random(g.seed ^ uint64(page)<<32)
	dst = append(dst, "https://auctions.example/"...)
	for i := range 3 {
		dst = append(append(dst, folders[h>>(4*i)&15]...), '/')
	}
	dst = append(dst, "item.html?"...)
	switch kind := h >> 16 % 10; {
	case kind == 0:
		return append(dst, "query=1"...)
	case kind < 3:
		return append(strconv.AppendInt(append(dst, "channel_id="...), page, 10), "&query=1"...)
	}
	return strconv.AppendInt(append(dst, "query=1&channel_id="...), page, 10)
}

// Fillers are substrings of a random corpus, which must be large or they would compress too well.
const (
	wordBytes     = 1 << 20
	longestFiller = 512
)

// words is random text.
var words = sync.OnceValue(func() []byte {
	out := make([]byte, wordBytes+longestFiller)
	for i := range out {
		if h := random(uint64(i)); h>>8%7 == 0 {
			out[i] = ' '
		} else {
			out[i] = 'a' + byte(h>>32%26)
		}
	}
	return out
})

// filler returns a column of random words. One value in sixteen has the minimum length.
func filler(name string, draw uint64, minLen, maxLen int64) column {
	return text(name, int(minLen+maxLen)/2, func(g *generator, event int64, dst []byte) []byte {
		h := g.draw(event, draw)
		n := minLen
		if h&15 != 0 {
			n += below(h, maxLen-minLen+1)
		}
		from := h >> 4 % wordBytes
		return append(dst, g.words[from:from+uint64(n)]...)
	})
}
