// Package gluetest runs a fake AWS Glue Schema Registry, for tests.
package gluetest

import (
	"crypto/md5"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/registry/glue"
)

// Server has one registry, whatever its name. Like Glue, it reports a new version as PENDING at first,
// and keeps the versions that it rejects.
type Server struct {
	URL string

	mu       sync.Mutex
	versions []*version
	rejects  bool
	failure  string
}

// version has the field names of Glue's responses.
type version struct {
	SchemaVersionID  string `json:"SchemaVersionId"`
	SchemaName       string
	SchemaDefinition string
	DataFormat       string
	Status           string
	VersionNumber    int

	id       formats.SchemaID
	rejected bool
}

// request has the fields of all requests.
type request struct {
	version
	SchemaID            struct{ SchemaName string } `json:"SchemaId"`
	SchemaVersionNumber struct{ VersionNumber int }
}

// New starts a registry that stops at the end of the test. It sets AWS credentials in the environment.
func New(t testing.TB) *Server {
	t.Setenv("AWS_ACCESS_KEY_ID", "testing")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "testing")
	s := &Server{}
	server := httptest.NewServer(http.HandlerFunc(s.serve))
	t.Cleanup(server.Close)
	s.URL = server.URL
	return s
}

// Client returns a new client with an empty cache.
func (s *Server) Client() *glue.Registry { return &glue.Registry{Region: "eu-west-1", Endpoint: s.URL} }

// Add adds a version in the format AVRO, PROTOBUF or JSON to a schema, and returns its id.
func (s *Server) Add(name, format, text string) formats.SchemaID {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.add(name, format, text)
	v.Status = "AVAILABLE"
	return v.id
}

// Reject makes all further versions incompatible.
func (s *Server) Reject() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rejects = true
}

// Fail makes every request fail with an error code, until it is called with "".
func (s *Server) Fail(code string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failure = code
}

func (s *Server) add(name, format, text string) *version {
	id := formats.SchemaID{UUID: md5.Sum([]byte(name + text))}
	v := &version{id.String(), name, text, format, "PENDING", 1, id, s.rejects}
	if latest := s.find(func(v *version) bool { return v.SchemaName == name }); latest != nil {
		v.VersionNumber = latest.VersionNumber + 1
	}
	s.versions = append(s.versions, v)
	return v
}

// find returns the newest version that matches, or nil.
func (s *Server) find(matches func(*version) bool) *version {
	for _, v := range slices.Backward(s.versions) {
		if matches(v) {
			return v
		}
	}
	return nil
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var in request
	var v *version
	code := s.failure
	if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
		code = "InvalidInputException"
	}
	if code == "" {
		v, code = s.apply(strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "AWSGlue."), in), "EntityNotFoundException"
	}
	if v == nil {
		w.WriteHeader(http.StatusBadRequest)
		_ = json.NewEncoder(w).Encode(map[string]string{"__type": code, "Message": code}) // the client reports it
		return
	}
	_ = json.NewEncoder(w).Encode(v) // the client reports it
}

// apply runs an operation, and returns nil if something is not found.
func (s *Server) apply(operation string, in request) *version {
	name, number := in.SchemaID.SchemaName, in.SchemaVersionNumber.VersionNumber
	switch operation {
	case "CreateSchema":
		return s.add(in.SchemaName, in.DataFormat, in.SchemaDefinition)
	case "RegisterSchemaVersion":
		if latest := s.find(func(v *version) bool { return v.SchemaName == name }); latest != nil {
			return s.add(name, latest.DataFormat, in.SchemaDefinition)
		}
	case "GetSchemaByDefinition":
		return s.find(func(v *version) bool { return v.SchemaName == name && v.SchemaDefinition == in.SchemaDefinition })
	case "GetSchemaVersion":
		v := s.find(func(v *version) bool {
			if in.SchemaVersionID != "" {
				return v.SchemaVersionID == in.SchemaVersionID
			}
			return v.SchemaName == name && (number == 0 || v.VersionNumber == number)
		})
		if v == nil || v.Status != "PENDING" {
			return v
		}
		pending := *v
		v.Status = "AVAILABLE"
		if v.rejected {
			v.Status = "FAILURE"
		}
		return &pending
	}
	return nil
}
