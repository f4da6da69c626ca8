package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// hourlyJob counts the rows of e*.csv by hour, in virtual time, which starts at midnight.
type hourlyJob struct {
	*testing.T
	script string
	bucket objstore.Bucket
}

func inHourlyJob(t *testing.T, options string, test func(hourlyJob)) {
	t.Chdir(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		test(hourlyJob{T: t, bucket: mem.New(), script: `create table e (at timestamptz, watermark for at as at)
			with (connector = 'file', url = 'e*.csv'` + options + `);
			create materialized view v as select window_start, count(*) n from tumble(e, '1 hour') group by 1`})
	})
}

// add writes a file whose rows have the given minutes, relative to midnight.
func (j hourlyJob) add(name string, minutes ...int) {
	text := "at\n"
	for _, m := range minutes {
		text += time.Date(2000, 1, 1, 0, m, 0, 0, time.UTC).Format(time.RFC3339) + "\n"
	}
	write(j.T, name+".csv", text)
}

func (j hourlyJob) run(ctx context.Context, o run.Options) {
	j.Helper()
	o.Store, o.Partitions, o.Log = j.bucket, 2, slog.New(slog.DiscardHandler)
	if _, err := run.Run(ctx, sqljob.Parse("j.sql", j.script, nil), o); err != nil && !errors.Is(err, ctx.Err()) {
		j.Fatal(err)
	}
}

func (j hourlyJob) catchUp() { j.run(j.Context(), run.Options{UntilIdle: true}) }

// runFor runs the job for a while, and then stops it.
func (j hourlyJob) runFor(d time.Duration, o run.Options) {
	j.Helper()
	ctx, cancel := context.WithTimeout(j.Context(), d)
	defer cancel()
	j.run(ctx, o)
}

func (j hourlyJob) want(query, want string) {
	j.Helper()
	var out strings.Builder
	if err := session.Open(session.Options{Bucket: j.bucket}).Session().Run(j.Context(), "q", query, session.CSV(&out)); err != nil {
		j.Fatal(err)
	}
	if _, got, _ := strings.Cut(strings.TrimSpace(out.String()), "\n"); got != want {
		j.Errorf("%s: got %q, want %q", query, got, want)
	}
}

// wantWatermark checks the time of day of the view's watermark, and its number of late rows.
func (j hourlyJob) wantWatermark(clock string, late int) {
	j.Helper()
	j.want("select to_char(watermark, 'HH24:MI'), late_rows from sabot_views", fmt.Sprint(clock, ",", late))
}

// newestFirst returns n minutes in descending order.
func newestFirst(from, n int) (minutes []int) {
	for i := range n {
		minutes = append(minutes, from-i)
	}
	return minutes
}

// Each run stops inside the files, so only the checkpoint remembers the newest row.
func TestStoredRowsAreNeverLate(t *testing.T) {
	for _, lanes := range []int{1, 2} {
		inHourlyJob(t, ", watch = '1s'", func(j hourlyJob) {
			j.add("e1", newestFirst(-10, 100)...)
			j.add("e2", newestFirst(-200, 500)...)
			for range 2 {
				j.runFor(2*time.Second, run.Options{Rate: 100, Lanes: lanes})
				j.want("select watermark is null, watermark_table, watermark_split like '%e_.csv' from sabot_views", "t,e,t")
			}
			j.catchUp()
			j.wantWatermark("23:50", 0)
			j.want("select sum(n) from j.v where window_start < '1999-12-31 23:00Z'", "549")
		})
	}
}

func TestOrderedFilesAdvanceTheWatermarkAtOnce(t *testing.T) {
	inHourlyJob(t, ", event_time.ordered = true", func(j hourlyJob) {
		j.add("e1", -10, -200, 90)
		j.run(j.Context(), run.Options{UntilIdle: true, Rate: 1})
		j.wantWatermark("01:30", 1)
	})
}

func TestARowFromTheFutureCountsWhenItsTimeHasCome(t *testing.T) {
	inHourlyJob(t, ", watch = '1m'", func(j hourlyJob) {
		j.add("e1", -200, 5, 130)
		j.catchUp()
		j.wantWatermark("20:40", 0)
		j.add("e2", -101, -100)
		j.catchUp()
		j.wantWatermark("22:20", 0)

		// The backlog of an outage comes before the rows that have become due meanwhile.
		time.Sleep(129 * time.Minute)
		j.add("e3", -90)
		j.catchUp()
		j.wantWatermark("02:09", 0)
		j.runFor(90*time.Second, run.Options{})
		j.wantWatermark("02:10", 0)
	})
}

func TestAQuietFolderStallsAUnionOnlyIfAsked(t *testing.T) {
	for options, want := range map[string]string{"": "23:50", ", event_time.idle = 'never'": "20:40"} {
		inHourlyJob(t, ", watch = '10s'", func(j hourlyJob) {
			j.script = `create table quiet (at timestamptz, watermark for at as at)
				with (connector = 'file', url = 'q*.csv', watch = '10s'` + options + `);` +
				strings.Replace(j.script, "tumble(e,", "tumble((table e union all table quiet),", 1)
			j.add("q1", -200)
			j.add("e1", -150)
			j.catchUp()
			j.wantWatermark("20:40", 0)
			j.want("select watermark_table from sabot_views", "quiet")
			time.Sleep(2 * time.Minute)
			j.add("e2", -11, -10)
			j.catchUp()
			j.wantWatermark("20:40", 0) // The time between two runs does not count.
			j.runFor(2*time.Minute, run.Options{})
			j.wantWatermark(want, 0)
		})
	}
}
