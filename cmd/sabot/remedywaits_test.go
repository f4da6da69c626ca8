package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/internal/web"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	jobrun "github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// The tests in this file follow the advice of messages that appear only after a wait.

func TestRemedyForASlowStop(t *testing.T) {
	tier.Full(t)
	r := &remedy{project: newProject(t, nil)}
	var requests atomic.Int64
	var gate sync.RWMutex
	hook := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		requests.Add(1)
		gate.RLock()
		defer gate.RUnlock()
	}))
	t.Cleanup(hook.Close)
	r.script(watchedSales, "create table out with (connector = 'http', url = '"+hook.URL+"');",
		"insert into out table sales;")
	// startStuck runs the job until its sink waits for an answer, which release allows.
	startStuck := func() (release func()) {
		gate.Lock()
		release = sync.OnceFunc(gate.Unlock)
		before := requests.Load()
		r.command("start", "")
		t.Cleanup(func() {
			release()
			r.stop()
		})
		tier.Wait(t, "the sink's request", func() bool { return requests.Load() > before })
		return release
	}

	release := startStuck()
	r.do("fails stop --drain --timeout 100ms",
		"shows it is still stopping after 100ms; sabot status shows why, and --timeout sets a longer wait",
		`await status => sink "out"`, "shows slow")
	release()
	r.command("ends", "")

	r.put("in/2.csv", "n\n2\n")
	time.AfterFunc(time.Second, startStuck())
	r.do("sabot stop --drain --timeout 3m", "shows The job has stopped")
}

func TestRemedyForASlowDrain(t *testing.T) {
	newProject(t, nil)
	synctest.Test(t, func(t *testing.T) {
		type sale struct {
			N int64 `json:"n"`
		}
		var isUp atomic.Bool // until then, the sink never answers
		var published atomic.Int64
		options := jobrun.Options{Store: mem.New(), UntilIdle: true}
		start := func() error {
			job := sabot.NewJob("j")
			job.Source("sales", file.Source{URL: "in/", Watch: time.Second}).Sink("out", callback.Committed(
				func(ctx context.Context, _ connectors.OutputID, rows []sale) error {
					if !isUp.Load() {
						<-ctx.Done()
						return ctx.Err()
					}
					published.Add(int64(len(rows)))
					return nil
				}))
			_, err := jobrun.Run(t.Context(), job, options)
			return err
		}
		if err := start(); !strings.Contains(fmt.Sprint(err), "made no progress") {
			t.Fatalf("the first run ends with %v", err)
		}
		options.UntilIdle, options.Drain = false, true
		const advice = "stopped before everything was drained, because it took too long; continue with --drain"
		if err := start(); !strings.Contains(fmt.Sprint(err), advice) {
			t.Fatalf("got %v, want %q", err, advice)
		}
		isUp.Store(true)
		if err := start(); err != nil || published.Load() != 1 {
			t.Errorf("the drain publishes %d rows and ends with %v, want 1 row", published.Load(), err)
		}
	})
}

// slowBucket takes longer for a read than the page allows for a query.
type slowBucket struct{ objstore.Bucket }

func (b slowBucket) Get(ctx context.Context, key string) ([]byte, objstore.Version, error) {
	select {
	case <-time.After(6 * time.Second):
		return b.Bucket.Get(ctx, key)
	case <-ctx.Done():
		return nil, "", ctx.Err()
	}
}

func TestRemedyForASlowQueryOnThePage(t *testing.T) {
	newProject(t, nil)
	synctest.Test(t, func(t *testing.T) {
		bucket := slowBucket{mem.New()}
		job := sqljob.Parse("j.sql", watchedSales+countOfSales, nil)
		if _, err := jobrun.Run(t.Context(), job, jobrun.Options{Store: bucket.Bucket, UntilIdle: true}); err != nil {
			t.Fatal(err)
		}
		page := web.New(web.Options{Bucket: bucket, Clock: clock.Real(), Query: session.QueryJob})
		defer page.Close()
		req := httptest.NewRequestWithContext(t.Context(), "GET", "http://localhost/v1/jobs/j/query?sql=table+j.v", nil)
		req.RemoteAddr = "127.0.0.1:1"
		reply := httptest.NewRecorder()
		page.ServeHTTP(reply, req)
		if !strings.Contains(reply.Body.String(), "the query took longer than 5s: use sabot sql") {
			t.Fatalf("the page replies with %s", reply.Body)
		}
		db := session.Open(session.Options{Bucket: bucket})
		defer db.Close()
		var rows strings.Builder
		err := db.Session().Run(t.Context(), "query", "table j.v", session.CSV(&rows))
		if err != nil || rows.String() != "n\n1\n" {
			t.Errorf("the shell's session returns %q and %v", &rows, err)
		}
	})
}

func TestRemedyForAQuietPartition(t *testing.T) {
	tier.Full(t)
	r := newRemedy(t, "${KAFKA}", nil, nil)
	r.script("create table t (at timestamptz, watermark for at as at)",
		"with (connector = 'kafka', brokers = '${KAFKA}', topic = 'in'/**/);",
		"create materialized view v with (emit = 'final') as",
		"select count(*) as n from tumble(t, at, interval '1 day') group by window_start;")
	at := time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)
	produce := func(partition int32) {
		event := fmt.Appendf(nil, `{"at": %q}`, at.Format(time.RFC3339))
		r.must(r.kafka.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Partition: partition, Value: event}).FirstErr())
	}
	produce(1)
	// Only partition 0 gets more rows, all on the next day.
	at = at.AddDate(0, 0, 1)
	awaitWhileProducing := func(line, phrase string) {
		pace := time.NewTicker(time.Second)
		defer pace.Stop()
		tier.Wait(t, phrase, func() bool {
			<-pace.C
			at = at.Add(time.Second)
			produce(0)
			r.message, _ = callProgram(t, line)
			return r.has(phrase)
		}, func() string { return r.message })
	}
	r.command("start", "")
	awaitWhileProducing("status", "it has no new rows. To stop waiting for quiet splits")
	r.do("set event_time.idle = '10s'", "stop", "want select count(*) from j.v => 0")
	r.command("start", "")
	awaitWhileProducing("sql --csv -c table/**/j.v", "n 1")
}

func TestRemedyForADeletedTopic(t *testing.T) {
	tier.Full(t)
	r := newRemedy(t, "${KAFKA}", nil, nil)
	r.do("produce out 1 {}", "job create table sales (n int) with (connector = 'kafka', brokers = '${KAFKA}', "+
		"pattern = 'in|out', discover = '1s'/**/); "+countOfSales, "start", "await sql --csv -c table/**/j.v => n 1", "want table j.v => 1")
	_, err := kadm.NewClient(r.kafka).DeleteTopic(t.Context(), "out")
	r.must(err)
	r.do("ends", "produce in 1 {}",
		`shows of source "sales" no longer exists, but had not been read to its end`,
		"refused", "shows no longer exists, but had not been read to its end", "set on_loss = 'skip'", "run", "want table j.v => 2")
}
