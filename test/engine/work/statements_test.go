package work

import (
	"context"
	"fmt"
	"io"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/base/workcount"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// statementWork counts the work that a client's statement causes in a running job.
type statementWork struct{ terms, sourceRequests, openedLanes int64 }

func TestWorkOfStatements(t *testing.T) {
	tier.Full(t)
	synctest.Test(t, func(t *testing.T) {
		send := startWithClients(t)
		for i := range 10 {
			send(fmt.Sprintf("create materialized view shop.m%d as select sum(cents + %[1]d) from sales", i))
		}
		for _, statement := range []string{
			"comment on materialized view shop.m0 is 'revenue'",
			"create schema marts",
			"create view marts.revenue as table shop.m0",
			"drop view marts.revenue",
		} {
			if got := send(statement); got != (statementWork{}) {
				t.Errorf("%s: got %+v, want none", statement, got)
			}
		}
		if got := send("drop materialized view shop.m0"); min(got.terms, got.sourceRequests, got.openedLanes) == 0 {
			t.Errorf("a changed dataflow must count in each figure, got %+v", got)
		}
	})
}

// startWithClients runs a job over a folder of sales, and returns a function that sends it a statement.
func startWithClients(t *testing.T) (send func(statement string) statementWork) {
	source := fault.Wrap(mem.New(), nil)
	if err := source.Put(t.Context(), "sales.jsonl", []byte(`{"cents": 5}`+"\n")); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(bucketurl.With(t.Context(), objstore.Scheme{Name: "far",
		Open: func(context.Context, objstore.Location) (objstore.Bucket, error) { return source, nil }}))
	store := &checkpoint.Store{Bucket: mem.New(), Paths: checkpoint.NewPaths("shop"), Clock: clock.Real()}
	job := sqljob.Parse("shop.sql", `set client_views = true;
		create table sales (cents int) with (connector = 'file', url = 'far://bucket/', watch = '1h')`, nil)
	db := session.Open(session.Options{Bucket: store.Bucket})
	var running sync.WaitGroup
	running.Go(func() {
		_, err := run.Run(ctx, job, run.Options{Store: store.Bucket, Lanes: 1})
		if ctx.Err() == nil {
			t.Errorf("the job has ended with %v", err)
		}
	})
	t.Cleanup(func() {
		db.Close()
		stop()
		running.Wait()
	})
	totals := func() (terms, sourceRequests int64) {
		synctest.Wait()
		manifest, _, err := store.Read(ctx)
		if err != nil {
			t.Fatal(err)
		}
		return int64(manifest.Term), int64(len(source.Calls()))
	}
	return func(statement string) statementWork {
		termsBefore, requestsBefore := totals()
		lanes := workcount.OpenedLanes.Measure(func() {
			if err := db.ClientSession().Run(ctx, "client", statement, session.CSV(io.Discard)); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		})
		terms, requests := totals()
		return statementWork{terms - termsBefore, requests - requestsBefore, lanes}
	}
}
