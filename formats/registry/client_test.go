package registry_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/registry"
	"github.com/sabot-stream/sabot/formats/registry/registrytest"
	"github.com/sabot-stream/sabot/internal/base"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestVersions(t *testing.T) {
	server := registrytest.New(t)
	first := registry.Schema{Type: registry.Avro, Text: `"string"`}
	id := server.Add("a/b", first)
	c := server.Client()
	if again, err := c.Register(t.Context(), "a/b", first); err != nil || again != id {
		t.Errorf("the same schema gets the id %d (%v), want %d", again, err, id)
	}
	second, err := c.Register(t.Context(), "a/b", registry.Schema{Type: registry.Avro, Text: `"long"`})
	if err != nil {
		t.Fatal(err)
	}
	latest, err := c.Latest(t.Context(), "a/b")
	if err != nil || latest.ID != second || latest.Text != `"long"` {
		t.Errorf("the latest version is %+v (%v)", latest, err)
	}
	if versions, err := c.Versions(t.Context(), "a/b"); err != nil || fmt.Sprint(versions) != "[1 2]" {
		t.Errorf("the versions are %v (%v)", versions, err)
	}
	if _, err := c.ByID(t.Context(), formats.SchemaID{Number: 99}); !errors.Is(err, registry.ErrNotFound) {
		t.Errorf("an unknown id gives %v", err)
	}
}

// Many readers that start together ask for a schema once.
func TestConcurrentLookupsAreCoalesced(t *testing.T) {
	server := registrytest.New(t)
	id := server.Add("s", registry.Schema{Type: registry.Avro, Text: `"string"`})
	c := server.Client()
	var all sync.WaitGroup
	for range 100 {
		all.Go(func() {
			if s, err := c.ByID(t.Context(), id); err != nil || s.ID != id {
				t.Errorf("schema %+v (%v)", s, err)
			}
		})
	}
	all.Wait()
	if n := server.Requests(); n != 1 {
		t.Errorf("100 readers cause %d requests, want 1", n)
	}
}

func TestPassword(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, ok := r.BasicAuth(); (ok && user == "me" && password == "secret") ||
			r.Header.Get("Authorization") == "Bearer secret" {
			fmt.Fprint(w, `{"schema":"x"}`)
			return
		}
		http.Error(w, `{"message":"Unauthorized"}`, http.StatusUnauthorized)
	}))
	defer server.Close()
	path := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(path, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []*registry.Client{
		{URL: server.URL, User: "me", Password: "secret"},
		{URL: server.URL, User: "me", PasswordFile: path},
		{URL: server.URL, Password: "secret"},
	} {
		if _, err := c.ByID(t.Context(), formats.SchemaID{Number: 1}); err != nil {
			t.Error(err)
		}
		if text := fmt.Sprintf("%v %+v %#v", c, c, c); strings.Contains(text, "secret") {
			t.Errorf("the client prints its password: %s", text)
		}
	}
	_, err := (&registry.Client{URL: server.URL, User: "me", Password: "sesame"}).ByID(t.Context(), formats.SchemaID{Number: 1})
	if base.KindOf(err) != base.Invalid || !strings.Contains(err.Error(), `check the user "me"`) ||
		strings.Contains(err.Error(), "sesame") {
		t.Errorf("a wrong password gives %v", err)
	}
	server.Close()
	if _, err := (&registry.Client{URL: server.URL}).ByID(t.Context(), formats.SchemaID{Number: 1}); base.KindOf(err) != base.Retry {
		t.Errorf("without a server the error is %v, want one of kind Retry", err)
	}
}

func TestRedirectKeepsThePassword(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("the request reached another server")
	}))
	defer other.Close()
	moved := httptest.NewServer(http.RedirectHandler(other.URL, http.StatusTemporaryRedirect))
	defer moved.Close()
	c := &registry.Client{URL: moved.URL, Password: "s3cret"}
	if _, err := c.ByID(t.Context(), formats.SchemaID{Number: 1}); base.KindOf(err) != base.Invalid {
		t.Errorf("got %v, want a permanent error", err)
	}
}

func TestPermanentErrors(t *testing.T) {
	for _, body := range []string{"<html>", "[]", `{"schema":"` + strings.Repeat("x", 17<<20) + `"}`} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) }))
		defer server.Close()
		for _, c := range []*registry.Client{{URL: server.URL}, {URL: server.URL, PasswordFile: "missing"}} {
			if _, err := c.ByID(t.Context(), formats.SchemaID{Number: 1}); base.KindOf(err) != base.Invalid {
				t.Errorf("response %.20q: got %v, want a permanent error", body, err)
			}
		}
	}
}
