package docs

import (
	"crypto/tls"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/miniotest"
	"github.com/sabot-stream/sabot/internal/testutil/programtest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// TestCompose runs the services of the Compose file as processes. A test server stands in for the
// image of Postgres.
func TestCompose(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := composeUp(t)
	first := c.startSabot()
	first.expect("try-sabot", "require", "set max_staleness = 0; table shop.totals order by 1", "ann|42\nbob|20")
	first.expect("try-sabot", "require",
		"create materialized view shop.n as select count(*) from shop.orders", "CREATE MATERIALIZED VIEW")

	// Clients get neither the job's secrets nor its access to other jobs.
	other := c.command("bucket", c.sabot, "run", "--job-file=env:JOB", "--as=other")
	other.Env = append(other.Env, "JOB=create materialized view v as select 1")
	c.run(other)
	for _, q := range []struct{ password, mode, query, want string }{
		{"wrong", "require", "select 1", "password authentication failed"},
		{"try-sabot", "disable", "select 1", "requires TLS"},
		{"try-sabot", "require", "select '${DATABASE_URL}'", "${DATABASE_URL}"},
		{"try-sabot", "require", "select * from '/proc/self/environ'", "permission denied"},
		{"try-sabot", "require", "table other.v", `no schema "other"`},
	} {
		first.expect(q.password, q.mode, q.query, q.want)
	}
	for _, path := range []string{"/v1/jobs/shop", "/metrics"} {
		expectStatus(t, "https://"+first.page+path, "try-sabot-in-a-browser", http.StatusOK)
		expectStatus(t, "https://"+first.page+path, "", http.StatusUnauthorized)
		expectStatus(t, "http://"+first.page+path, "try-sabot-in-a-browser", http.StatusForbidden)
	}

	// A replacement resumes the job, with the client's view and the changes that it has missed.
	first.stop()
	c.db.Exec("insert into orders (customer, amount) values ('bob', 5)")
	c.startSabot().expect("try-sabot", "require", "set max_staleness = 0; table shop.n", "\n4\n")
}

// compose runs the services of the Compose file, and changes only their addresses and paths.
type compose struct {
	t    *testing.T
	file struct {
		Services map[string]struct {
			Command     []string
			Environment map[string]string
			Healthcheck struct{ Test []string }
		}
		Configs map[string]struct{ Content string }
	}
	local map[string]string // replacements in commands and variables
	sabot string
	db    *servertest.Database
}

// composeUp starts the services on which the service sabot depends.
func composeUp(t *testing.T) *compose {
	c := &compose{t: t, sabot: programtest.Path(t, "cmd/sabot"), db: servertest.StartLatestPostgres(t).Database(t)}
	text, err := os.ReadFile("../../deploy/compose/compose.yaml")
	must(t, err)
	must(t, yaml.Unmarshal([]byte(strings.ReplaceAll(string(text), "$$", "$")), &c.file))
	c.db.Exec(c.file.Configs["tables"].Content)
	folder := t.TempDir()
	must(t, os.WriteFile(filepath.Join(folder, "shop.sql"), []byte(c.file.Configs["job"].Content), 0o600))

	minio := freeport.Must(t)
	password := c.file.Services["postgres"].Environment["POSTGRES_PASSWORD"]
	c.local = map[string]string{"/etc/sabot": folder, "/data": t.TempDir(), "minio:9000": minio, "0.0.0.0:9000": minio}
	c.local["postgres://postgres:"+password+"@postgres:5432/postgres"] = c.db.URL
	c.file.Services["minio"].Environment["MINIO_CI_CD"] = "1" // keeps it from preallocating large buffers
	c.start("minio", miniotest.Binary())
	c.run(c.command("bucket", c.sabot, c.file.Services["bucket"].Command...))
	return c
}

// command returns a command with the environment of a service.
func (c *compose) command(service, program string, args ...string) *exec.Cmd {
	var pairs []string
	for from, to := range c.local {
		pairs = append(pairs, from, to)
	}
	local := strings.NewReplacer(pairs...)
	cmd := exec.Command(program)
	for _, arg := range args {
		cmd.Args = append(cmd.Args, local.Replace(arg))
	}
	cmd.Env = []string{"HOME=" + c.t.TempDir()}
	for name, value := range c.file.Services[service].Environment {
		cmd.Env = append(cmd.Env, name+"="+local.Replace(value))
	}
	return cmd
}

func (c *compose) run(cmd *exec.Cmd) {
	c.t.Helper()
	if out, err := cmd.CombinedOutput(); err != nil {
		c.t.Fatalf("%q: %v\n%s", cmd.Args, err, out)
	}
}

// start runs a service until stop is called or the test ends.
func (c *compose) start(service, program string) (stop func()) {
	cmd := c.command(service, program, c.file.Services[service].Command...)
	cmd.Stdout = c.t.Output()
	cmd.Stderr = cmd.Stdout
	must(c.t, cmd.Start())
	end := func(signal os.Signal) {
		_ = cmd.Process.Signal(signal) // it may have exited
		_ = cmd.Wait()                 // reports the signal
	}
	c.t.Cleanup(func() { end(os.Kill) })
	return func() { end(syscall.SIGTERM) }
}

// container is a healthy process of the service sabot.
type container struct {
	t         *testing.T
	sql, page string
	stop      func()
}

func (c *compose) startSabot() container {
	k := container{t: c.t, sql: freeport.Must(c.t), page: freeport.Must(c.t)}
	c.local["0.0.0.0:5432"] = k.sql
	c.local["0.0.0.0:8080"] = k.page
	k.stop = c.start("sabot", c.sabot)
	tier.Wait(c.t, "the job's first commit", func() bool {
		response, err := http.Get("http://" + k.page + "/readyz")
		return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
	})
	tier.Wait(c.t, "the health check", func() bool {
		return c.command("sabot", c.sabot, c.file.Services["sabot"].Healthcheck.Test[2:]...).Run() == nil
	})
	return k
}

func (k container) expect(password, mode, query, want string) {
	k.t.Helper()
	url := "postgres://ann:" + password + "@" + k.sql + "/shop?sslmode=" + mode
	if out, err := exec.Command("psql", "-XAt", "-c", query, url).CombinedOutput(); !strings.Contains(string(out), want) {
		k.t.Errorf("%s at %s: got %q, %v, want %q", query, url, out, err, want)
	}
}

func expectStatus(t *testing.T, url, token string, want int) {
	t.Helper()
	request, err := http.NewRequest(http.MethodGet, url, nil)
	must(t, err)
	request.Header.Set("Authorization", "Bearer "+token)
	transport := http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	must(t, err)
	defer response.Body.Close()
	if response.StatusCode != want {
		t.Errorf("%s with the token %q: got %s, want %d", url, token, response.Status, want)
	}
}
