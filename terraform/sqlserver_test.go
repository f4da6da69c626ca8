package terraform

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/programtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestSQLServerOnECS(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const folder = "testdata/sqlserver"
	w, secrets := newWorkspace(t), serverSecrets(t)
	w.write(folder+"/secrets.json", w.aws.encode(secrets))
	w.deploy(folder)
	program, addr := programtest.Path(t, "cmd/sabot"), freeport.Must(t)
	server := w.aws.startTask("sabot-sql", "server", program, addr)
	server.wait("a healthy server on an empty bucket", server.healthy)
	w.checkServer(sqlServer{server.process, addr, server.page}, "state", secrets)
	w.aws.checkReadOnly(w.aws.assume("arn:aws:iam::123456789012:role/sabot-sql"), "state")
	role := w.aws.assume("arn:aws:iam::123456789012:role/sabot-sql")
	for job, isListed := range map[string]bool{"shop": true, "other": false} {
		status, body := w.aws.try(role, "s3", "PUT", "/state/jobs/_requests/"+job, "", nil)
		if denied(string(body)) == isListed {
			t.Errorf("a request to the job %s: %d %s", job, status, body)
		}
	}
	server.stop()
	if server.healthy() || !server.cmd.ProcessState.Success() {
		t.Errorf("after SIGTERM, the server is healthy, or has failed: %v", server.cmd.ProcessState)
	}
}

// serverSecrets returns a password file, and a certificate for 127.0.0.1 with its key.
func serverSecrets(t *testing.T) map[string]string {
	donor := httptest.NewTLSServer(nil)
	donor.Close()
	key, err := x509.MarshalPKCS8PrivateKey(donor.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	return map[string]string{
		"passwords": "\"ann\" \"sesame\" *\n\"bob\" \"sesame\" public\n",
		"tls.crt":   string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: donor.Certificate().Raw})),
		"tls.key":   string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})),
	}
}

// sqlServer is a deployed server that is ready.
type sqlServer struct {
	*process
	addr    string
	monitor aws
}

// checkServer runs the job shop to its end, and reads its view with psql.
func (w workspace) checkServer(s sqlServer, bucket string, secrets map[string]string) {
	script := w.write("shop.sql", "CREATE MATERIALIZED VIEW totals AS SELECT 7 AS n")
	job := exec.Command(s.cmd.Path, "run", script, "--bucket", "s3://"+bucket+"/jobs")
	job.Env = append(admin.env(w.aws), "AWS_REGION="+region, "SABOT_CACHE_DIR="+w.t.TempDir())
	if out, err := job.CombinedOutput(); err != nil {
		w.t.Fatalf("run the job: %v\n%s", err, out)
	}
	verified := "verify-full&sslrootcert=" + w.write("root.crt", secrets["tls.crt"])
	for _, c := range []struct{ login, mode, query, want string }{
		{"ann:sesame", verified, "select n, m from shop.totals, declared", "7|6"},
		{"ann:sesame", verified, "table sabot_views", "shop|totals"},
		{"ann:sesame", verified, "begin; declare c cursor for select n, -n from generate_series(1, 300000) n; fetch c", "1|-1"},
		{"bob:sesame", verified, "table shop.totals", `no schema "shop"`},
		{"ann:wrong", verified, "select 1", "password authentication failed"},
		{"ann:sesame", "disable", "select 1", "requires TLS"},
	} {
		url := fmt.Sprintf("postgres://%s@%s/sabot?sslmode=%s", c.login, s.addr, c.mode)
		out, err := exec.Command("psql", "-XAt", "-c", c.query, url).CombinedOutput()
		if !strings.Contains(string(out), c.want) {
			w.t.Errorf("%s at %s: got %q, %v, want %q", c.query, url, out, err, c.want)
		}
	}
	metrics := string(s.monitor.send("GET", "/metrics", "", nil))
	for _, want := range []string{"sabot_sql_failed_logins_total 1\n", "sabot_sql_connections_limit 7\n"} {
		if !strings.Contains(metrics, want) {
			w.t.Errorf("the metrics lack %q", want)
		}
	}
}

// checkReadOnly checks that a role can neither change state, nor read anything else.
func (m aws) checkReadOnly(role credentials, bucket string) {
	m.s3("PUT", bucket+"/jobs-private/a", "a")
	for method, key := range map[string]string{"PUT": "jobs/shop/a", "DELETE": "jobs/shop/CURRENT", "GET": "jobs-private/a"} {
		if status, body := m.try(role, "s3", method, "/"+bucket+"/"+key, "", nil); !denied(string(body)) {
			m.t.Errorf("%s of %s with the server's role: %d %s", method, key, status, body)
		}
	}
}
