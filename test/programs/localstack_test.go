package programs

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/sabot-stream/sabot/internal/testutil/doctest"
	"github.com/sabot-stream/sabot/internal/testutil/miniotest"
	"github.com/sabot-stream/sabot/internal/testutil/oracle"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/testcache"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/s3"
)

// emulator returns the path of AWS's Runtime Interface Emulator: SABOT_RIE, or the binary that make
// rie has built.
func emulator(t *testing.T) string {
	t.Helper()
	tier.Full(t)
	at := os.Getenv("SABOT_RIE")
	if at == "" {
		at = "../../.tools/aws-lambda-rie"
	}
	at, err := filepath.Abs(at)
	if err == nil {
		_, err = os.Stat(at)
	}
	if err != nil {
		t.Fatal("there is no emulator of AWS Lambda: make rie builds it, or SABOT_RIE names it")
	}
	return at
}

// startLocalStack runs a job in the local stack until the test ends, and returns its folders and
// the URL of its SQL server. env has further variables for localstack/up.
func startLocalStack(t *testing.T, job string, env ...string) (input, output *s3.Bucket, sqlURL string) {
	t.Helper()
	rie := emulator(t)
	if miniotest.Binary() == "" {
		t.Fatal("there is no MinIO: make minio installs it, or SABOT_MINIO names it")
	}
	testcache.Files(t, "localstack/up", "Makefile", "testdata", "examples/flights")
	testcache.Sources(t, ".", "./localstack", "./cmd/sabot", "./lambda/bootstrap", "./examples/flights")
	prebuild(t, "sabot")
	up := exec.Command("../../localstack/up")
	up.Env = append(os.Environ(), "EVERY=1", "JOB="+job, "SABOT_RIE="+rie, "SABOT_MINIO="+miniotest.Binary())
	up.Env = append(up.Env, env...)
	up.Stderr = t.Output()
	out, err := up.StdoutPipe()
	if err == nil {
		err = up.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(up.Process.Signal(syscall.SIGINT), up.Wait()); err != nil {
			t.Errorf("after an interrupt, the local stack ended with %v", err)
		}
	})
	at := map[string]string{}
	for s := bufio.NewScanner(out); at["EVERY"] == "" && s.Scan(); {
		name, value, _ := strings.Cut(s.Text(), "=")
		at[name] = value
	}
	open := func(url string) *s3.Bucket {
		name, prefix, _ := strings.Cut(strings.TrimPrefix(url, "s3://"), "/")
		b, err := s3.Open(s3.Options{Bucket: name, Prefix: prefix, Endpoint: at["AWS_ENDPOINT_URL"], PathStyle: true,
			Credentials: credentials.NewStaticV4(at["AWS_ACCESS_KEY_ID"], at["AWS_SECRET_ACCESS_KEY"], "")})
		if err != nil {
			t.Fatalf("%v\nthe local stack has printed %v", err, at)
		}
		t.Cleanup(func() { b.Close() })
		return b
	}
	return open(at["INPUT"]), open(at["OUTPUT"]), at["SQL"]
}

// A file that is put into the local stack's input comes out aggregated.
func TestLocalStack(t *testing.T) {
	input, output, _ := startLocalStack(t, "")
	flights, err := os.ReadFile(slice)
	if err != nil {
		t.Fatal(err)
	}
	if err := input.Put(t.Context(), "flights.parquet", flights); err != nil {
		t.Fatal(err)
	}
	want := oracle.Hourly(oracle.Closed(mustFlights(t, slice)))
	differ := ""
	tier.Wait(t, "the output to match brute force", func() bool {
		got, err := oracle.Published(download(t, output))
		if err != nil {
			t.Fatal(err)
		}
		differ = oracle.Diff(want, got)
		return differ == ""
	}, func() string { return differ })
}

// As a function, the tutorial's job publishes the same rows as on the command line.
func TestTutorialInLocalStack(t *testing.T) {
	tier.Full(t)
	setup := doctest.Setup{Path: []string{filepath.Dir(built(t, "sabot"))}}
	shop := doctest.Read(t, tier.Root(), "docs/start/getting-started.md").Sections[0].Run(t, setup) + "/shop"
	input, output, _ := startLocalStack(t, shop+"/sales.sql")
	for _, name := range []string{"monday.jsonl", "tuesday.jsonl"} {
		orders, err := os.ReadFile(shop + "/in/" + name)
		if err != nil {
			t.Fatal(err)
		}
		if err := input.Put(t.Context(), name, orders); err != nil {
			t.Fatal(err)
		}
	}
	rows := func(folder string) (string, error) {
		query := "select * from '" + folder + "/*.parquet' order by 1, 2, 3"
		out, err := exec.Command(built(t, "sabot"), "sql", "-c", query).CombinedOutput()
		return string(out), err
	}
	want, err := rows(shop + "/out")
	if err != nil {
		t.Fatal(err, want)
	}
	got := ""
	tier.Wait(t, "the function's output", func() bool {
		got, err = rows(download(t, output)) // fails until the first file is published
		return err == nil && got == want
	}, func() string { return got })
}

// The schedule never fires, so only the reader can have woken the function.
func TestLocalStackServesFreshViews(t *testing.T) {
	tier.Full(t)
	t.Setenv("SABOT_PARAM", "")
	const script = `CREATE TABLE orders (n int) WITH (connector = 'file', url = 's3://sabot/input/*.csv', watch = '1s');
		CREATE MATERIALIZED VIEW total AS SELECT sum(n) FROM orders`
	job := filepath.Join(t.TempDir(), "shop.sql")
	if err := os.WriteFile(job, []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}
	input, _, url := startLocalStack(t, job, "EVERY=3600", "LATENCY=s3")
	for i := 1; i <= 5; i++ {
		if err := input.Put(t.Context(), fmt.Sprint(i, ".csv"), []byte("n\n1\n")); err != nil {
			t.Fatal(err)
		}
		out, err := exec.Command("psql", "-XAtq", "-c", "set max_staleness = 0; table shop.total", url).CombinedOutput()
		if err != nil || string(out) != fmt.Sprintln(i) {
			t.Fatalf("after %d files, psql prints %q, %v", i, out, err)
		}
	}
}

func TestLocalStackLeavesNoSlot(t *testing.T) {
	tier.Full(t)
	db := servertest.StartPostgres(t).Database(t)
	db.Exec("create table orders (id int primary key)")
	const script = `CREATE MIRROR m FROM (connector = 'postgres', url = '${PG}', create = true);
		CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM m.orders`
	job := filepath.Join(t.TempDir(), "shop.sql")
	if err := os.WriteFile(job, []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}
	const objects = `select slot_name from pg_replication_slots union all select pubname from pg_publication
		union all select evtname from pg_event_trigger`
	t.Run("while it runs", func(t *testing.T) {
		startLocalStack(t, job, "SABOT_PARAM=", "PG="+db.URL)
		if len(db.Rows(objects)) == 0 {
			t.Error("the job has created nothing")
		}
	})
	if left := db.Rows(objects); len(left) > 0 {
		t.Errorf("the stack has left %q", left)
	}
}

// download copies the Parquet files of a bucket to a new folder.
func download(t *testing.T, b *s3.Bucket) (folder string) {
	t.Helper()
	folder = t.TempDir()
	for o, err := range b.List(context.Background(), "") {
		if err != nil {
			t.Fatal(err)
		}
		if path.Ext(o.Key) != ".parquet" {
			continue
		}
		data, _, err := b.Get(t.Context(), o.Key)
		if err == nil {
			err = os.WriteFile(filepath.Join(folder, path.Base(o.Key)), data, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return folder
}
