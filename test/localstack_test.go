package test

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/sabot-stream/sabot/internal/testutil/miniotest"
	"github.com/sabot-stream/sabot/internal/testutil/oracle"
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
		at = "../.tools/aws-lambda-rie"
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

// A file that is put into the local stack's input comes out aggregated.
func TestLocalStack(t *testing.T) {
	rie := emulator(t)
	if miniotest.Binary() == "" {
		t.Fatal("there is no MinIO: make minio installs it, or SABOT_MINIO names it")
	}
	up := exec.Command("../localstack/up")
	up.Env = append(os.Environ(), "EVERY=1", "SABOT_RIE="+rie, "SABOT_MINIO="+miniotest.Binary())
	up.Stderr = t.Output()
	out, err := up.StdoutPipe()
	if err == nil {
		err = up.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = up.Process.Kill() // it has ended, unless the test failed
		_ = up.Wait()
	}()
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
	flights, err := os.ReadFile(slice)
	if err != nil {
		t.Fatal(err)
	}
	if err := open(at["INPUT"]).Put(t.Context(), "flights.parquet", flights); err != nil {
		t.Fatal(err)
	}
	want := oracle.Hourly(oracle.Closed(mustFlights(t, slice)))
	differ := ""
	tier.Wait(t, "the output to match brute force", func() bool {
		got, err := oracle.Published(download(t, open(at["OUTPUT"])))
		if err != nil {
			t.Fatal(err)
		}
		differ = oracle.Diff(want, got)
		return differ == ""
	}, func() string { return differ })

	if err := up.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	if err := up.Wait(); err != nil {
		t.Errorf("after an interrupt, the local stack ended with %v", err)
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
