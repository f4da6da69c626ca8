package freshreads

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/bench/harness/process"
	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/internal/sql/session"
)

// addedViews is the number of statements that are measured.
const addedViews = 5

// createView returns one of a series of aggregations and joins, each with other rows.
func createView(i int) string {
	queries := []string{
		"SELECT id %% 10 AS k, sum(n) AS n FROM counters WHERE id <> %d GROUP BY 1",
		"SELECT a.id, b.n + %d AS n FROM counters a JOIN counters b ON b.id = a.n",
		"SELECT id, n FROM counters WHERE n < 1000 + %d ORDER BY n DESC, id LIMIT 3",
	}
	return fmt.Sprintf("CREATE MATERIALIZED VIEW bench.v%d AS "+queries[i%len(queries)]+";", i, i)
}

// measureEdits adds small views to a running job that has many. The CPU time is that of the job and its client.
func (o Options) measureEdits(ctx context.Context, w io.Writer, j *job) (err error) {
	stop, err := j.runContinuously(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	db := session.Open(session.Options{Bucket: j.bucket})
	defer db.Close()
	sess, discard := db.Session(), session.CSV(io.Discard)
	var warnings error
	sess.Warn = func(text string) { warnings = errors.Join(warnings, errors.New(text)) }

	var many strings.Builder
	for i := range o.Views {
		many.WriteString(createView(i))
	}
	sess.DeferEdits(session.Edits{})
	if err := sess.Run(ctx, "views", many.String(), discard); err != nil {
		return err
	}
	if err := sess.CommitEdits(ctx, session.Statement{}); err != nil {
		return err
	}
	var cpu, elapsed []float64
	for i := range addedViews {
		before, beforeErr := process.CPUTime(os.Getpid())
		began := time.Now()
		err := sess.Run(ctx, "view", createView(o.Views+i), discard)
		after, afterErr := process.CPUTime(os.Getpid())
		if err := errors.Join(beforeErr, err, afterErr, warnings); err != nil {
			return err
		}
		cpu, elapsed = append(cpu, after-before), append(elapsed, time.Since(began).Seconds())
	}
	label := fmt.Sprintf("a new view beside %d: ", o.Views)
	return errors.Join(
		report.Print(w, o.JSON, label+"CPU time", "s", report.Median(cpu)),
		report.Print(w, o.JSON, label+"elapsed time", "s", report.Median(elapsed)))
}
