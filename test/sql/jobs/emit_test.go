package jobs_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/sqljob"
)

const hourlyEvents = " select to_char(window_start, 'HH24') h, sum(id)::int s from tumble(events, '1 hour') group by window_start;"

// The state of a window does not record whether its result has been emitted.
func TestALogCannotContinueWithAnotherEmit(t *testing.T) {
	for name, query := range map[string]string{
		"window": hourlyEvents,
		"join": " select a.id, b.id later from events a left join events b " +
			"on b.id = a.id + 1 and b.at between a.at and a.at + interval '1 hour'",
	} {
		for _, emits := range [][2]string{{"final", "early"}, {"early", "final"}} {
			t.Run(name+" "+emits[0], func(t *testing.T) {
				t.Chdir(t.TempDir())
				script := func(emit string) string {
					return eventsTable + "create table log with (connector = 'file', url = 'log', changes = true, emit = '" +
						emit + "'); insert into log" + query
				}
				writeEvents(t, 1, "10:00,1", "10:10,5")
				play(t, script(emits[0]))
				refusal(t, script(emits[1]), "--allow-state-loss")
				if err := start(t, sqljob.Parse("shop.sql", script(emits[1]), nil), true); err != nil {
					t.Fatal(err)
				}
			})
		}
	}
}

func TestASinkGetsTheFinalRowsOfAnEarlyView(t *testing.T) {
	for name, query := range map[string]string{
		"window": hourlyEvents,
		"period": " select to_char(date_trunc('hour', at), 'HH24') h, sum(id)::int s from events group by date_trunc('hour', at);",
	} {
		for _, isAddedLater := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ", isAddedLater), func(t *testing.T) {
				t.Chdir(t.TempDir())
				view := eventsTable + "create materialized view v as" + query
				script := view + outTable + "insert into out table v"
				writeEvents(t, 1, "10:00,1", "11:10,2")
				if isAddedLater {
					play(t, view)
				}
				play(t, script)
				writeEvents(t, 2, "11:20,4", "12:00,8")
				play(t, script)
				expect(t, "v", "h s", "10,1 11,6 12,8")
				expectOut(t, "concat(h, ':', s)", "10:1 11:6")
			})
		}
	}
}

func TestFinalRowsOfAViewFromNowOn(t *testing.T) {
	t.Chdir(t.TempDir())
	early := eventsTable + "create materialized view v as" + hourlyEvents
	sink := strings.Replace(outTable, "format", "begin = 'now', format", 1) + "insert into out table v"
	writeEvents(t, 1, "10:00,1", "11:10,2")
	play(t, early)
	refusal(t, early+sink, "Give it the option emit = 'final'")

	final := strings.Replace(early, "view v", "view v with (emit = 'final')", 1)
	play(t, final)
	play(t, final+sink)
	writeEvents(t, 2, "12:00,8")
	play(t, final+sink)
	expectOut(t, "concat(h, ':', s)", "11:2")
}

// A row is late only for a statement that has asked for event time.
func TestAWatermarkChangesNoPlainView(t *testing.T) {
	t.Chdir(t.TempDir())
	const script = eventsTable + `
		create materialized view hours as select sum(id)::int s from events group by date_trunc('hour', at);
		create materialized view earliest as select distinct on (id % 1) id from events order by id % 1, at;
		create materialized view totals as select sum(id) over (order by at)::int s from events;
		create materialized view later as select a.id from events a
			where exists (select from events b where b.id < a.id and b.at > a.at);`
	writeEvents(t, 1, "10:00,1", "15:00,2")
	play(t, script)
	writeEvents(t, 2, "09:00,4")
	play(t, script)
	expect(t, "hours", "s", "1 2 4")
	expect(t, "earliest", "id", "4")
	expect(t, "totals", "s", "4 5 7")
	expect(t, "later", "id", "4")
}

// The watermark stands still after lead, so no operator may wait for it.
func TestRowsAppearAfterLead(t *testing.T) {
	t.Chdir(t.TempDir())
	writeEvents(t, 1, "10:00,1", "10:10,2", "10:20,3")
	play(t, eventsTable+outTable+"insert into out select distinct on (id) id, next "+
		"from (select id, lead(id) over (order by at) next from events)")
	expectOut(t, "concat(id, ':', next)", "1:2")
}

func TestReadersOfForgottenKeys(t *testing.T) {
	for name, script := range map[string]string{
		"lookup": "create materialized view v with (state_ttl = '1 day') as select n from " +
			"(select id, count(*) n from events group by id) join events for system_time as of proctime() using (id)",
		"having": "create materialized view v with (state_ttl = '1 day') as " +
			"select id, count(*) n from events group by id having count(*) < 3",
		"view": "create materialized view ids with (state_ttl = '1 day') as select distinct id from events;" +
			"create materialized view v as select count(*) n from ids",
		"view with its own TTL": "create materialized view ids with (state_ttl = '1 day') as select distinct id from events;" +
			"create materialized view v with (state_ttl = '30 days') as select id % 2 k, count(*) n from ids group by 1",
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			writeEvents(t, 1, "10:00,1")
			refusal(t, eventsTable+script, "state_ttl = 'off'")
			play(t, eventsTable+strings.Replace(script, "'1 day'", "'off'", 1))
			expect(t, "v", "n", "1")
		})
	}
}

// A file ends, so a join could look its rows up. It would then keep all of them.
func TestAJoinOfTwoFilesByTimeFreesItsRows(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "t.csv", "id,at,expires\n1,2026-01-01 10:00,2026-01-01 11:00\n")
	const table = " (id int, at timestamp, expires timestamp, watermark for at as at) with (connector = 'file', url = 't.csv');"
	const script = "create table a" + table + "create table b" + table + outTable +
		"insert into out select a.id, b.at from a join b on a.id = b.id and b.at between a.at and a.expires"
	play(t, script)
	if text := describePlan(t, script); !strings.Contains(text, "until expires has passed") {
		t.Errorf("the rows of the join do not expire:\n%s", text)
	}
}
