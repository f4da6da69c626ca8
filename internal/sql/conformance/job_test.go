package conformance

import (
	"fmt"
	"testing"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/run"
)

// Random queries are the views of a job over captured tables. The job stops after each step, so every
// operator has to restore its state from the bucket.
func TestRandomJobs(t *testing.T) {
	o, script := newOracle(t), ""
	o.inPostgres(userTypes...)
	for _, name := range tables {
		o.inPostgres("create table "+name+definition, "alter table "+name+" add id serial primary key")
		script += o.connected(name, "")
	}
	forEachSeed(o, 10, func(queries []string, steps [][]string) {
		o.checkJob(script, queries, steps)
		o.checkJob(script, queries, steps, plan.SQLRules()...)
	})
}

// checkJob runs a new job, with a view for each query, after each step. The last step must empty the tables.
func (o *oracle) checkJob(script string, queries []string, steps [][]string, disabledRules ...string) {
	options, failed := run.Options{Bucket: o.t.TempDir(), DisableRules: disabledRules}, o.t.Failed()
	for i, q := range queries {
		script += createView(fmt.Sprint("view", i), len(o.expected(q).columns), q) + ";\n"
	}
	for n, step := range steps {
		o.inPostgres(step...)
		if err := o.runJob(script, options); err != nil {
			o.t.Fatalf("%s\nstep %d, without the rules %v: %v", script, n, disabledRules, err)
		}
		o.checkPublished(options.Bucket, queries, n)
	}
	o.dropSlots()
	if o.t.Failed() && !failed {
		o.t.Logf("the disabled rules were %v", disabledRules)
	}
}

func (o *oracle) checkPublished(folder string, queries []string, step int) {
	bucket, err := bucketurl.OpenExisting(o.t.Context(), folder)
	if err != nil {
		o.t.Fatal(err)
	}
	defer bucket.Close()
	db := session.Open(session.Options{Bucket: bucket})
	defer db.Close()
	for i, q := range queries {
		got := ask(o.t.Context(), db.Session(), fmt.Sprint("select * from random.view", i))
		if d := difference(o.expected(q), got, false); d != "" {
			o.t.Errorf("%s\nin a job after step %d: %s", q, step, d)
		}
	}
}
