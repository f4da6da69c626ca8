package buckets

import (
	"encoding/pem"
	"errors"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"path/filepath"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/objstore"
)

// StartModel serves a bucket behind the model fault.S3, and returns its URL. It stores large packs and a
// certificate in dir, and exports credentials and the certificate to this process's environment.
//
// It uses TLS because over plain HTTP the client would sign every byte, which it does not on S3.
func StartModel(dir string) (bucket string, stop func(), err error) {
	objects := spilling{s3mem.New(), filepath.Join(dir, "packs")}
	if err := os.MkdirAll(objects.dir, 0o755); err != nil {
		return "", nil, err
	}
	if err := objects.CreateBucket(bucketName); err != nil {
		return "", nil, err
	}
	server := httptest.NewUnstartedServer(fault.NewNetwork(fault.S3()).Handler(gofakes3.New(objects).Server()))
	server.Config.ErrorLog = log.New(io.Discard, "", 0) // killed processes break their connections
	server.StartTLS()
	path := filepath.Join(dir, "certificate.pem")
	err = os.WriteFile(path,
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o644)
	// Without SSL_CERT_DIR, each worker would spend CPU time on parsing the system's
	// certificates.
	err = errors.Join(err, os.Setenv("SSL_CERT_FILE", path), os.Setenv("SSL_CERT_DIR", path), exportCredentials())
	if err != nil {
		server.Close()
		return "", nil, err
	}
	stop = func() {
		server.CloseClientConnections() // ends the requests that the model never answers
		server.Close()
		_ = os.RemoveAll(objects.dir) // the caller removes dir in the end
	}
	return urlOf(server.URL), stop, nil
}

// Behind puts a model in front of a bucket, for a job in this process.
func Behind(m fault.Model, bucket objstore.Bucket) objstore.Bucket {
	return fault.NewNetwork(m).Bucket(shared{bucket})
}

// shared makes a local bucket need a lease, like S3.
type shared struct{ objstore.Bucket }

func (shared) Limits() objstore.Limits { return objstore.Limits{} }
