// Package registrytest runs franz-go's fake schema registry with fault injection, for tests.
package registrytest

import (
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/registry"
)

// Server is an in-process schema registry. It does not check compatibility between versions.
type Server struct {
	URL string

	t                testing.TB
	requests, status atomic.Int64
	fake             *srfake.Registry
}

// New starts a registry that stops at the end of the test.
func New(t testing.TB) *Server {
	fake := srfake.New(srfake.WithGlobalCompat(sr.CompatNone))
	t.Cleanup(fake.Close)
	s := &Server{URL: fake.URL(), t: t, fake: fake}
	fake.Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
		s.requests.Add(1)
		status := int(s.status.Load())
		if status != 0 {
			w.WriteHeader(status)
		}
		return status != 0
	})
	return s
}

// Client returns a new client with an empty cache.
func (s *Server) Client() *registry.Client { return &registry.Client{URL: s.URL} }

// Add adds a version to a subject and returns the schema's id.
func (s *Server) Add(subject string, v registry.Schema) formats.SchemaID {
	id, _, err := s.fake.RegisterSchema(subject, sr.Schema{Schema: v.Text, Type: v.Type, References: v.References})
	if err != nil {
		s.t.Fatal(err)
	}
	return formats.SchemaID{Number: id}
}

// Reset forgets all schemas, so that their ids are reused.
func (s *Server) Reset() { s.fake.Reset() }

// Fail makes every request fail with an HTTP status, until it is called with 0.
func (s *Server) Fail(status int) { s.status.Store(int64(status)) }

// Requests returns the number of requests received.
func (s *Server) Requests() int { return int(s.requests.Load()) }
