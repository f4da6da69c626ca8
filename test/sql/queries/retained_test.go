package queries_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// Each start is an edit, and runs for a fraction of the five minutes between retained checkpoints.
func TestShortTermsRetainCheckpoints(t *testing.T) {
	tier.Integration(t)
	const script = `create table t (n int) with (connector = 'file', url = '%s/*.csv', watch = '1s');
		create materialized view v as select sum(n) + %d from t`
	type starter func(context.Context, *sabot.Job, run.Options) (run.Result, error)
	for name, start := range map[string]starter{"short runs": run.Run, "invocations": run.Invoke} {
		synctest.Test(t, func(t *testing.T) {
			folder := t.TempDir()
			store := checkpoint.Store{Bucket: mem.New(), Paths: checkpoint.NewPaths("j")}
			options := run.Options{Store: store.Bucket, UntilIdle: true, Lanes: 1, Partitions: 1}
			for i, want := range []int{0, 0, 1, 1, 2, 2} {
				file := filepath.Join(folder, fmt.Sprint(i, ".csv"))
				if err := os.WriteFile(file, []byte("n\n1\n"), 0o600); err != nil {
					t.Fatal(err)
				}
				job := sqljob.Parse("j.sql", fmt.Sprintf(script, folder, i), nil)
				if _, err := start(t.Context(), job, options); err != nil {
					t.Fatal(err)
				}
				manifest, _, err := store.Read(t.Context())
				if err != nil || len(manifest.Pins) != want {
					t.Fatalf("after %d %s: got %v, %v, want %d pins", i+1, name, manifest.GetPins(), err, want)
				}
				time.Sleep(3 * time.Minute)
			}
		})
	}
}
