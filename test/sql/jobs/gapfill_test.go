package jobs_test

import "testing"

func TestGapFillInAQuery(t *testing.T) {
	const rows = `(select * from (values ('a', date '2026-01-01', 1), ('a', '2026-01-04', 2), ('a', '2026-01-04', 3),
		('b', '2026-01-02', 4), ('b', null, 5), (null, '2026-01-01', 6), (null, '2026-04-01', 7)) v(k, d, n))`
	expectAnswer(t, "select concat(k, dayofmonth(d), ':', n) x from gap_fill("+rows+", d, '1 day', partition => k) where k > ''",
		"a1:1 a2: a3: a4:2 a4:3 b2:4 b:5")
	expectAnswer(t, "select concat(dayofmonth(d), ':', n) x from gap_fill("+rows+", d, '2 days', partition => k, carry => n) "+
		"where k = 'a'", "1:1 3:1 4:2 4:3")
	expectAnswer(t, "select concat(g.d, ':', last_value(n) ignore nulls over (order by d)) x from gap_fill("+rows+
		", d, '1 month', partition => (k)) g where k is null", "2026-01-01:6 2026-02-01:6 2026-03-01:6 2026-04-01:7")
	expectAnswer(t, `select to_char(at, 'DD/HH24') x from gap_fill((values (timestamptz '2026-03-27 23:00Z'), ('2026-03-30 22:00Z')),
		column1, '1 day', time_zone => 'Europe/Berlin') g(at)`, "27/23 28/23 29/22 30/22")
}

func TestGapFillInViewsAndSinks(t *testing.T) {
	t.Chdir(t.TempDir())
	const script = eventsTable + outTable + `create view hours as select id % 2 k, window_start, window_end, count(*) n, max(id) top
			from tumble(events, '1 hour') group by 1, 2, 3;
		create view filled as select concat(k, ':', hour(window_start), '-', hour(window_end), ':', coalesce(n, 0), ':', top) x
			from gap_fill(hours, window_start, '1 hour', partition => k, carry => top);
		create materialized view early as table filled;
		insert into out table filled`
	writeEvents(t, 1, "10:00,1", "10:30,3", "11:00,2", "13:10,5")
	play(t, script)
	expect(t, "early", "x", "0:11-12:1:2 1:10-11:2:3 1:11-12:0:3 1:12-13:0:3 1:13-14:1:5")
	expectOut(t, "x", "0:11-12:1:2 1:10-11:2:3")
	writeEvents(t, 2, "13:20,7", "14:00,4")
	play(t, script)
	expect(t, "early", "x", "0:11-12:1:2 0:12-13:0:2 0:13-14:0:2 0:14-15:1:4 1:10-11:2:3 1:11-12:0:3 1:12-13:0:3 1:13-14:2:7")
	expectOut(t, "x", "0:11-12:1:2 1:10-11:2:3 1:11-12:0:3 1:12-13:0:3 1:13-14:2:7")
}

func TestGapFillAdvancesTheBoundsOfWindows(t *testing.T) {
	const rows = "(values (timestamp '2026-02-10'), ('2026-03-10'), ('2026-06-10'))"
	const months = "(select window_start ws, window_end we, window_time wt from tumble(" + rows + ", '1 month') group by 1, 2, 3)"
	for _, at := range []string{"ws", "we", "wt"} {
		expectAnswer(t, "select concat(month(ws), '-', month(we), ':', dayofmonth(wt)) x from gap_fill("+months+", "+at+", '1 month')",
			"2-3:28 3-4:31 4-5:30 5-6:31 6-7:30")
	}
	expectAnswer(t, "select dayofmonth(window_time) x from gap_fill((select window_end from tumble("+rows+
		", '1 month') group by 1), window_end, '1 month')", "28 30 30 31 31")
	// The start of a cumulating window does not follow from the previous row.
	expectAnswer(t, `select concat(hour(window_start), '-', hour(window_end)) x from gap_fill((select window_start, window_end
		from cumulate((values (timestamp '2026-01-01 01:30'), ('2026-01-01 03:30')), '1 hour', '2 hours') group by 1, 2),
		window_end, '1 hour')`, "-3 0-2 2-4")
}
