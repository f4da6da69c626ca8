package fanout_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

const deltaJoins = `
	create table sales (id int primary key, shop int, item int, cents int)
		with (connector = 'file', url = '${IN}/sales.jsonl', debezium = true, watch = '1s');
	create table shops (id int primary key, city int)
		with (connector = 'file', url = '${IN}/shops.jsonl', debezium = true, watch = '1s');
	create table items (id int primary key, kind int)
		with (connector = 'file', url = '${IN}/items.jsonl', debezium = true, watch = '1s');
	create materialized view report as
		select s.id, city, kind, cents from sales s join shops on shops.id = shop left join items on items.id = item;
	create materialized view unsold as select id from items where not exists (select from sales where item = items.id)`

// The tasks that join run after those that own the indexes have ended. Every table changes in each checkpoint.
func TestTasksReadTheIndexesOfEarlierWaves(t *testing.T) {
	tier.Integration(t)
	const events = 4000
	folder := t.TempDir()
	for table, row := range map[string]func(i int) string{
		"sales": func(i int) string {
			return fmt.Sprintf(`"id":%d,"shop":%d,"item":%d,"cents":%d`, i%900, i%31, i*7%611, i)
		},
		"shops": func(i int) string { return fmt.Sprintf(`"id":%d,"city":%d`, i%29, i/100) },
		"items": func(i int) string { return fmt.Sprintf(`"id":%d,"kind":%d`, i%1300, i%11) },
	} {
		var text strings.Builder
		for i := range events {
			format := `{"op":"u","after":{%s}}` + "\n"
			if i%13 == 0 {
				format = `{"op":"d","before":{%s}}` + "\n"
			}
			fmt.Fprintf(&text, format, row(i))
		}
		if err := os.WriteFile(filepath.Join(folder, table+".jsonl"), []byte(text.String()), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	job := func() *sabot.Job { return sqljob.Parse("shop.sql", deltaJoins, map[string]string{"IN": folder}) }
	rowsOf := func(t *testing.T, bucket *mem.Bucket) string {
		db := session.Open(session.Options{Bucket: bucket})
		defer db.Close()
		var text strings.Builder
		const query = "select * from shop.report order by 1; select * from shop.unsold order by 1"
		if err := db.Session().Run(t.Context(), "query", query, session.CSV(&text)); err != nil {
			t.Fatal(err)
		}
		return text.String()
	}

	synctest.Test(t, func(t *testing.T) {
		private, bucket := mem.New(), mem.New()
		alone := run.Options{Store: private, Lanes: 1, UntilIdle: true, DisableRules: []string{"delta-join"}}
		if _, err := run.Run(t.Context(), job(), alone); err != nil {
			t.Fatal(err)
		}
		o := newRig(t, workload{}).options
		o.Store, o.Rate, o.MaxWorkers = bucket, 1000, 2
		var calls atomic.Int64
		invocation := o
		invocation.InvokeTask = func(ctx context.Context, payload []byte) ([]byte, error) {
			if calls.Add(1)%5 == 0 { // a task may run twice
				_, _ = run.Task(ctx, job(), o, payload)
			}
			return run.Task(ctx, job(), o, payload)
		}
		res, err := run.Invoke(t.Context(), job(), invocation)
		if err != nil || res.End != run.InvocationIdle || calls.Load() < 30 {
			t.Fatalf("after %d tasks, the invocation ended with %#v, %v", calls.Load(), res, err)
		}
		if got, want := rowsOf(t, bucket), rowsOf(t, private); got != want {
			t.Errorf("the views are\n%.2000s\nwant\n%.2000s", got, want)
		}
	})
}
