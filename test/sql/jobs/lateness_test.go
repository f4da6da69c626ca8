package jobs_test

import (
	"testing"
)

// The operators before and after a window must accept the rows that the window still accepts.
func TestLatenessAppliesToTheWholeQuery(t *testing.T) {
	const windows = ", '1 hour', lateness => '2 hours')"
	for name, from := range map[string]string{
		"distinct": "tumble((select distinct * from events)" + windows,
		"first":    "tumble((select distinct on (id) * from events order by id, at)" + windows,
		"arrival":  "tumble((select distinct on (id) * from events order by id, proctime())" + windows,
		"join":     "tumble(events" + windows + " join generate_series(1, 100) v (id) using (id)",
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			query := " as select to_char(window_start, 'HH24') h, sum(id)::int s from " + from + " group by window_start;"
			script := eventsTable + "create materialized view v with (emit = 'final')" + query
			writeEvents(t, 1, "10:00,1", "12:00,100")
			play(t, script)
			writeEvents(t, 2, "10:25,4", "08:00,8")
			play(t, script)
			expect(t, "v", "h s", "")
			writeEvents(t, 3, "13:30,50")
			play(t, script)
			expect(t, "v", "h s", "10,5")
		})
	}
}
