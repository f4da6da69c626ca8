package inputs

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// A short run reads its input at once, and may take any time for the queued rows, unless they stand
// still.
func TestProgressExtendsUntilIdle(t *testing.T) {
	for _, c := range []struct {
		steps int
		each  time.Duration
		want  string
	}{
		{steps: 8, each: time.Minute},
		{steps: 1, each: 3 * time.Minute, want: "made no progress for 2m0s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			runtest.SkipToPresent()
			job := sabot.NewJob("slow")
			rows := runtest.MeasuresOf(job, runtest.Metering{Rows: 200}).KeyBy("meter").
				Window(sabot.Tumbling(time.Minute)).Aggregate("minutes", sabot.Sum("value").As("sum")).Stream
			for i := range c.steps {
				isFirst := true
				rows = sabot.Map(rows, fmt.Sprint("step", i), func(m runtest.ByMeter) (runtest.ByMeter, error) {
					if isFirst {
						isFirst = false
						time.Sleep(c.each)
					}
					return m, nil
				})
			}
			rows.Sink("out", callback.Committed(func(context.Context, connectors.OutputID, []runtest.ByMeter) error {
				return nil
			}))
			began := time.Now()
			_, err := run.Run(t.Context(), job, run.Options{Store: mem.New(), UntilIdle: true, Lanes: 1})
			if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%+v: the run ends with %v", c, err)
			}
			if took := time.Since(began); took < time.Duration(c.steps)*c.each {
				t.Errorf("%+v: the rows have not passed all steps after %v", c, took)
			}
		})
	}
}
