package systems

import (
	"context"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// The snapshot of a table is one transaction, for whose end a barrier would wait longer than the
// invocation lasts.
func TestInvocationCommitsInsideATransaction(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	db := servertest.StartPostgres(t).Database(t)
	db.Exec("create table t (id int primary key); insert into t select generate_series(1, 100000)")
	job := sabot.NewJob("j")
	job.Source("t", postgres.Source{URL: db.URL, Table: "t", Create: true}).Aggregate("all", sabot.Count().As("n")).
		Sink("out", &postgres.Sink{URL: db.URL, Table: "result", Key: []string{"n"}, Create: true})
	ctx, cancel := context.WithTimeout(t.Context(), 9*time.Second)
	defer cancel()
	bucket := mem.New()
	res, err := run.Invoke(ctx, job, run.Options{Store: bucket, Rate: 1000, Checkpoint: 100 * time.Millisecond})
	if err != nil || res.End != run.InvocationDeadline {
		t.Fatalf("the invocation ended with %q, %v", res.End, err)
	}
	store := checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths("j"), Clock: clock.Real()}
	if manifest, _, err := store.Read(t.Context()); err != nil || checkpoint.RowsRead(manifest) == 0 {
		t.Errorf("no rows are committed: %v", err)
	}
}
