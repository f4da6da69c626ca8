package sqlcmd

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestHealthAndMetrics(t *testing.T) {
	const token = "a-token-that-is-long-enough-to-pass"
	t.Setenv("SABOT_HTTP_TOKEN", token)
	t.Setenv("USERS", `"secret_user" "x" *`)
	t.Setenv("SCRIPT", "create table secret_table (a int)")
	ctx, bucket := t.Context(), t.TempDir()
	messages, w := io.Pipe()
	code := make(chan int, 1)
	go func() {
		defer w.Close()
		code <- runWith(ctx, Process{Out: w, Err: w}, "--listen=127.0.0.1:0", "--http=127.0.0.1:0",
			"--password-file=env:USERS", "--file=env:SCRIPT", "--bucket", bucket)
	}()
	t.Cleanup(func() {
		rest, _ := io.ReadAll(messages)
		if <-code != 0 {
			t.Errorf("the server has failed: %s", rest)
		}
	})
	lines := bufio.NewScanner(messages)
	nextAddress := func() string {
		lines.Scan()
		_, address, _ := strings.Cut(lines.Text(), " on ")
		return address
	}
	web := "http://" + nextAddress()
	get := func(path, token string, want int) string {
		t.Helper()
		request, _ := http.NewRequest(http.MethodGet, web+path, nil)
		request.Header.Set("Authorization", "Bearer "+token)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err != nil || response.StatusCode != want {
			t.Fatalf("%s: got %s, %v, want %d", path, response.Status, err, want)
		}
		return string(body)
	}

	// The script cannot end until its output has been read.
	get("/livez", "", http.StatusOK)
	get("/readyz", "", http.StatusServiceUnavailable)
	get("/startupz", "", http.StatusServiceUnavailable)
	lines.Scan()
	address := nextAddress()
	get("/readyz", "", http.StatusOK)
	get("/startupz", "", http.StatusOK)
	get("/metrics", "", http.StatusUnauthorized)

	if _, err := pgconn.Connect(ctx, "postgres://secret_user:wrong@"+address); err == nil {
		t.Fatal("the server accepts a wrong password")
	}
	c, err := pgconn.Connect(ctx, "postgres://secret_user:x@"+address)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.ExecParams(ctx, "table sabot_views", nil, nil, nil, nil).Read().Err; err != nil {
		t.Error(err)
	}
	if err := c.Exec(ctx, "table secret_table; table secret_job.v").Close(); err == nil {
		t.Error("a missing view is readable")
	}
	metrics := get("/metrics", token, http.StatusOK)
	for _, want := range []string{
		"sabot_sql_connections 1\n", "sabot_sql_connections_limit 250\n", "sabot_sql_logins_total 1\n",
		"sabot_sql_failed_logins_total 1\n", "sabot_sql_statement_seconds_count 3\n",
		`sabot_sql_errors_total{class="42"} 1`, `sabot_storage_seconds_count{op="list"}`,
	} {
		if !strings.Contains(metrics, want) {
			t.Errorf("the metrics lack %q", want)
		}
	}
	if strings.Contains(metrics, "secret") {
		t.Errorf("the metrics have a name:\n%s", metrics)
	}
	c.Close(ctx)
	tier.Wait(t, "the end of the session", func() bool {
		return strings.Contains(get("/metrics", token, http.StatusOK), "sabot_sql_connections 0\n")
	})
}
