package jobs_test

import (
	"strings"
	"testing"
)

func TestFlinksFunctionsOfTimes(t *testing.T) {
	for call, want := range map[string]string{
		"timestampdiff(DAY, timestamp '2003-01-02 10:00', timestamp '2003-01-04 09:59')": "1",
		"timestampdiff(minute, timestamp '2003-01-02 10:01:30', '2003-01-02 10:00')":     "-1",
		"timestampdiff(hour, date '2026-03-29', timestamptz '2026-03-30')":               "23",
		"timestampdiff(day, date '2026-03-29', timestamptz '2026-03-30')":                "1",
		"timestampdiff(second, time '10:00', time '10:01')":                              "60",
		"timestampdiff(month, date '2026-01-31', date '2026-02-28')":                     "1",
		"timestampdiff(month, timestamp '2026-01-15 12:00', date '2026-03-15')":          "1",
		"timestampdiff(year, date '2026-01-15', date '2024-01-16')":                      "-1",
		"timestampdiff(day, null, date '2026-01-15') is null":                            "t",
		"timestampadd(week, 1, date '2003-01-02')":                                       "2003-01-09",
		"timestampadd(quarter, 1, date '2003-01-31')":                                    "2003-04-30",
		"timestampadd(minute, -1, '2003-01-02')::text":                                   "2003-01-01 23:59:00",
		"timestampadd(day, i, date '2003-01-02')":                                        "2003-01-04",
		"from_unixtime(44)":                                               "1970-01-01 01:00:44",
		"from_unixtime(44, 'HH:mm')":                                      "01:00",
		"unix_timestamp('1970-01-01 01:00:44.9')":                         "44",
		"unix_timestamp('02.01.1970', 'dd.MM.yyyy')":                      "82800",
		"unix_timestamp() > 0":                                            "t",
		"convert_tz('1970-01-01 00:00:00', 'UTC', 'America/Los_Angeles')": "1969-12-31 16:00:00",
		"convert_tz('1970-01-01 00:00:00', 'GMT-08:00', 'GMT+1')":         "1970-01-01 09:00:00",
	} {
		expectAnswer(t, "set time zone 'Europe/Berlin'; select "+call+" x from (select 2 i) t", want)
	}
	for zone, want := range map[string]string{"'+08:00'": "16:00/28800", "8": "08:00/-28800"} {
		expectAnswer(t, "set time zone "+zone+"; select concat(from_unixtime(0, 'HH:mm'), '/', unix_timestamp('1970', 'yyyy')) x", want)
	}
}

func TestWindowTimeCascadesInAStatementSet(t *testing.T) {
	for _, c := range []struct{ begin, inner string }{
		{"begin statement set;", `select window_start, window_end, window_time, count(*) n
			from table(tumble(table events, descriptor(at), interval '10' minute)) group by window_start, window_end, window_time`},
		{"execute statement set begin", `select tumble_rowtime(at, interval '10' minute) window_time, count(*) n
			from events group by tumble(at, interval '10' minute)`},
	} {
		t.Chdir(t.TempDir())
		script := eventsTable + outTable + "create view tens as " + c.inner + ";" + c.begin + `
			insert into out select h.window_time, sum(n) n from tumble(tens, window_time, '1 hour') h group by h.window_time;
			end;`
		writeEvents(t, 1, "10:00,1", "10:55,2", "11:00,3", "13:00,4")
		play(t, script)
		expectOut(t, "concat(to_char(window_time, 'HH24:MI:SS.MS'), '=', n)", "10:59:59.999=2 11:59:59.999=1")
		if text := describePlan(t, script); strings.Count(text, "  window  ") != 2 || strings.Contains(text, "deadline") {
			t.Errorf("the job does not have two plain window operators:\n%s", text)
		}
	}
	const windows = "tumble((select timestamp '2026-01-01' at), '1 hour')"
	expectAnswer(t, "select * from "+windows+" where window_time < at", "at,window_start,window_end")
	expectAnswer(t, "select second(window_time) x from (select * from "+windows+") w", "59")
	expectAnswer(t, `select hop_proctime(at, '1 hour', '1 hour') = now() x from (select timestamp '2026-01-01' at) t
		group by hop(at, '1 hour', '1 hour')`, "t")
}
