package sqlcmd

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/internal/cli/command"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func runWith(ctx context.Context, p Process, args ...string) int {
	var f Flags
	if k, code := command.Parse(&f, args, p.Out, p.Err); k == nil {
		return code
	}
	return Run(ctx, f, p)
}

func TestScripts(t *testing.T) {
	for _, c := range []struct {
		args, input string
		code        int
		out, err    string
	}{
		{"", "create table t (a int); select 12 as n, 'é' as name, null as x", 0,
			"CREATE TABLE\n n  | name | x\n----+------+---\n 12 | é    | \n(1 row)\n\n", ""},
		{"--csv", "begin; select '' as a, null as b; commit; show timezone", 0, "a,b\n\"\",\nTimeZone\nUTC\n", ""},
		{"--csv", "select 1 as a;\nselect b; select 2", 2, "a\n1\n", "<stdin>:2:8: "},
		{"--json", "create table t (a int); select 1 as a", 0, "{\"a\":1}\n", ""},
		{"--csv", "select 1 / 0", 1, "", "division by zero"},
		{"--timeout 1ms", "select count(*) from generate_series(1, 9000000000)", 1, "", "timeout of 1ms"},
		{"--memory 1MiB", "select * from generate_series(1, 9000000) order by 1 desc", 1, "", "memory"},
		{"--csv --param DIR=absent", "create table t with (connector = 'file', url = '${DIR}/a.csv'); table t", 1, "",
			"absent/a.csv"},
		{"--csv --bind=a,b --bind= --bind=-1", "select 0 as z; select $1 as a, $2 as b, 1 + $3 as c", 0,
			"z\n0\na,b,c\n\"a,b\",\"\",0\n", ""},
		{"--json --bind=1 --bind=2 --bind=3 --bind-type=bigint --bind-type=null", "select $1 as a, $2 as b, $3 as c", 0,
			`{"a":1,"b":null,"c":"3"}` + "\n", ""},
		{"--bind=1 --bind=2", "select $1", 2, "", "is 1, but that of the values is 2"},
		{"--bind=1", "select $1; selec", 2, "", "$1"},
		{"--bind=1 --bind-type=integre", "select $1", 2, "", `no type "integre"`},
		{"--bind-type=text", "select $1", 2, "", "more often than --bind"},
		{"--log-format json", "select 1 / 0", 1, "", `"event":"error","sqlstate":"22012"}`},
		{"--log-format json --memory much", "", 2, "", `"event":"error","sqlstate":"22023"}`},
		{"--memory much", "", 2, "", "--memory"},
		{"-f missing.sql", "", 2, "", "missing.sql"},
		{"--listen :0", "", 2, "", "--password-file, and TLS with --tls-cert and --tls-key"},
		{"--listen :0 --tls-cert self-signed", "", 2, "", "needs --password-file"},
		{"--listen 127.0.0.1:0 --tls-key key", "", 2, "", "must be used together"},
	} {
		var out, errs strings.Builder
		code := runWith(t.Context(), Process{In: strings.NewReader(c.input), Out: &out, Err: &errs},
			strings.Fields(c.args)...)
		if code != c.code || out.String() != c.out || !strings.Contains(errs.String(), c.err) {
			t.Errorf("%s %q: got %d, %q, %q, want %d, %q, %q", c.args, c.input, code, &out, &errs, c.code, c.out, c.err)
		}
	}
}

func TestServerWithTLS(t *testing.T) {
	t.Chdir(t.TempDir())
	donor := httptest.NewTLSServer(nil)
	donor.Close()
	certificate := donor.TLS.Certificates[0]
	key, _ := x509.MarshalPKCS8PrivateKey(certificate.PrivateKey)
	for name, content := range map[string][]byte{
		"cert":     pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Certificate[0]}),
		"key":      pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
		"password": []byte("secret\n"),
	} {
		if err := os.WriteFile(name, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	messages, w := io.Pipe()
	code := make(chan int)
	go func() {
		code <- runWith(ctx, Process{Out: io.Discard, Err: w}, "--listen", "127.0.0.1:0", "-c",
			"create table t (a int)", "--password-file", "password", "--tls-cert", "cert", "--tls-key", "key")
	}()
	line, _ := bufio.NewReader(messages).ReadString('\n')
	url := "postgres://ann:secret@" + strings.TrimSpace(strings.TrimPrefix(line, "Listening on ")) + "?sslmode="
	if _, err := pgx.Connect(ctx, url+"disable"); err == nil || !strings.Contains(err.Error(), "requires TLS") {
		t.Errorf("without TLS: %v", err)
	}
	c, err := pgx.Connect(ctx, url+"require")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Exec(ctx, "select * from t where a = $1", 1); err != nil {
		t.Error(err)
	}
	go io.Copy(io.Discard, messages)
	defer w.Close()
	// A renewal, here to a longer chain, needs no restart. A half-written file changes nothing.
	link := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Certificate[0]})
	for _, chain := range []string{strings.Repeat(string(link), 2), "-----BEGIN"} {
		if err := os.WriteFile("cert", []byte(chain), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := pgx.Connect(ctx, url+"require")
		if err != nil {
			t.Fatal(err)
		}
		if n := len(c.PgConn().Conn().(*tls.Conn).ConnectionState().PeerCertificates); n != 2 {
			t.Errorf("the chain has %d certificates, want 2", n)
		}
	}
	stop()
	if <-code != 0 {
		t.Error("the server has failed")
	}
}
