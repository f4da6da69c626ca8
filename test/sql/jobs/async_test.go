package jobs_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestAsyncFunctions(t *testing.T) {
	tier.Integration(t)
	db := session.Open(session.Options{})
	defer db.Close()
	sess := db.Session()
	for _, c := range []struct{ result, body, want string }{
		{"boolean", "async def f(i): return i == 2", "1,f\n2,t\n3,f"},
		{"int", "async def g(i): return -i\nasync def f(i): return g(i)", "1,-1\n2,-2\n3,-3"},
		{"int", "async def g(i): return -i\ndef f(i): return g(i)", "1,-1\n2,-2\n3,-3"},
		{"int", "async def f(i): return await asyncio.sleep((3 - i) / 100, -i)", "1,-1\n2,-2\n3,-3"},
		{"int", "async def f(i): return {2: 7}.get(i)", "1,\n2,7\n3,"},
		{"int", "async def f(i): return 1 // (i - 2)", "ZeroDivisionError"},
		{"boolean[]", "async def f(i): return [asyncio.sleep(0)]", "put await before that call"},
	} {
		for _, concurrency := range []int{1, 2} {
			script := fmt.Sprintf("drop function if exists f; create function f(i int) returns %s language python "+
				"with (concurrency = %d) as $$\nimport asyncio\n%s\n$$;"+
				"select i, f(i) from generate_series(1, 3) i order by i", c.result, concurrency, c.body)
			if got := runOnce(t, sess, script); !strings.Contains(got, c.want) {
				t.Errorf("%s\nwith a concurrency of %d gives %.500q, want %q", c.body, concurrency, got, c.want)
			}
		}
	}
}

// Each call reports how many calls are waiting in its interpreter.
func TestConcurrencyBoundsTheWaitingCalls(t *testing.T) {
	tier.Integration(t)
	const function = `create function f(i int) returns int language python with (concurrency = 7) as $$
import asyncio
waiting = set()
async def f(i):
	waiting.add(i)
	await asyncio.sleep(0)
	most = len(waiting)
	waiting.remove(i)
	return most
$$;`
	if got := answer(t, function+"select max(f(i)) as most from generate_series(1, 100) i"); got[0] != "7\n" {
		t.Errorf("got %q waiting calls, want 7", got)
	}
}

// The calls take longer than one request may, so a response leaves several keys unfinished.
func TestConcurrentKeysKeepTheirOrder(t *testing.T) {
	tier.Integration(t)
	const script = `create function f(table) returns table (i int, calls int) language python with (concurrency = 4) as $$
import asyncio
async def f(key, row):
	calls = key.state.get("calls", 0) + 1
	await asyncio.sleep(0.04 * (key.k % 2))
	key.state["calls"] = calls
	yield row.i, calls
$$;
select count(*) as n, count(*) filter (where i = calls) as in_order from f(
	table (select k, i, timestamp '2001-01-01' + i * interval '1 second' as at
		from generate_series(1, 6) k, generate_series(1, 30) i)
	partition by k order by at)`
	if got := answer(t, script); got[0] != "180,180\n" {
		t.Errorf("got %q, want 180 rows in order", got)
	}
}
