package terraform

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/programtest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/testcache"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestContainerOnECS(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const folder = "testdata/container"
	w := newWorkspace(t)
	db := servertest.StartPostgres(t).Database(t)
	db.Exec("create table orders (id int primary key)")
	secrets := serverSecrets(t)
	secrets["url"] = db.URL
	w.write(folder+"/secrets.json", w.aws.encode(secrets))
	all := w.deploy(folder)
	registry := all["aws_secretsmanager_secret.registry"].text(t, "arn")
	for address, attribute := range map[string]string{
		`module.shop.aws_ecs_task_definition.role["job"]`:    "container_definitions",
		"module.shop.module.start.aws_iam_role_policy.start": "policy",
	} {
		if !strings.Contains(all[address].text(t, attribute), registry) {
			t.Errorf("%s lacks the credentials for the registry", address)
		}
	}
	w.aws.s3("PUT", "state/jobs/other/CURRENT", "a job that the role cannot read")

	program := programtest.Path(t, "cmd/sabot")
	root := w.write("root.crt", secrets["tls.crt"])
	startHealthy := func() (k task, url string) {
		addr := freeport.Must(t)
		k = w.aws.startTask("sabot-shop", "job", program, addr)
		k.wait("a healthy task", k.healthy)
		return k, "postgres://ann:sesame@" + addr + "/shop?sslmode=verify-full&sslrootcert=" + root
	}
	old, url := startHealthy()
	old.awaitAnswer(url, `\dt`, "public|orders")
	old.awaitAnswer(url, "create materialized view shop.n as select count(*) from shop.orders", "CREATE")
	checkAlarms(old.process, all, "shop")
	old.wait("the metric of the slot", func() bool {
		db.Exec("select txid_current()") // writes to the log
		return old.metrics("shop")["RetainedLogBytes"] > 0
	})

	// A task that starts before its predecessor has ended serves clients, and then takes over.
	next, url := startHealthy()
	db.Exec("insert into orders values (1)")
	next.awaitAnswer(url, "set max_staleness = 0; table shop.n", "\n1\n")
	old.stop()
	db.Exec("insert into orders values (2)")
	next.awaitAnswer(url, "table shop.n", "2\n")
	next.stop()

	// A task that cannot start an edited job exits with the cause, which fails its deployment. With an
	// unchanged job, it would keep serving.
	wrong := start(t, append(next.cmd.Env, "PGURL="+strings.Replace(db.URL, "postgres@", "nobody@", 1),
		"JOB_SQL=CREATE MIRROR renamed FROM (connector = 'postgres', url = '${PGURL}', create = true)"),
		program, next.cmd.Args[1:]...)
	tier.Wait(t, "the cause", func() bool { return strings.Contains(wrong.log(), `"event":"error"`) }, wrong.log)
	<-wrong.exited
	if strings.Contains(wrong.log(), `"event":"started"`) || wrong.metrics("shop")["Failed"] != 1 {
		t.Errorf("the task has started, or has not reported its failure:\n%s", wrong.log())
	}
}

// awaitAnswer repeats a command of psql until it succeeds and prints some text.
func (p *process) awaitAnswer(url, command, want string) {
	p.t.Helper()
	var out []byte
	tier.Wait(p.t, command, func() bool {
		var err error
		out, err = exec.Command("psql", "-XAt", "-c", command, url).CombinedOutput()
		return err == nil && strings.Contains(string(out), want)
	}, func() string { return string(out) })
}

// fakeCLI answers explain-rollout. The task "old" had stopped before the script began.
const fakeCLI = `aws() {
	case $* in
	*list-tasks*) echo task/old task/new; [ -z "$DENIED" ] ;;
	*"&& taskArn"*) echo task/old ;;
	*HEALTHY*) echo "$HEALTHY" ;;
	*lastStatus*) echo task/old task/new ;;
	*task/new*stoppedReason*) echo the reason ;;
	*sabot/job/new*) echo "$LOG"; [ -n "$LOG" ] ;;
	esac
}
xargs() { cat >/dev/null; shift 2; "$@"; }
. "$0"`

func TestExplainRollout(t *testing.T) {
	tier.Integration(t)
	testcache.Files(t, "terraform/modules/ecs/explain-rollout")
	for _, c := range []struct {
		setting, want string
		fails         bool
	}{
		{"HEALTHY=task/new", "", false},
		{"DENIED=1", "aws logs tail", false},
		{"LOG=wrong password", "the reason\nwrong password", true},
		{"LOG=", "public_ip = true", true},
	} {
		cmd := exec.Command("sh", "-c", fakeCLI, filepath.Join("modules", "ecs", "explain-rollout"))
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "LOG_PREFIX=sabot/job", c.setting}
		if out, err := cmd.CombinedOutput(); (err != nil) != c.fails || !strings.Contains(string(out), c.want) {
			t.Errorf("%s: got %q, %v, want %q", c.setting, out, err, c.want)
		}
	}
}
