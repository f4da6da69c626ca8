package sqlcmd

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

const omission = "view j.ratios omits 1 row that its job could not process: division by zero"

// bucketWithFailure returns the bucket of a job whose view ratios omits a row, and whose view numbers has all.
func bucketWithFailure(t *testing.T) string {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "in.csv"), []byte("n\n0\n5\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	job := sqljob.Parse("j.sql", fmt.Sprintf(`create materialized view ratios as select 10 / n as r from '%s/in.csv';
		create materialized view numbers as select n from '%[1]s/in.csv'`, dir), nil)
	opt := run.Options{Bucket: dir + "/bucket", Partitions: 1, Log: slog.New(slog.DiscardHandler), Notice: func(string) {}}
	if _, err := run.Run(t.Context(), job, opt); err != nil {
		t.Fatal(err)
	}
	return opt.Bucket
}

func TestOmittedRowsAreAWarningOnStandardError(t *testing.T) {
	bucket := bucketWithFailure(t)
	for _, c := range []struct{ query, out, err string }{
		{"select x.r from j.ratios x, j.ratios y", "r\n2\n", "WARNING: " + omission + "\n"},
		{"select count(*) from j.numbers", "count\n2\n", ""},
	} {
		var out, errs strings.Builder
		code := runWith(t.Context(), Process{Out: &out, Err: &errs}, "--bucket", bucket, "--csv", "-c", c.query)
		if code != 0 || out.String() != c.out || errs.String() != c.err {
			t.Errorf("%s: got %d, %q, %q, want 0, %q, %q", c.query, code, &out, &errs, c.out, c.err)
		}
	}
}

func TestOmittedRowsAreANoticeToClients(t *testing.T) {
	bucket, address := bucketWithFailure(t), freeport.Must(t)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan int)
	go func() {
		ended <- runWith(ctx, Process{Out: io.Discard, Err: io.Discard}, "--bucket", bucket, "--listen", address)
	}()
	defer func() {
		stop()
		<-ended
	}()
	config, err := pgx.ParseConfig("postgres://ann@" + address + "/shop")
	if err != nil {
		t.Fatal(err)
	}
	var notices []string
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { notices = append(notices, n.Severity+" "+n.Message) }
	var conn *pgx.Conn
	tier.Wait(t, "the server to listen", func() bool {
		conn, err = pgx.ConnectConfig(ctx, config)
		return err == nil
	})
	defer conn.Close(ctx)
	// The second execution reuses the prepared statement.
	for _, mode := range []pgx.QueryExecMode{
		pgx.QueryExecModeSimpleProtocol, pgx.QueryExecModeCacheStatement, pgx.QueryExecModeCacheStatement,
	} {
		notices = nil
		var ratio int
		if err := conn.QueryRow(ctx, "select r from j.ratios", mode).Scan(&ratio); err != nil {
			t.Fatal(err)
		}
		if len(notices) != 1 || notices[0] != "WARNING "+omission {
			t.Errorf("%v: got the notices %q", mode, notices)
		}
	}
}
