// Package s3test serves a bucket from memory through the S3 protocol, behind a model of the
// network.
package s3test

import (
	"fmt"
	"io"
	"log"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/sabot-stream/sabot/internal/testutil/fault"
)

// Bucket is the name of the server's only bucket.
const Bucket = "sabot"

// Server is a running server.
type Server struct {
	*fault.Network
	Endpoint string
}

// Start starts a server, which stops at the end of the test.
func Start(t testing.TB, m fault.Model) *Server {
	t.Helper()
	objects := s3mem.New()
	if err := objects.CreateBucket(Bucket); err != nil {
		t.Fatal(err)
	}
	network := fault.NewNetwork(m)
	server := httptest.NewUnstartedServer(network.Handler(gofakes3.New(objects).Server()))
	server.Config.ErrorLog = log.New(io.Discard, "", 0) // clients abandon requests
	server.Start()
	t.Cleanup(func() {
		server.CloseClientConnections() // ends the requests that are never answered
		server.Close()
	})
	return &Server{network, server.URL}
}

// URL returns the URL of a path in the bucket. It needs no credentials.
func (s *Server) URL(path string) string {
	return fmt.Sprintf("s3://%s/%s?endpoint=%s&path_style=true&anonymous=true", Bucket, path, url.QueryEscape(s.Endpoint))
}
