package queries_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/run"
)

// In virtual time, the check for a failed job does not expire between two statements.
func TestSessionsShareTheCacheAndSeeEachCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shop := newTill(t)
		bucket := fault.Wrap(shop.bucket, nil)
		db := session.Open(session.Options{Bucket: bucket})
		defer db.Close()
		lookUp := func(want string) (requests int) {
			t.Helper()
			var out strings.Builder
			before := len(bucket.Calls())
			err := db.ClientSession().Run(t.Context(), "test", "select cents from shop.totals where shop = 'a'",
				session.CSV(&out))
			if err != nil || out.String() != "cents\n"+want+"\n" {
				t.Errorf("got %q, %v, want %s", &out, err, want)
			}
			return len(bucket.Calls()) - before
		}
		for _, want := range []string{"1", "2", "3"} {
			shop.sell(run.Options{}, "a,1")
			lookUp(want)
			if n := lookUp(want); n != 1 {
				t.Errorf("a repeated lookup has made %d requests, want 1", n)
			}
		}
	})
}
