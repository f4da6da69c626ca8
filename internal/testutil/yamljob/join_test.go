package yamljob_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// joinInput has orders and payments, some of which belong together.
var joinInput = map[string]string{
	"orders.csv":   "id,at,shop\n1,2026-01-05T10:00:00Z,a\n2,2026-01-05T10:10:00Z,b\n3,2026-01-05T12:00:00Z,a\n",
	"payments.csv": "order_id,at,cents\n1,2026-01-05T10:20:00Z,500\n1,2026-01-05T10:59:00Z,20\n2,2026-01-05T11:30:00Z,700\n9,2026-01-05T12:00:00Z,1\n",
}

const joinSources = `
job: j
sources:
  orders: {file: {url: DIR/orders.csv}, event_time: {column: at}}
  payments: {file: {url: DIR/payments.csv}, event_time: {column: at}}
operators:
`

// joinSinks publishes the join, and all payments elsewhere.
const joinSinks = `
sinks:
  out: {from: both, file: {url: DIR/out, format: csv}}
  rest: {from: payments, file: {url: DIR/rest, format: csv}}
`

func TestJoins(t *testing.T) {
	const on = "{join: [orders, payments], on: {id: order_id}, "
	for spec, want := range map[string][]string{
		on + "within: 1h, select: {id: id, cents: cents}}":                       {"1,500", "1,20"},
		on + "type: left, within: 1h, select: {id: id, cents: payments.cents}}":  {"1,500", "1,20", "2,", "3,"},
		on + "within: {before: 0s, after: 30m}, select: {id: id, cents: cents}}": {"1,500"},
		on + "type: right, within: 1h, select: {id: orders.id, cents: cents}}":   {"1,500", "1,20", ",700", ",1"},
		on + "type: full, within: 1h, select: {id: id, cents: cents}}":           {"1,500", "1,20", "2,", "3,", ",700", ",1"},
		on + "type: anti, within: 1h, select: {id: id, shop: shop}}":             {"2,b", "3,a"},
		on + "type: semi}": {"1,2026-01-05T10:00:00Z,a", "2,2026-01-05T10:10:00Z,b"},
		"{join: [orders, payments], on: orders.id = payments.order_id, within: 1h, select: {id, cents}}":           {"1,500", "1,20"},
		"{join: {a: orders, b: orders}, on: b.id = a.id and shop = b.shop, keep: 24h, select: {x: a.id, y: b.id}}": {"1,1", "2,2", "3,3"},
		on + "where: shop = 'b'}": {"2,2026-01-05T10:10:00Z,b,2,2026-01-05T11:30:00Z,700"},
		"{join: {a: orders, b: orders}, on: shop, where: a.id < b.id, keep: 24h, select: {x: a.id, y: b.id}}": {"1,3"},
		"{join: {o: orders, p: payments}, on: {id: order_id}, window: {tumbling: 1h}, select: {id: o.id, cents: cents, end: window_end}}": {
			"1,500,2026-01-05T11:00:00Z", "1,20,2026-01-05T11:00:00Z"},
	} {
		t.Run("", func(t *testing.T) {
			t.Log(spec)
			f := newFolder(t, joinInput)
			if _, err := f.run(joinSources + "  both: " + spec + joinSinks); err != nil {
				t.Fatal(err)
			}
			got := slices.DeleteFunc(f.lines("out/[^.]*"), func(line string) bool { return strings.Contains(line, "id,") || line == "x,y" })
			slices.Sort(want)
			if d := cmp.Diff(want, got); d != "" {
				t.Errorf("output (-want +got):\n%s", d)
			}
		})
	}
}

// The error of a mistake in a join has its line and a way to correct it.
func TestJoinMistakes(t *testing.T) {
	for spec, want := range map[string]string{
		"{join: [orders, payments]}":                                            "add on: {COLUMN: COLUMN}",
		"{join: [orders], on: id}":                                              "needs two inputs",
		"{join: [orders, nothing], on: id}":                                     `no source or operator "nothing"`,
		"{join: [orders, payments], on: {id: order_id}, type: outer}":           `unknown type of join "outer"`,
		"{join: [orders, payments], on: {id: cents_}}":                          `there is no column "cents_"`,
		"{join: [orders, payments], on: {id: order_id}, select: {at: at}}":      "write orders.at or payments.at",
		"{join: [orders, payments], on: {shop: order_id}}":                      "partitioned in different ways",
		"{join: [orders, payments], on: id = order_id and cents >= 5}":          "put other conditions into where",
		"{join: [orders, orders], on: id}":                                      "give them different names",
		"{join: [orders, payments], on: {id: order_id}, type: left}":            "is append-only",
		"{join: [orders, payments], on: {id: order_id}, window: {session: 1h}}": "must be tumbling or hopping",
	} {
		t.Run("", func(t *testing.T) {
			t.Log(spec)
			f := newFolder(t, joinInput)
			_, err := f.run(joinSources + "  both: " + spec + joinSinks)
			if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "job.yaml:") {
				t.Errorf("got %v, want a line of job.yaml and %q", err, want)
			}
		})
	}
}
