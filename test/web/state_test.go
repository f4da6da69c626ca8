package web_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/web"
)

// Frequent requests must not postpone the refresh.
func TestStateIsRefreshedEverySecond(t *testing.T) {
	bucket := fault.Wrap(jobBucket(t), nil)
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, web.Options{Bucket: bucket})
		for i := range 31 {
			before := len(bucket.Calls())
			ask(t, s, "GET", "/v1/jobs/visits/state", "", "", nil)
			if read := len(bucket.Calls()) > before; read != (i%10 == 0) {
				t.Errorf("request %d read the bucket: %t", i, read)
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
}
