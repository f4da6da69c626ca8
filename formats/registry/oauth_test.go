package registry_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/sabot-stream/sabot/formats/registry"
)

func TestOAuth(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch {
		case r.FormValue("client_secret") == "hunter2":
			fmt.Fprint(w, `{"access_token": "granted"}`)
		case r.Header.Get("Authorization") == "Bearer granted":
			fmt.Fprint(w, "[7]")
		default:
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	defer server.Close()
	c := registry.Client{URL: server.URL, OAuth: &registry.OAuth{TokenURL: server.URL, ClientID: "a", ClientSecret: "hunter2"}}
	if versions, err := c.Versions(t.Context(), "orders"); err != nil || fmt.Sprint(versions) != "[7]" {
		t.Errorf("versions %v, %v, want [7]", versions, err)
	}
}
