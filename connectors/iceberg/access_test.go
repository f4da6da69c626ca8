package iceberg

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/glue"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/testutil/awstest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

// TestRESTAccess puts gateways with the behavior of other catalogs in front of one server.
func TestRESTAccess(t *testing.T) {
	moto, server := startS3(t), servertest.StartIcebergCatalog(t, "s3://lake")
	for name, test := range map[string]func(t *testing.T, moto, server string){
		"token":              testToken,
		"OAuth":              testOAuth,
		"vended credentials": testVendedCredentials,
		"old server":         testOldServer,
		"S3 Tables":          testS3Tables,
	} {
		t.Run(name, func(t *testing.T) { test(t, moto, server) })
	}
}

func bearer(valid *atomic.Value) middleware {
	return func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.Header.Get("Authorization") != fmt.Sprint("Bearer ", valid.Load()) {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	}
}

// A wrong token stops the job, but a token that is rotated does not.
func testToken(t *testing.T, _, server string) {
	var valid atomic.Value
	schema, file := schemaOf(t, "k int64"), filepath.Join(t.TempDir(), "token")
	c := &testCatalog{Catalog: REST{URL: gateway(t, server, bearer(&valid)), TokenFile: file}}
	s := c.sink(t, "token.t")
	expectInvalid(t, check(t, s, connectors.InspectRequest{Schema: schema}), file)
	must(t, os.WriteFile(file, []byte("wrong"), 0o600))
	expectInvalid(t, check(t, s, connectors.InspectRequest{Schema: schema}), "token_file")
	for n, token := range []string{"first", "second"} {
		valid.Store(token)
		must(t, os.WriteFile(file, []byte(token+"\n"), 0o600))
		must(t, check(t, s, connectors.InspectRequest{Schema: schema}))
		publish(t, s, uint64(n+1), schema, fmt.Sprint(n))
	}
	expect(t, s.Table, "0", "1")
}

func testOAuth(t *testing.T, _, server string) {
	var valid atomic.Value
	valid.Store("granted")
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.FormValue("client_secret") != "right" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		fmt.Fprint(w, `{"access_token": "granted", "expires_in": 3600}`)
	}))
	defer provider.Close()
	check := func(secret string) error {
		c := &testCatalog{Catalog: REST{URL: gateway(t, server, bearer(&valid)),
			OAuth: &OAuth{TokenURL: provider.URL, ClientID: "job", ClientSecret: secret}}}
		return check(t, c.sink(t, "oauth.t"), connectors.InspectRequest{Schema: schemaOf(t, "k int64")})
	}
	expectInvalid(t, check(""), "client secret")
	expectInvalid(t, check("wrong"), "401")
	must(t, check("right"))
}

// amend passes a request on, and adds fields to a successful response.
func amend(w http.ResponseWriter, r *http.Request, next http.Handler, fields map[string]any) {
	response, stored := httptest.NewRecorder(), map[string]json.RawMessage{}
	next.ServeHTTP(response, r)
	w.WriteHeader(response.Code)
	if response.Code != http.StatusOK || json.Unmarshal(response.Body.Bytes(), &stored) != nil {
		_, _ = response.Body.WriteTo(w) // the client reports a failure
		return
	}
	for name, value := range stored {
		if fields[name] == nil {
			fields[name] = value
		}
	}
	_ = json.NewEncoder(w).Encode(fields)
}

// watchS3 returns a function that lists how the requests to S3 have been signed, as "KEY REGION METHOD".
func watchS3(t *testing.T, moto string) func() []string {
	var mu sync.Mutex
	seen := map[string]bool{}
	t.Setenv("AWS_ENDPOINT_URL_S3", gateway(t, moto, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		_, credential, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
		scope, method := strings.Split(credential+"//", "/"), r.Method
		if r.URL.Query().Has("prefix") {
			method = "LIST"
		}
		mu.Lock()
		seen[scope[0]+" "+scope[2]+" "+method] = true
		mu.Unlock()
		next.ServeHTTP(w, r)
	}))
	return func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Sorted(maps.Keys(seen))
	}
}

// A catalog vends keys, but leaves the region and the endpoint to the process.
func testVendedCredentials(t *testing.T, moto, server string) {
	requests, schema := watchS3(t, moto), schemaOf(t, "k int64")
	address := gateway(t, server, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		amend(w, r, next, map[string]any{"storage-credentials": []any{map[string]any{"prefix": "s3://lake",
			"config": map[string]string{"s3.access-key-id": "VENDED", "s3.secret-access-key": "secret"}}}})
	})
	c := &testCatalog{Catalog: REST{URL: address}}
	s := c.checked(t, "vended.t", schema)
	publish(t, s, 1, schema, "1")
	expect(t, s.Table, "1")
	want := []string{"VENDED eu-central-1 GET", "VENDED eu-central-1 PUT"}
	if got := requests(); !slices.Equal(got, want) {
		t.Errorf("S3 has received %q, want %q", got, want)
	}
}

// Before Iceberg 1.9, a server accepts only one ID in an update that removes snapshots.
func testOldServer(t *testing.T, _, server string) {
	address := gateway(t, server, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		var commit struct {
			Updates []struct {
				IDs []int64 `json:"snapshot-ids"`
			}
		}
		_ = json.Unmarshal(peek(r), &commit) // other requests have no updates
		for _, u := range commit.Updates {
			if len(u.IDs) > 1 {
				w.WriteHeader(http.StatusBadRequest)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
	c := &testCatalog{Catalog: REST{URL: address}}
	schema := schemaOf(t, "k int64")
	s := c.checked(t, "old.t", schema)
	publish(t, s, 1, schema, "1")
	publish(t, s, 2, schema, "2")
	s.KeepSnapshots = time.Nanosecond
	publish(t, s, 3, schema, "3")
	if len(load(t, s.Table).Snapshots()) != 1 {
		t.Error("the snapshots have not expired")
	}
}

const tableBucket = "arn:aws:s3tables:us-west-2:123456789012:bucket/shop"

// s3Tables imitates the documented behavior of the Iceberg endpoint of S3 Tables.
func s3Tables(w http.ResponseWriter, r *http.Request, next http.Handler) {
	var create struct {
		Location    string
		StageCreate bool `json:"stage-create"`
	}
	_ = json.Unmarshal(peek(r), &create) // other requests have neither
	prefix := url.QueryEscape(tableBucket)
	path, hasPrefix := strings.CutPrefix(r.URL.EscapedPath(), "/iceberg/v1/"+prefix)
	switch {
	case !isSigned(r, "us-west-2", "s3tables"):
		w.WriteHeader(http.StatusForbidden)
	case path == "/iceberg/v1/config" && r.URL.Query().Get("warehouse") == tableBucket:
		fmt.Fprintf(w, `{"defaults": {"prefix": %q}, "overrides": {}}`, prefix)
	case !hasPrefix || create.Location != "" || create.StageCreate:
		w.WriteHeader(http.StatusBadRequest)
	default:
		r.URL = &url.URL{Path: "/v1" + path}
		next.ServeHTTP(w, r)
	}
}

// isSigned checks the Signature Version 4 in a request's header. It shares no code with the SDK.
func isSigned(r *http.Request, region, service string) bool {
	header, stamp := r.Header.Get("Authorization"), r.Header.Get("X-Amz-Date")
	_, names, _ := strings.Cut(header, "SignedHeaders=")
	names, _, _ = strings.Cut(names, ",")
	r.Header.Set("Host", r.Host)
	// Except for S3, the path is escaped twice.
	request := r.Method + "\n" + strings.ReplaceAll(r.URL.EscapedPath(), "%", "%25") + "\n" +
		r.URL.Query().Encode() + "\n"
	for name := range strings.SplitSeq(names, ";") {
		request += name + ":" + r.Header.Get(name) + "\n"
	}
	request += fmt.Sprintf("\n%s\n%x", names, sha256.Sum256(peek(r)))
	scope := []string{stamp[:min(8, len(stamp))], region, service, "aws4_request"}
	key := []byte("AWS4" + awstest.SecretKey)
	for _, part := range append(scope, fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", stamp, strings.Join(scope, "/"),
		sha256.Sum256([]byte(request)))) {
		h := hmac.New(sha256.New, key)
		h.Write([]byte(part))
		key = h.Sum(nil)
	}
	return strings.HasSuffix(header, fmt.Sprintf("Signature=%x", key)) &&
		r.Header.Get("X-Amz-Security-Token") == awstest.SessionToken
}

// A table bucket is in another region than the process. It allows neither listing nor deleting objects, and
// maintains its tables itself.
func testS3Tables(t *testing.T, moto, server string) {
	t.Setenv("AWS_ENDPOINT_URL_S3TABLES", gateway(t, server, s3Tables))
	c := &testCatalog{Catalog: S3Tables{tableBucket},
		pyiceberg: map[string]string{"uri": server, "s3.endpoint": moto, "s3.region": testRegion}}
	requests, schema, s := watchS3(t, moto), schemaOf(t, "k int64; v int64"), c.sink(t, "managed.t", "k")
	s.URL = "s3://lake/elsewhere"
	expectInvalid(t, check(t, s, connectors.InspectRequest{Schema: schema}), "remove url")
	s.URL, s.KeepSnapshots = "", time.Nanosecond
	must(t, check(t, s, connectors.InspectRequest{Schema: schema}))
	for n := range 12 {
		publish(t, s, uint64(n+1), schema, fmt.Sprint("0|", n), fmt.Sprint(n+1, "|0"))
	}
	at := load(t, s.Table)
	if len(at.Snapshots()) != 12 || at.Properties()["write.metadata.delete-after-commit.enabled"] != "" {
		t.Errorf("the table has %d snapshots, want 12, and the properties %v", len(at.Snapshots()), at.Properties())
	}
	if got, want := requests(), []string{"ASIATEST us-west-2 PUT"}; !slices.Equal(got, want) {
		t.Errorf("S3 has received %q, want %q", got, want)
	}
	c.expect(t, s.Name, strings.Fields("0|11 1|0 2|0 3|0 4|0 5|0 6|0 7|0 8|0 9|0 10|0 11|0 12|0")...)
}

// A job must stop on the errors that a retry cannot resolve.
func TestGlueRefusals(t *testing.T) {
	var table atomic.Value // the response to GetTable
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Amz-Target") == "AWSGlue.GetDatabase" {
			fmt.Fprint(w, `{"Database": {"Name": "shop"}}`)
			return
		}
		if strings.Contains(table.Load().(string), "__type") {
			w.WriteHeader(http.StatusBadRequest)
		}
		fmt.Fprint(w, table.Load())
	}))
	defer server.Close()
	check := func() error {
		c := &testCatalog{Catalog: glue.Catalog{}}
		return check(t, c.sink(t, "shop.t"), connectors.InspectRequest{Schema: schemaOf(t, "k int64")})
	}
	awstest.Configure(t, "[default]\n"+awstest.Keys, "AWS_ENDPOINT_URL="+server.URL, "AWS_REGION="+testRegion)
	for response, says := range map[string]string{
		`{"__type": "AccessDeniedException", "Message": "no glue:GetTable"}`: "no glue:GetTable",
		`{"__type": "EntityNotFoundException"}`:                              "url",
		`{"Table": {"Name": "t", "TableType": "EXTERNAL_TABLE"}}`:            "not an Iceberg table",
	} {
		table.Store(response)
		t.Run(says, func(t *testing.T) { expectInvalid(t, check(), says) })
	}
	table.Store(`{"__type": "OperationTimeoutException"}`)
	if err := check(); base.KindOf(err) != base.Retry {
		t.Errorf("got the error %v, want a transient one", err)
	}
	awstest.Configure(t, "[default]\n"+awstest.Keys)
	expectInvalid(t, check(), "AWS_REGION")
}

func TestConnectingCanBeCanceled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		cancel()
		<-r.Context().Done()
	}))
	defer server.Close()
	s := (&testCatalog{Catalog: REST{URL: server.URL}}).sink(t, "shop.t")
	if err := s.Probe(ctx, connectors.Env{}); err == nil || !strings.Contains(err.Error(), "canceled") {
		t.Errorf("got the error %v, want a cancellation", err)
	}
}

func TestOnlyAFailingCatalogIsTransient(t *testing.T) {
	for status, transient := range map[int]bool{408: true, 429: true, 502: true, 503: true, 403: false, 404: false, 501: false} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "<html>from a proxy</html>", status)
		}))
		err := (&testCatalog{Catalog: REST{URL: server.URL}}).sink(t, "shop.t").Probe(t.Context(), connectors.Env{})
		server.Close()
		if err == nil || connectors.IsTransient(err) != transient {
			t.Errorf("status %d: got the error %v, want a transient one: %t", status, err, transient)
		}
	}
}
