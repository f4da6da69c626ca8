package systems

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/internal/testutil/mysqltest"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// dryRunJobs returns the source and the sink of a job for each connector. They have a column n.
var dryRunJobs = map[string]func(w *runtest.Workspace) (source, sink string){
	"file": func(*runtest.Workspace) (string, string) { return runtest.CSVSource, runtest.JSONSink },
	"http": func(*runtest.Workspace) (string, string) {
		return `http: {listen: "127.0.0.1:0", columns: {n: int64}}`, runtest.JSONSink
	},
	"tick":   func(*runtest.Workspace) (string, string) { return `tick: {every: 1h}`, runtest.JSONSink },
	"stdout": func(*runtest.Workspace) (string, string) { return `tick: {every: 1h}`, `stdout: {}` },
	"kafka": func(w *runtest.Workspace) (string, string) {
		broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "a"))
		w.Check(err)
		w.Cleanup(broker.Close)
		return fmt.Sprintf(`kafka: {brokers: [%q], topic: a, columns: {n: int64}}`, broker.ListenAddrs()[0]), runtest.JSONSink
	},
	"iceberg": func(w *runtest.Workspace) (string, string) {
		w.Text = "job: filler\nsources: {in: {" + runtest.CSVSource + "}}\nsinks: {out: {from: in, iceberg: {url: DIR/lake}}}"
		w.Expect("run --until-idle", 0)
		return `iceberg: {url: DIR/lake, watch: 1s}`, `iceberg: {url: DIR/lake2}`
	},
	"postgres": func(w *runtest.Workspace) (string, string) {
		db := servertest.StartPostgres(w.T).Database(w.T)
		db.Exec("create table a (n int primary key); insert into a values (1)")
		return fmt.Sprintf(`postgres: {url: %q, table: a, create: true}`, db.URL),
			fmt.Sprintf(`postgres: {url: %q, table: b, key: [n], create: true}`, db.URL)
	},
	"mysql": func(w *runtest.Workspace) (string, string) {
		var server mysqltest.Shared
		w.Cleanup(server.Stop)
		db := server.Get(w.T).Database(w.T)
		db.Exec("create table a (n int primary key)", "insert into a values (1)")
		return fmt.Sprintf(`mysql: {url: %q, table: a}`, db.URL), `iceberg: {url: DIR/lake, key: [n]}`
	},
	"view": func(w *runtest.Workspace) (string, string) {
		w.Text = "job: producer\nsources: {in: {" + runtest.CSVSource + "}}\nviews: {v: {from: in}}"
		w.Expect("run --until-idle", 0)
		return `view: {job: producer, view: v}`, `iceberg: {url: DIR/lake, key: [n]}`
	},
	"kinesis": nil, // its emulator belongs to its package, where conntest compares the splits of a dry run
}

// copyJob copies a source to a sink. It also copies a file, so that its first run makes progress: a
// run without any may be replaced whatever has changed.
func copyJob(source, sink string) string {
	return fmt.Sprintf(`job: j
sources: {in: {%s}, some: {%s}}
sinks: {out: {from: in, %s}, copy: {from: some, file: {url: DIR/copy}}}`, source, runtest.CSVSource, sink)
}

// For every connector, check and plan --diff accept what a start accepts, and refuse what it refuses.
func TestDryRunsAgreeWithTheStart(t *testing.T) {
	for _, c := range all.Connectors() {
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
			w.Text = copyJob(source, sink)
			w.Expect("check", 0)
			w.Expect("run --until-idle", 0)
			w.Expect("check", 0)
			w.Expect("plan --diff", 0, "can resume")
			w.Expect("run --until-idle", 0)

			w.Text = strings.ReplaceAll(copyJob(runtest.CSVSource, runtest.JSONSink), "DIR/in", "DIR/other")
			w.Expect("check", 2, "--allow-state-loss")
			w.Expect("plan --diff", 1, "--allow-state-loss")
			w.Expect("run --until-idle", 2, "--allow-state-loss")
		})
	}
}

func TestCheckNoticesAReplacedTopic(t *testing.T) {
	tier.Integration(t)
	w := newWorkspace(t, "", map[string]string{"in/a.csv": "n\n1\n"})
	broker, err := kfake.NewCluster(kfake.NumBrokers(1))
	w.Check(err)
	defer broker.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...))
	w.Check(err)
	defer client.Close()
	w.Text = copyJob(`file: {url: DIR/in, columns: {n: int64}, watch: 1s}`,
		fmt.Sprintf(`kafka: {brokers: [%q], topic: b, create: true}`, broker.ListenAddrs()[0]))
	w.Expect("run --until-idle", 0)
	w.Expect("check", 0)

	_, err = kadm.NewClient(client).DeleteTopic(t.Context(), "b")
	w.Check(err)
	const remedy = "--existing-output"
	w.Expect("check", 2, remedy)
	w.Expect("run --until-idle", 2, remedy) // it creates another topic
	w.Expect("check", 2, remedy)
	w.Expect("check --existing-output adopt", 0)
	w.Expect("run --until-idle --existing-output adopt", 0)
}

func TestCheckNoticesATableThatIsAheadOfTheBucket(t *testing.T) {
	tier.Integration(t)
	db := servertest.StartPostgres(t).Database(t)
	w := newWorkspace(t, "", map[string]string{"in/a.csv": "n\n1\n"})
	w.Text = fmt.Sprintf(`job: j
sources: {in: {file: {url: DIR/in, columns: {n: int64}, watch: 1s}}}
sinks: {out: {from: in, postgres: {url: %q, table: b, create: true}}}`, db.URL)
	w.Expect("run --until-idle", 0)
	w.Check(os.CopyFS(w.Dir+"/older", os.DirFS(w.Dir+"/bucket")))
	w.Put("in/b.csv", "n\n2\n")
	w.Expect("run --until-idle", 0)
	w.Expect("check", 0)

	w.Check(os.RemoveAll(w.Dir + "/bucket"))
	w.Check(os.Rename(w.Dir+"/older", w.Dir+"/bucket"))
	w.Expect("check", 2, "put back the newer bucket")
	w.Expect("run --until-idle", 2, "put back the newer bucket", "empty the destination and start over with --fresh")
	db.Exec("truncate b")
	w.Expect("run --until-idle --fresh", 0)
	if n := db.Int("select count(*) from b"); n != 2 {
		t.Errorf("the table has %d rows, want 2", n)
	}
}
