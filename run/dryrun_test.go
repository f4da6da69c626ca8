package run

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/internal/frontend"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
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
	"mysql": func(w *workspace) (string, string) {
		var server servertest.SharedMySQL
		w.Cleanup(server.Stop)
		db := server.Get(w.T).Database(w.T)
		db.Exec("create table a (n int primary key)", "insert into a values (1)")
		return fmt.Sprintf(`mysql: {url: %q, table: a}`, db.URL), `iceberg: {url: DIR/lake, key: [n]}`
	},
	"view": func(w *workspace) (string, string) {
		w.text = "job: producer\nsources: {in: {" + csvSource + "}}\nviews: {v: {from: in}}"
		w.expect("run --until-idle", 0)
		return `view: {job: producer, view: v}`, `iceberg: {url: DIR/lake, key: [n]}`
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

func TestCheckNoticesAReplacedTopic(t *testing.T) {
	tier.Integration(t)
	w := newWorkspace(t, "", map[string]string{"in/a.csv": "n\n1\n"})
	broker, err := kfake.NewCluster(kfake.NumBrokers(1))
	w.check(err)
	defer broker.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...))
	w.check(err)
	defer client.Close()
	w.text = copyJob(`file: {url: DIR/in, columns: {n: int64}, watch: 1s}`,
		fmt.Sprintf(`kafka: {brokers: [%q], topic: b, create: true}`, broker.ListenAddrs()[0]))
	w.expect("run --until-idle", 0)
	w.expect("check", 0)

	_, err = kadm.NewClient(client).DeleteTopic(t.Context(), "b")
	w.check(err)
	const remedy = "--existing-output"
	w.expect("check", 2, remedy)
	w.expect("run --until-idle", 2, remedy) // it creates another topic
	w.expect("check", 2, remedy)
	w.expect("check --existing-output adopt", 0)
	w.expect("run --until-idle --existing-output adopt", 0)
}

func TestCheckNoticesATableThatIsAheadOfTheBucket(t *testing.T) {
	tier.Integration(t)
	db := servertest.StartPostgres(t).Database(t)
	w := newWorkspace(t, "", map[string]string{"in/a.csv": "n\n1\n"})
	w.text = fmt.Sprintf(`job: j
sources: {in: {file: {url: DIR/in, columns: {n: int64}, watch: 1s}}}
sinks: {out: {from: in, postgres: {url: %q, table: b, create: true}}}`, db.URL)
	w.expect("run --until-idle", 0)
	w.check(os.CopyFS(w.dir+"/older", os.DirFS(w.dir+"/bucket")))
	w.put("in/b.csv", "n\n2\n")
	w.expect("run --until-idle", 0)
	w.expect("check", 0)

	w.check(os.RemoveAll(w.dir + "/bucket"))
	w.check(os.Rename(w.dir+"/older", w.dir+"/bucket"))
	w.expect("check", 2, "put back the newer bucket")
	w.expect("run --until-idle", 2, "put back the newer bucket")
}
