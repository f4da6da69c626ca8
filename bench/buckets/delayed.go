package buckets

import (
	"encoding/pem"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/sabot-stream/sabot/internal/clock"
)

// Typical latencies of S3 Standard.
const (
	getLatency = 30 * time.Millisecond // also of every other request
	putLatency = 80 * time.Millisecond
)

// StartDelayed serves an in-memory S3 bucket with S3's latency, and returns its URL. It exports
// credentials and a certificate, which it stores in dir, to this process's environment.
//
// It uses TLS because over plain HTTP the client would sign every byte, which it does not on S3.
func StartDelayed(dir string) (bucket string, stop func(), err error) {
	objects := s3mem.New()
	if err := objects.CreateBucket(bucketName); err != nil {
		return "", nil, err
	}
	store := gofakes3.New(objects).Server()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		latency := getLatency
		if r.Method == http.MethodPut {
			latency = putLatency
		}
		if clock.Real().Sleep(r.Context(), latency) != nil {
			panic(http.ErrAbortHandler) // returning would answer with 200
		}
		store.ServeHTTP(w, r)
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0) // killed processes break their connections
	server.StartTLS()
	path := filepath.Join(dir, "certificate.pem")
	err = os.WriteFile(path,
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o644)
	// Without SSL_CERT_DIR, each throttled worker would spend seconds on parsing the system's
	// certificates.
	err = errors.Join(err, os.Setenv("SSL_CERT_FILE", path), os.Setenv("SSL_CERT_DIR", path), exportCredentials())
	if err != nil {
		server.Close()
		return "", nil, err
	}
	return urlOf(server.URL), server.Close, nil
}
