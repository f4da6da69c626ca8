package jobs_test

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

const (
	salesAndPrices = `create table sales (at timestamptz, id int, k int, watermark for at as at)
			with (connector = 'file', url = 's-*.csv');
		create table prices (k bigint primary key, price int, at timestamptz, watermark for at as at)
			with (connector = 'file', url = 'p-*.jsonl', debezium = true);`
	asOfSale = " prices for system_time as of s.at p on p.k = s.k "
)

// watched makes the files of a script endless.
func watched(script string) string {
	return strings.ReplaceAll(script, "'file',", "'file', order = 'name', watch = '1s',")
}

func minuteOf(n int) string {
	return time.Unix(int64(60*n), 0).UTC().AddDate(30, 0, 0).Format(time.RFC3339)
}

func priceEvent(minute, k, price int) string {
	return fmt.Sprintf(`{"op":"u","after":{"k":%d,"price":%d,"at":%q}}`+"\n", k, price, minuteOf(minute))
}

// priceDeletion has neither a time nor any column but the key.
func priceDeletion(k int) string { return fmt.Sprintf(`{"op":"d","before":{"k":%d}}`+"\n", k) }

func sorted(rows []string) string { return strings.Join(slices.Sorted(slices.Values(rows)), " ") }

func refusal(t *testing.T, script, want string) {
	t.Helper()
	err := start(t, sqljob.Parse("shop.sql", script, nil, postgres.Connector()), false)
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("got the error %v, want %q", err, want)
	}
}

// A key often changes several times in a minute, and a minute may span two runs.
func TestVersionsEqualAModel(t *testing.T) {
	t.Chdir(t.TempDir())
	const script = salesAndPrices + `
		create materialized view priced as select id, price from sales s join` + asOfSale + `;
		create materialized view dear as select id, coalesce(price, 0) price from sales s left join` + asOfSale + `and price > 50;
		create view cheap as select k, price * 2 twice from prices where price <= 50;
		create materialized view viewed as select id, twice from sales s join cheap for system_time as of s.at using (k);
		create materialized view hourly as select count(*) n
			from tumble((select s.at from sales s left join` + asOfSale + `), '10 minutes') where at < '2000-01-01 00:10Z'
			group by window_end;`
	const keys, minutesPerRun, runs = 4, 5, 4
	r, prices := rand.New(rand.NewPCG(1, 2)), map[int]int{}
	var priced, dear, viewed []string
	changeSome := func(minute int) (events string) {
		events = priceEvent(minute, -1, 0) // deletes take its time
		for range r.IntN(6) {
			k := r.IntN(keys)
			if r.IntN(3) == 0 {
				delete(prices, k)
				events += priceDeletion(k)
			} else {
				prices[k] = 1 + r.IntN(100)
				events += priceEvent(minute, k, prices[k])
			}
		}
		return events
	}
	for round := range runs {
		changes, sales, end := "", "at,id,k\n", (round+1)*minutesPerRun
		for minute := end - minutesPerRun; minute < end; minute++ {
			changes += changeSome(minute)
			for k := range keys {
				id, price := minute*keys+k, prices[k]
				sales += fmt.Sprintf("%s,%d,%d\n", minuteOf(minute), id, k)
				if price > 0 {
					priced = append(priced, fmt.Sprint(id, ",", price))
				}
				if price > 0 && price <= 50 {
					viewed, price = append(viewed, fmt.Sprint(id, ",", 2*price)), 0
				}
				dear = append(dear, fmt.Sprint(id, ",", price))
			}
		}
		write(t, fmt.Sprintf("p-%d.jsonl", round), changes+changeSome(end))
		if round == runs-1 {
			sales += minuteOf(end) + ",-1,-2\n"
		}
		write(t, fmt.Sprintf("s-%d.csv", round), sales)
		play(t, watched(script))
	}
	expect(t, "priced", "id price", sorted(priced))
	expect(t, "dear", "id price", sorted(dear))
	expect(t, "viewed", "id twice", sorted(viewed))
	expect(t, "hourly", "n", "40")
}

func TestALateVersionAppliesToLaterEvents(t *testing.T) {
	t.Chdir(t.TempDir())
	script := watched(salesAndPrices) + "create materialized view v as select id, price from sales s join" + asOfSale
	write(t, "p-1.jsonl", priceEvent(2, 1, 10)+priceEvent(2, 2, 10)+priceEvent(9, 0, 0))
	write(t, "s-1.csv", "at,id,k\n"+minuteOf(5)+",1,1\n"+minuteOf(9)+",2,1\n")
	play(t, script)
	write(t, "p-2.jsonl", priceEvent(3, 1, 20)+priceEvent(1, 2, 20)+priceEvent(20, 0, 0))
	write(t, "s-2.csv", "at,id,k\n"+minuteOf(10)+",3,2\n"+minuteOf(20)+",4,9\n")
	play(t, script)
	expect(t, "v", "id price", "1,10 2,20 3,10")
}

// Each key has the changes of one case. Those after the slash arrive in a second run.
func TestVersionsAndDeletesOutOfOrder(t *testing.T) {
	tier.Integration(t)
	t.Chdir(t.TempDir())
	// A change is its operation, its minute, which is also its price, and the minute of its commit.
	cases := []struct{ changes, want string }{
		{"c,10,10 d,10,40 u,30,30 /", "10 30 0 0"},
		{"c,10,10 d,10,40 / u,30,31 u,20,21", "20 30 0 0"},
		{"d,10,40 / c,10,10", "10 10 0 0"},
		{"c,10,10 d,10,40 c,50,50 / u,20,20 u,30,30", "20 30 0 50"},
		{"c,10,10 d,10,20 c,30,30 d,30,40 / u,15,15", "0 30 0 0"},
		{"c,10,10 c,50,50 / d,10,40", "10 10 0 50"},
		{"c,2,2 d,2,4 / u,3,3", "0 0 0 0"},           // the watermark has passed the delete
		{"c,10,10 d,10,40 / c,30,40", "10 30 30 30"}, // the row is inserted again with an earlier time
		{"c,10,10 d,10,- / c,30,30", "10 30 30 30"},  // the time of the delete is estimated as 50
	}
	for _, order := range permutations([]string{"c,10,10", "d,10,30", "c,40,40", "d,40,50"}) {
		cases = append(cases, struct{ changes, want string }{strings.Join(slices.Insert(order, 2, "/"), " "), "10 0 40 0"})
	}
	var files [2]string
	var want []string
	sales := "at,id,k\n"
	for k, c := range cases {
		for file, changes := range strings.Split(c.changes, "/") {
			for _, change := range strings.Fields(changes) {
				files[file] += committedPriceEvent(k, change)
			}
		}
		for i, price := range strings.Fields(c.want) {
			minute := 25 + 10*i
			sales += fmt.Sprintf("%s,%d,%d\n", minuteOf(minute), minute, k)
			want = append(want, fmt.Sprintf("%d,%d,%s", k, minute, price))
		}
	}
	script := strings.ReplaceAll(watched(salesAndPrices), "at as at", "at as at - interval '45 minutes'") +
		"create materialized view v as select s.k, id, coalesce(price, 0) price from sales s left join" + asOfSale
	script = strings.Replace(script, "price int", "price int not null", 1)
	write(t, "p-1.jsonl", files[0])
	write(t, "s-1.csv", sales+minuteOf(200)+",0,0\n")
	play(t, script)
	write(t, "p-2.jsonl", files[1]+priceEvent(200, -1, 0))
	play(t, script)
	expect(t, "v", "k id price", sorted(want))
}

// committedPriceEvent returns the event for a change of TestVersionsAndDeletesOutOfOrder.
func committedPriceEvent(k int, change string) string {
	var op rune
	var minute, commit int
	image, source := "after", ""
	if _, err := fmt.Sscanf(change, "%c,%d,%d", &op, &minute, &commit); err == nil {
		source = fmt.Sprintf(`"ts_ms":%d`, time.Date(2000, 1, 1, 0, commit, 0, 0, time.UTC).UnixMilli())
	}
	price := fmt.Sprint(minute)
	if op == 'd' {
		image, price = "before", "null"
	}
	return fmt.Sprintf(`{"op":"%c",%q:{"k":%d,"price":%s,"at":%q},"source":{%s}}`+"\n",
		op, image, k, price, minuteOf(minute), source)
}

func permutations(items []string) (all [][]string) {
	if len(items) == 0 {
		return [][]string{nil}
	}
	for i, last := range items {
		for _, rest := range permutations(slices.Concat(items[:i], items[i+1:])) {
			all = append(all, append(rest, last))
		}
	}
	return all
}

func TestVersionsOfTheLatestRows(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "s-1.csv", fmt.Sprintf("at,id,k\n%[1]s,9,1\n%[1]s,5,1\n%[2]s,7,1\n%[3]s,0,0\n",
		minuteOf(1), minuteOf(2), minuteOf(3)))
	play(t, salesAndPrices+`create view latest as select k, id newest from
			(select *, row_number() over (partition by k order by at desc) n from sales) where n = 1;
		create materialized view v as select id, newest from sales s join latest for system_time as of s.at using (k)`)
	expect(t, "v", "id newest", "5,5 7,7 9,5")
}

func TestRemediesForVersions(t *testing.T) {
	const view = "create materialized view v as select price from "
	const script = salesAndPrices + view + "sales s join" + asOfSale
	for name, c := range map[string]struct{ wrong, want, right string }{
		"no time": {strings.Replace(script, "at timestamptz, watermark for at as at", "at timestamptz", 1),
			"declare a WATERMARK for the column", script},
		"no event time": {strings.Replace(script, "k int, watermark for at as at", "k int", 1),
			"declare a WATERMARK for that column", script},
		"no key in ON": {strings.Replace(script, "p.k = s.k", "p.price = s.k", 1), `its key column "k"`, script},
		"combined rows": {salesAndPrices + "create view m as select k, max(price) price from prices group by k;" + view +
			"sales s join m for system_time as of s.at using (k)", "join each of its tables", script},
		"changing events": {salesAndPrices + "create materialized view v as select p.price from prices s join" + asOfSale,
			"select from changes(t)", salesAndPrices + `create materialized view v as select p.price from changes(prices) s
				join prices for system_time as of s._change_time p using (k)`},
		"a stream": {salesAndPrices + view + "changes(sales)", "its own stream of changes", script},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			write(t, "p-1.jsonl", priceEvent(1, 1, 10)+priceEvent(9, 0, 0))
			write(t, "s-1.csv", "at,id,k\n"+minuteOf(5)+",1,1\n"+minuteOf(9)+",2,2\n")
			refusal(t, c.wrong, c.want)
			play(t, c.right)
			expect(t, "v", "price", "10")
		})
	}
}

func TestChangesOfATable(t *testing.T) {
	t.Chdir(t.TempDir())
	const script = salesAndPrices + `
		create materialized view log as select _change, extract(minute from _change_time)::int m, k,
			coalesce(_old_price, 0) was, price from changes(prices) where k > 0;
		create materialized view busy as select count(*) n from tumble(changes(prices), '1 hour') group by window_end;`
	write(t, "p-1.jsonl", priceEvent(1, 1, 10)+priceEvent(1, 1, 20)+priceEvent(2, 1, 20)+priceEvent(3, 2, 5)+
		priceDeletion(1)+priceDeletion(7)+priceEvent(90, 0, 0))
	play(t, script)
	expect(t, "log", "_change m k was price", "delete,3,1,20,20 insert,1,1,0,10 insert,3,2,0,5 update,1,1,10,20 update,2,1,20,20")
	expect(t, "busy", "n", "1 5")
}

// Each sale records the price that Postgres had when it was inserted.
func TestVersionsOfACapturedTable(t *testing.T) {
	tier.Integration(t)
	db := servertest.StartPostgres(t).Database(t)
	t.Chdir(t.TempDir())
	db.Exec(`create table prices (k int primary key, price int, twice int generated always as (2 * price) stored);
		create table sales (id serial primary key, at timestamptz, k int, paid int);
		create table keyless (k int); alter table keyless replica identity full;
		insert into prices select k, 1 from generate_series(0, 3) k;
		insert into sales (at, k, paid) values ('1960-01-01Z', 1, 2)`)
	tables := strings.ReplaceAll(`create table prices with (connector = 'postgres', url = 'URL', table = 'prices', create = true);
		create table keyless with (connector = 'postgres', url = 'URL', table = 'keyless', create = true);
		create table sales (watermark for at as at) with (connector = 'postgres', url = 'URL', table = 'sales', create = true,
			inserts_only = true);`, "URL", db.URL)
	const view = "create materialized view v as select id, coalesce(twice, 0) paid from sales s left join" + asOfSale + ";"
	const log = "create materialized view log as select sum(case _change when 'insert' then 1 when 'delete' then -1 end) n " +
		"from changes(prices);"
	const archived = `create table archive (at timestamptz, k int, watermark for at as at)
			with (connector = 'file', url = 'archive.csv');
		create materialized view old as select price from archive s join` + asOfSale + ";"
	write(t, "archive.csv", "at,k\n2001-01-01 00:00Z,1\n")
	script := tables + view + log + archived + "create materialized view total as select count(*) n from prices;"
	refusal(t, tables+
		"create materialized view v as select 1 from changes(keyless)", "give it a PRIMARY KEY")
	db.Exec("alter table keyless add primary key (k)")
	script += "create materialized view keyed as select 1 from changes(keyless);"
	play(t, script)

	r := rand.New(rand.NewPCG(3, 4))
	sell := func(k int) {
		db.Exec(fmt.Sprintf(`insert into sales (at, k, paid)
			values (clock_timestamp(), %d, coalesce((select twice from prices where k = %[1]d), 0))`, k))
	}
	for round := range 3 {
		for step := range 40 {
			const upsert = "insert into prices values (%d, %d) on conflict (k) do update set price = excluded.price;"
			k := r.IntN(4)
			switch {
			case round == 2: // the table is quiet
			case step == 20:
				db.Exec("truncate prices;" + fmt.Sprintf(upsert, k, 7))
			case r.IntN(4) == 0:
				db.Exec(fmt.Sprint("delete from prices where k = ", k))
			default:
				db.Exec(fmt.Sprintf(upsert+upsert, k, r.IntN(100), k, r.IntN(100)))
			}
			sell(r.IntN(4))
		}
		play(t, script)
		const passed = "select id || ',' || paid from sales where at < (select max(at) from sales)"
		expect(t, "v", "id paid", strings.ReplaceAll(sorted(db.Rows(passed)), `"`, ""))
		expect(t, "log", "n", fmt.Sprint(db.Int("select count(*) from prices")))
	}

	// The database has forgotten the earlier prices, so a rebuilt view would differ, and a new one
	// says so.
	refusal(t, strings.Replace(script, "select price from archive", "select price, twice from archive", 1), "earlier versions")
	var notices string
	added := script + "create materialized view w as select twice from archive s left join" + asOfSale
	_, err := run.Run(t.Context(), sqljob.Parse("shop.sql", added, nil, postgres.Connector()), run.Options{Bucket: "state",
		UntilIdle: true, Log: slog.New(slog.DiscardHandler), Notice: func(text string) { notices += text }})
	if err != nil || !strings.Contains(notices, "earlier versions") {
		t.Errorf("a new view got the error %v and the notices %q, want one about the earlier versions", err, notices)
	}
}
