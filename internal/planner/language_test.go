package planner_test

import (
	"cmp"
	"encoding/json"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/jobfile"
	"github.com/sabot-stream/sabot/plan"
)

func TestChangedMeanings(t *testing.T) {
	bind := func(options string) *planner.Graph {
		text := "job: j\nsources: {s: {file: s.parquet}}\noperators: {o: {from: s, " + options + "}}\n" +
			"sinks: {out: {from: o, file: {url: out, format: jsonl, final: true}}}"
		p, err := jobfile.Parse("job.yaml", []byte(text), nil).Plan()
		if err != nil {
			t.Fatal(err)
		}
		g, err := planner.Bind(p, map[string]*arrow.Schema{"s": planner.Events})
		if err != nil {
			t.Fatal(err)
		}
		return g
	}
	// was spells the stored plan in today's syntax. It defaults to now.
	for _, c := range []struct{ was, now, want string }{
		{now: "filter: price * -0.908 > 1.50 and amount > 1.5 and price / 2 > 0 and user like 'a%'"},
		{now: "add: {a: round(price, 2), b: substring(user, 2, 1), c: split_part(user, ',', -1), d: floor(price)::bigint}"},
		{now: "add: {a: amount::numeric(9, 2) * 1.19 + 1.0, b: 'user', c: price / nullif(amount, 0)}"},
		{now: "add: {a: amount * 0.908}", want: "amount * 0.908\n    before: a number with a point was a float"},
		{was: "add: {a: amount * 0.908}", now: "add: {a: amount * 0.908::float8}"},
		{now: "add: {a: -1.5}", want: "exact decimal"},
		{now: "add: {a: amount::numeric(9, 2) / 3}", want: "quotient"},
		{now: "add: {a: price / amount}", want: "by zero"},
		{now: "add: {a: user || price}", want: "1e+06"},
		{now: "filter: to_timestamp(amount) - to_timestamp(0) > interval '7d' and date_part('dow', to_timestamp(amount)) = 0"},
		{now: "add: {a: to_timestamp(amount) - to_timestamp(0)}", want: "microseconds"},
		{now: "add: {a: date_part('dow', to_timestamp(amount))}", want: "was an integer"},
		{now: "add: {a: user || to_timestamp(amount)}", want: "format_time"},
		{now: "add: {a: user::date}", want: "as written"},
		{now: "add: {a: substring(user, -2)}", want: "from the end"},
		{now: "add: {a: regexp_replace(user, 'a', '')}", want: "every match"},
		{now: "aggregate: {n: count() where price::bigint > 1}", want: "dropped the fraction"},
		{now: "aggregate: {n: sum(round(price))}", want: `add: {"round(price)": ...}`},
		{was: "filter: 'user' = 'x'", now: `filter: "user" = 'x'`, want: "it was read as 'user' = 'x'"},
		{was: "add: {a: user::bigint}", now: "add: {a: user::int}", want: "write cast(user as int64)"},
		{was: "add: {a: user || (user ->> 'a')}", now: "add: {a: user || user ->> 'a'}", want: "write user || (user ->> 'a')"},
		{was: "add: {a: amount - -1}", now: "add: {a: amount --1}", want: "write amount - -1"},
		{was: "filter: amount > 1", now: "filter: round(price) > 2"},
		{now: "add: {a: amount + 1}, top: {n: 1, by: [a desc nulls last]}"},
		{was: "add: {a: amount + 1}, top: {n: 1, by: [a desc nulls last]}", now: "add: {a: amount + 1}, top: {n: 1, by: [a desc]}",
			want: "nulls sort first"},
	} {
		stored, err := bind(cmp.Or(c.was, c.now)).Plan.Encode()
		was, g := &plan.Plan{}, bind(c.now)
		if err != nil || json.Unmarshal(stored, was) != nil {
			t.Fatalf("%s cannot be stored: %v", c.now, err)
		}
		if got := g.ChangedMeanings(was); got != nil {
			t.Errorf("%s has changed within one language: %q", c.now, got)
		}
		was.Language = 0
		if got := strings.Join(g.ChangedMeanings(was), "\n"); !strings.Contains(got, c.want) || (c.want == "" && got != "") {
			t.Errorf("%s: got %q, want %q", c.now, got, c.want)
		}
	}
}
