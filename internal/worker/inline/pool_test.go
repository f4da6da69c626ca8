package inline

import (
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestPool(t *testing.T) {
	const mb = 1 << 20
	p := NewPool(128*mb, 0)
	a, b, small := p.Share(), p.Share(), p.Share()
	fits := func(s *Share, used, buffers int64) bool { return s.cover(used, buffers) == nil }
	expect := func(what string, got, want bool) {
		t.Helper()
		if got != want {
			t.Fatalf("%s: got %t, with %d bytes in use", what, got, p.used)
		}
	}
	expect("optional bytes in an empty pool", a.Offer(60*mb), true)
	expect("optional bytes beyond half of it", b.Offer(10*mb), false)
	expect("a lone statement with many buffers", fits(a, 110*mb, 500*mb), true)
	expect("a lower use, which keeps the peak", fits(a, 0, 0), true)
	expect("a large statement in a full pool", fits(b, 2*mb, 0), false)
	expect("buffers in a full pool", fits(b, 0, 2*mb), false)
	expect("a small statement in a full pool", fits(small, mb/4, 0), true)
	a.shrink(10 * mb)
	expect("after a subscription has settled", fits(b, 100*mb, 0), true)
	for _, s := range []*Share{a, b, small} {
		s.Close()
	}
	expect("a materialized view after its statement", fits(a, 500*mb, 0), true)
	expect("the pool is empty", p.used == 0, true)
}
