package s3_test

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/miniotest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/s3"
	"github.com/sabot-stream/sabot/objstore/storetest"
)

// versitygw starts the S3 gateway of the Versity project on a folder and returns its URL.
// SABOT_VERSITYGW is the path of the program; the default is the one that `make versitygw` builds.
//
// It puts the test in the full tier.
func versitygw(t *testing.T) string {
	t.Helper()
	tier.Full(t)
	program := os.Getenv("SABOT_VERSITYGW")
	if program == "" {
		program = filepath.Join("..", "..", ".tools", "versitygw")
		if _, err := os.Stat(program); err != nil {
			t.Fatal("versitygw is not installed: `make versitygw` builds it, or set SABOT_VERSITYGW to its path")
		}
	}
	addr := freeport.Must(t)
	cmd := exec.Command(program, "--port", addr, "--health", "/health", "--quiet", "posix", t.TempDir())
	cmd.Env = append(os.Environ(), "ROOT_ACCESS_KEY="+miniotest.User, "ROOT_SECRET_KEY="+miniotest.Password)
	cmd.Stderr = os.Stderr // shows why it does not start
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it has no state worth saving
		_ = cmd.Wait()
	})
	tier.Wait(t, "versitygw to start", func() bool {
		r, err := http.Get("http://" + addr + "/health")
		return err == nil && r.Body.Close() == nil
	})
	return "http://" + addr
}

func TestConformanceOnVersitygw(t *testing.T) {
	url := versitygw(t)
	open := func(t *testing.T, prefix string) *s3.Bucket {
		b, err := s3.Open(s3.Options{Bucket: "sabot", Prefix: prefix, Endpoint: url, PathStyle: true,
			Credentials: credentials.NewStaticV4(miniotest.User, miniotest.Password, "")})
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	if err := open(t, "").Create(context.Background()); err != nil {
		t.Fatal(err)
	}
	var n atomic.Int64
	storetest.Run(t, func(t *testing.T) objstore.Bucket { return open(t, fmt.Sprintf("part/%d", n.Add(1))) })
}
