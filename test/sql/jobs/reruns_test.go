package jobs_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// Each run replaces all rows, and ends with its first checkpoint.
func TestRerunsDoNotPileUpOldRows(t *testing.T) {
	tier.Integration(t)
	t.Chdir(t.TempDir())
	const script = "create materialized view v as select id, max(body) from '*.csv' group by id"
	store := checkpoint.Store{Bucket: mem.New(), Paths: checkpoint.NewPaths("shop"), Clock: clock.Real()}
	random, body := rand.NewChaCha8([32]byte{}), make([]byte, 1000)
	var sizes []int64
	for i := range 5 {
		text := []byte("id,body\n")
		for id := range 3000 {
			_, _ = random.Read(body) // it never fails
			text = fmt.Appendf(text, "%d,run %d: %x\n", id, i, body)
		}
		write(t, fmt.Sprint(i, ".csv"), string(text))
		o := run.Options{Store: store.Bucket, Lanes: 1, Checkpoint: time.Hour, CacheSize: -1}
		if _, err := run.Run(t.Context(), sqljob.Parse("shop.sql", script, nil), o); err != nil {
			t.Fatal(err)
		}
		manifest, _, err := store.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		sizes = append(sizes, checkpoint.StateBytes(manifest))
	}
	if sizes[4] > sizes[1]*5/4 {
		t.Errorf("the state has grown with each run: %v bytes", sizes)
	}
}
