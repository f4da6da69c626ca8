package freshreads

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/bench/harness/buckets"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/storage/lease"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

const counterScript = `
SET client_views = true;
CREATE TABLE counters WITH (connector = 'postgres', url = '${PGURL}', table = 'counters', create = true);
CREATE MATERIALIZED VIEW totals AS SELECT id, sum(n) AS n FROM counters GROUP BY id;`

// job is the measured job with its source and its state.
type job struct {
	script   string
	database string
	bucket   objstore.Bucket
	cacheDir string // empty: no disk cache
}

// loadJob runs the job until it has copied its tables.
func loadJob(ctx context.Context, script, database string, model fault.Model) (*job, error) {
	return loadJobInto(ctx, mem.New(), script, database, model)
}

func loadJobInto(ctx context.Context, store objstore.Bucket, script, database string, model fault.Model) (*job, error) {
	j := &job{script: script, database: database, bucket: buckets.Behind(model, store)}
	o := j.options()
	o.UntilIdle = true
	_, err := run.Run(ctx, j.build(), o)
	return j, err
}

func (j *job) build() *sabot.Job {
	return sqljob.Parse("bench.sql", j.script, map[string]string{"PGURL": j.database}, postgres.Connector())
}

func (j *job) options() run.Options {
	o := run.Options{Store: j.bucket, Lanes: 1, CacheDir: j.cacheDir}
	if j.cacheDir == "" {
		o.CacheSize = -1
	}
	return o
}

// runContinuously runs the job as a long-lived process.
func (j *job) runContinuously(ctx context.Context) (stop func() error, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		_, err := run.Run(ctx, j.build(), j.options())
		ended <- err
	}()
	stop = func() error {
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			return err
		}
		return nil
	}
	for len(ended) == 0 {
		leader, err := lease.Leader(ctx, j.bucket, "bench/", time.Now())
		if leader.Owner != "" {
			break
		}
		if err := errors.Join(err, clock.Real().Sleep(ctx, 10*time.Millisecond)); err != nil {
			return nil, errors.Join(err, stop())
		}
	}
	return stop, nil
}

// serveInvocations runs the job as a function with one environment, and points the readers of this
// process at it.
func (j *job) serveInvocations(ctx context.Context) (stop func() error, _ error) {
	cache, err := os.MkdirTemp("", "sabot-fresh-")
	if err != nil {
		return nil, err
	}
	o := j.options()
	o.Plans, o.CacheDir, o.CacheSize = &checkpoint.Cache{}, cache, 0
	o.WakeAlias = "arn:aws:lambda:us-east-1:123456789012:function:bench:wake"
	if _, err := run.Invoke(ctx, j.build(), o); err != nil { // the schedule's invocation announces the alias
		return nil, errors.Join(err, os.RemoveAll(cache))
	}
	o.Woken = true
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		result, err := run.Invoke(ctx, j.build(), o)
		if err != nil {
			w.Header().Set("X-Amz-Function-Error", "Unhandled")
			fmt.Fprintf(w, `{"errorType": "Sabot.invalid", "errorMessage": %q}`, err)
			return
		}
		_, _ = w.Write(result.WakeReply()) // the reader would ask again
	})}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(cache))
	}
	go server.Serve(l)
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL_LAMBDA": "http://" + l.Addr().String(),
		"AWS_ACCESS_KEY_ID":       "bench",
		"AWS_SECRET_ACCESS_KEY":   "bench",
	} {
		_ = os.Setenv(name, value) // fails only for invalid names
	}
	return func() error { return errors.Join(server.Shutdown(context.WithoutCancel(ctx)), os.RemoveAll(cache)) }, nil
}
