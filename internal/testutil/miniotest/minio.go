// Package miniotest starts MinIO servers for tests.
package miniotest

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// Root credentials of every test server.
const (
	User     = "sabot-test"
	Password = "sabot-test-secret"
)

// Server is a running MinIO.
type Server struct {
	Endpoint string // URL

	t    testing.TB
	dir  string
	addr string
	cmd  *exec.Cmd
}

// Binary returns the path of MinIO from SABOT_MINIO or `make minio`, or "" if it is not installed.
func Binary() string { return tier.Find("SABOT_MINIO", "minio") }

// Start runs an empty server until the test ends. It puts the test in the integration tier.
func Start(t testing.TB) *Server {
	t.Helper()
	tier.Integration(t)
	if Binary() == "" {
		t.Fatal("MinIO is not installed: run make minio, or set SABOT_MINIO")
	}
	s := &Server{t: t, dir: t.TempDir(), addr: freeport.Must(t)}
	s.Endpoint = "http://" + s.addr
	s.Resume()
	t.Cleanup(s.Stop)
	return s
}

// Resume restarts the server with its existing data and waits until it is ready.
func (s *Server) Resume() {
	s.t.Helper()
	s.cmd = exec.Command(Binary(), "server", s.dir, "--address", s.addr, "--quiet")
	s.cmd.Env = append(os.Environ(), "MINIO_ROOT_USER="+User, "MINIO_ROOT_PASSWORD="+Password, "MINIO_CI_CD=1",
		"MINIO_BROWSER=off", "MINIO_UPDATE=off")
	if err := s.cmd.Start(); err != nil {
		s.t.Fatalf("start MinIO: %v", err)
	}
	tier.Wait(s.t, "MinIO to start", func() bool {
		resp, err := http.Get(s.Endpoint + "/minio/health/cluster") // unlike /ready, it waits for IAM
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
}

// Stop kills the server. Acknowledged writes survive.
func (s *Server) Stop() {
	_ = s.cmd.Process.Kill() // it may have exited already
	_ = s.cmd.Wait()         // reports the kill
}

// Freeze suspends the server until Thaw, so that requests hang.
func (s *Server) Freeze() { s.signal(syscall.SIGSTOP) }

// Thaw resumes a frozen server.
func (s *Server) Thaw() { s.signal(syscall.SIGCONT) }

func (s *Server) signal(sig syscall.Signal) {
	s.t.Helper()
	if err := s.cmd.Process.Signal(sig); err != nil {
		s.t.Fatalf("signal MinIO: %v", err)
	}
}

// Disk returns the folder in which the server keeps a bucket.
func (s *Server) Disk(bucket string) string { return filepath.Join(s.dir, bucket) }

// Bucket creates a bucket and returns its s3:// URL.
func (s *Server) Bucket(name string) string {
	s.t.Helper()
	c, err := minio.New(s.addr, &minio.Options{Creds: credentials.NewStaticV4(User, Password, "")})
	if err == nil {
		err = c.MakeBucket(context.Background(), name, minio.MakeBucketOptions{})
	}
	if err != nil {
		s.t.Fatalf("create bucket %s: %v", name, err)
	}
	return fmt.Sprintf("s3://%s?endpoint=%s&path_style=true", name, url.QueryEscape(s.Endpoint))
}

// Env returns the environment variables with the server's credentials.
func Env() []string {
	return []string{"AWS_ACCESS_KEY_ID=" + User, "AWS_SECRET_ACCESS_KEY=" + Password, "AWS_REGION=us-east-1"}
}
