// Package buckets creates the buckets that benchmarks run on.
package buckets

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

const (
	startTimeout   = 30 * time.Second
	bucketName     = "sabot-bench"
	user, password = "sabot-bench", "sabot-bench-secret"
)

// StartMinIO starts a MinIO server with its data under dir, and returns the URL of a new bucket. It
// exports the credentials to this process's environment, so that child processes inherit them. stop
// kills the server but keeps its data.
func StartMinIO(ctx context.Context, program, dir string) (bucket string, stop func(), err error) {
	addr, err := freeport.New()
	if err != nil {
		return "", nil, err
	}
	if err := exportCredentials(); err != nil {
		return "", nil, err
	}
	log, err := os.Create(filepath.Join(dir, "minio.log"))
	if err != nil {
		return "", nil, err
	}
	defer log.Close()
	cmd := exec.Command(program, "server", filepath.Join(dir, "minio"), "--address", addr, "--quiet")
	cmd.Env = append(os.Environ(), "MINIO_ROOT_USER="+user, "MINIO_ROOT_PASSWORD="+password, "MINIO_CI_CD=1",
		"MINIO_BROWSER=off", "MINIO_UPDATE=off")
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return "", nil, fmt.Errorf("start MinIO: %w", err)
	}
	stop = func() {
		_ = cmd.Process.Kill() // it may have exited already
		_ = cmd.Wait()         // reports that it was killed
	}
	bucket = urlOf("http://" + addr)
	if err := create(ctx, bucket); err != nil {
		stop()
		return "", nil, err
	}
	return bucket, stop, nil
}

func exportCredentials() error {
	return errors.Join(os.Setenv("AWS_ACCESS_KEY_ID", user), os.Setenv("AWS_SECRET_ACCESS_KEY", password),
		os.Setenv("AWS_REGION", "us-east-1"))
}

func urlOf(endpoint string) string {
	return fmt.Sprintf("s3://%s?endpoint=%s&path_style=true", bucketName, url.QueryEscape(endpoint))
}

// create creates a bucket, with retries while the server is starting.
func create(ctx context.Context, url string) (err error) {
	bucket, err := bucketurl.Open(ctx, url)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, bucket.Close()) }()
	store, ok := bucket.(interface{ Create(context.Context) error })
	if !ok {
		return nil
	}
	for until := time.Now().Add(startTimeout); ; {
		err := store.Create(ctx)
		if err == nil || time.Now().After(until) {
			return err
		}
		if err := clock.Real().Sleep(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
}

// Within returns the URL of a folder in a bucket.
func Within(bucket, folder string) string {
	path, query, has := strings.Cut(bucket, "?")
	path = strings.TrimSuffix(path, "/") + "/" + folder
	if has {
		path += "?" + query
	}
	return path
}

// SizeOf returns the total size in bytes of the files under dir.
func SizeOf(dir string) (size int64, err error) {
	err = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		if err == nil {
			size += info.Size()
		}
		return err
	})
	return size, err
}
