package python_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

func TestTheProbeOfABusySplitCoversAllEarlierInput(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "input")
	check(t, os.WriteFile(path, nil, 0o644))
	d := open(t, "handler = 'handlers:Endless', args.path = '"+path+"'")
	prober := d.Reader.(connectors.EndProber)
	for _, size := range []int64{0, 1, 1, 2, 3, 20, 21} {
		prober.ProbeEnd() // the answer to this one must not count for the next
		check(t, os.Truncate(path, size))
		prober.ProbeEnd()
		d.readUntil(t, "the end of the probe", prober.ReachedEnd)
		if d.err != nil || (size > 0 && !slices.Contains(d.rows, size)) {
			t.Fatalf("the probe lacks row %d: rows %v, error %v", size, d.rows, d.err)
		}
	}
}

func TestPositionsWithoutAnOrderAreRefused(t *testing.T) {
	t.Parallel()
	d := open(t, "handler = 'handlers:Unordered'")
	d.Reader.(connectors.EndProber).ProbeEnd()
	d.readUntil(t, "the error", d.outlastPatience)
	if !strings.Contains(d.err.Error(), "positions must be numbers, strings or lists") {
		t.Error(d.err)
	}
}

func TestAHandlerThatNeverCatchesUpIsToldOfEndPosition(t *testing.T) {
	t.Parallel()
	source := sourceOf(t, declare(t, "(n bigint)", "handler = 'handlers:NeverAcknowledges'"))
	schema, splits, err := source.Describe(t.Context(), connectors.DescribeRequest{})
	check(t, err)
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	check(t, err)
	defer log.Close()
	env := connectors.Env{Log: slog.New(slog.NewTextHandler(log, nil))}
	d := openSplit(t, source, connectors.OpenRequest{Env: env, Schema: schema, Split: splits[0]})
	prober := d.Reader.(connectors.EndProber)
	prober.ProbeEnd()
	d.readUntil(t, "the warning", func() bool {
		d.skipped.Add(int64(connectors.Patience))
		text, _ := os.ReadFile(log.Name())
		return strings.Contains(string(text), "the method end_position")
	})
	if d.err != nil || prober.ReachedEnd() {
		t.Errorf("the probe has ended: %t, error %v", prober.ReachedEnd(), d.err)
	}
}

func busyJob(t *testing.T) (w *runtest.Workspace, grow func(rows int64) (want string)) {
	w = newJob(t, `create table src (n int) with (connector = 'python', handler = 'handlers:Endless', args.path = 'DIR/input');
		create materialized view v as select count(*) from src where n > 0`)
	w.Put("input", "")
	return w, func(rows int64) string {
		check(t, os.Truncate(w.Dir+"/input", rows))
		return fmt.Sprint(rows)
	}
}

func TestShortRunsOfABusySourceEnd(t *testing.T) {
	w, grow := busyJob(t)
	want := grow(50)
	w.Expect("run --until-idle", 0)
	wantRows(t, w, "table j.v", want)

	want = grow(100)
	result, err := run.Invoke(t.Context(), w.Job(), run.Options{Bucket: w.Bucket()})
	if err != nil || result.End != run.InvocationIdle {
		t.Fatalf("the invocation ends as %q with the error %v", result.End, err)
	}
	wantRows(t, w, "table j.v", want)
}

func TestABusySourceServesFreshReads(t *testing.T) {
	w, grow := busyJob(t)
	bucket := w.Store()
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		_, err := run.Run(ctx, w.Job(), run.Options{Store: bucket})
		done <- err
	}()
	defer func() {
		stop()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	}()
	db := session.Open(session.Options{Bucket: bucket})
	defer db.Close()
	var out strings.Builder
	read := func() error {
		out.Reset()
		return db.Session().Run(t.Context(), "query", "set max_staleness = 0; table j.v", session.CSV(&out))
	}
	tier.Wait(t, "the job to start", func() bool { return read() == nil })
	for _, rows := range []int64{100, 101, 200} {
		want := grow(rows)
		if err := read(); err != nil || !strings.HasSuffix(out.String(), "\n"+want+"\n") {
			t.Fatalf("got %q and the error %v, want %s", &out, err, want)
		}
	}
}
