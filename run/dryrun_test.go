package run

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/sabot-stream/sabot/internal/frontend"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

// dryRunJobs returns the source and the sink of a job for each connector. They have a column n.
var dryRunJobs = map[string]func(w *workspace) (source, sink string){
	"file": func(*workspace) (string, string) { return csvSource, jsonSink },
	"http": func(*workspace) (string, string) {
		return `http: {listen: "127.0.0.1:0", columns: {n: int64}}`, jsonSink
	},
	"tick":   func(*workspace) (string, string) { return `tick: {every: 1h}`, jsonSink },
	"stdout": func(*workspace) (string, string) { return `tick: {every: 1h}`, `stdout: {}` },
	"kafka": func(w *workspace) (string, string) {
		broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "a"))
		w.check(err)
		w.Cleanup(broker.Close)
		return fmt.Sprintf(`kafka: {brokers: [%q], topic: a, columns: {n: int64}}`, broker.ListenAddrs()[0]), jsonSink
	},
	"iceberg": func(w *workspace) (string, string) {
		w.text = "job: filler\nsources: {in: {" + csvSource + "}}\nsinks: {out: {from: in, iceberg: {url: DIR/lake}}}"
		w.expect("run --until-idle", 0)
		return `iceberg: {url: DIR/lake, watch: 1s}`, `iceberg: {url: DIR/lake2}`
	},
	"postgres": func(w *workspace) (string, string) {
		db := servertest.StartPostgres(w.T).Database(w.T)
		db.Exec("create table a (n int primary key); insert into a values (1)")
		return fmt.Sprintf(`postgres: {url: %q, table: a, create: true}`, db.URL),
			fmt.Sprintf(`postgres: {url: %q, table: b, key: [n], create: true}`, db.URL)
	},
	"kinesis": nil, // its emulator belongs to its package, where conntest compares the splits of a dry run
}

// copyJob copies a source to a sink. It also copies a file, so that its first run makes progress: a
// run without any may be replaced whatever has changed.
func copyJob(source, sink string) string {
	return fmt.Sprintf(`job: j
sources: {in: {%s}, some: {%s}}
sinks: {out: {from: in, %s}, copy: {from: some, file: {url: DIR/copy}}}`, source, csvSource, sink)
}

// For every connector, check and plan --diff accept what a start accepts, and refuse what it refuses.
func TestDryRunsAgreeWithTheStart(t *testing.T) {
	for _, c := range frontend.Connectors {
		connectors, listed := dryRunJobs[c.Name]
		if !listed {
			t.Errorf("connector %s is not in dryRunJobs", c.Name)
		}
		if connectors == nil {
			continue
		}
		t.Run(c.Name, func(t *testing.T) {
			w := newWorkspace(t, "", map[string]string{"in/a.csv": "n\n1\n", "other/a.csv": "n\n1\n"})
			source, sink := connectors(w)
			w.text = copyJob(source, sink)
			w.expect("check", 0)
			w.expect("run --until-idle", 0)
			w.expect("check", 0)
			w.expect("plan --diff", 0, "can resume")
			w.expect("run --until-idle", 0)

			w.text = copyJob(strings.Replace(csvSource, "DIR/in", "DIR/other", 1), jsonSink)
			w.expect("check", 2, "--allow-state-loss")
			w.expect("plan --diff", 1, "--allow-state-loss")
			w.expect("run --until-idle", 2, "--allow-state-loss")
		})
	}
}
