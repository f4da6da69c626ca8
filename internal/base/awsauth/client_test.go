package awsauth

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/testutil/awstest"
)

func session(t *testing.T, variables ...string) *Session {
	t.Helper()
	awstest.Configure(t, "[default]\n"+awstest.Keys, variables...)
	s, err := Load(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestEndpointOfGlue(t *testing.T) {
	for _, c := range []struct{ region, endpoint, variables, want string }{
		{"eu-north-1", "", "AWS_REGION=us-east-1", "https://glue.eu-north-1.amazonaws.com"},
		{"cn-north-1", "", "", "https://glue.cn-north-1.amazonaws.com.cn"},
		{"us-gov-west-1", "", "AWS_USE_FIPS_ENDPOINT=true", "https://glue-fips.us-gov-west-1.amazonaws.com"},
		{"us-east-1", "", "AWS_USE_DUALSTACK_ENDPOINT=true", "https://glue.us-east-1.api.aws"},
		{"us-east-1", "", "AWS_ENDPOINT_URL=http://all", "http://all"},
		{"us-east-1", "", "AWS_ENDPOINT_URL=http://all AWS_ENDPOINT_URL_GLUE=http://glue", "http://glue"},
		{"us-east-1", "http://own", "AWS_ENDPOINT_URL_GLUE=http://glue", "http://own"},
	} {
		t.Run(c.want, func(t *testing.T) {
			client, err := session(t, strings.Fields(c.variables)...).Glue(t.Context(), c.region, c.endpoint)
			if err != nil || client.url != c.want {
				t.Errorf("got %+v, %v", client, err)
			}
		})
	}
}

// countingClock counts delays instead of waiting.
type countingClock struct {
	clock.Clock
	delays int
}

func (c *countingClock) Sleep(context.Context, time.Duration) error {
	c.delays++
	return nil
}

func TestCallRetriesTransientErrors(t *testing.T) {
	refuse := func(status int, header, body string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Amzn-Errortype", header)
			http.Error(w, body, status)
		}
	}
	throttle := refuse(400, "", `{"__type": "com.amazonaws.glue#ThrottlingException"}`)
	for _, c := range []struct {
		name      string
		variables string
		fail      http.HandlerFunc
		failures  int32 // before the server recovers
		requests  int32
		code      string // "": the call succeeds
		kind      base.Kind
	}{
		{name: "throttling", fail: throttle, failures: 2, requests: 3},
		{name: "server error", fail: refuse(503, "", "<html>"), failures: 1, requests: 2},
		{name: "expired token", fail: refuse(400, "ExpiredTokenException", ""), failures: 1, requests: 2},
		{name: "broken connection", failures: 1, requests: 2,
			fail: func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }},
		{name: "truncated response", failures: 1, requests: 2,
			fail: func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"Na`) }},
		{name: "lasting throttling", fail: throttle, failures: 9, requests: 3,
			code: "ThrottlingException", kind: base.Retry},
		{name: "more attempts", variables: "AWS_MAX_ATTEMPTS=5", fail: throttle, failures: 4, requests: 5},
		{name: "refusal", fail: refuse(400, "EntityNotFoundException:http://internal/", "{}"), failures: 1, requests: 1,
			code: "EntityNotFoundException"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var requests atomic.Int32
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if !strings.Contains(r.Header.Get("Authorization"), "/eu-north-1/glue/aws4_request") {
					t.Errorf("the request is not signed for Glue: %v", r.Header)
				}
				if got := r.Header.Get("X-Amz-Target"); got != "AWSGlue.Echo" {
					t.Errorf("the target is %q", got)
				}
				body, _ := io.ReadAll(r.Body)
				if requests.Add(1) <= c.failures {
					c.fail(w, r)
					return
				}
				_, _ = w.Write(body)
			}))
			defer server.Close()
			client, err := session(t, strings.Fields(c.variables)...).Glue(t.Context(), "eu-north-1", server.URL)
			if err != nil {
				t.Fatal(err)
			}
			counting := &countingClock{}
			client.clock = counting

			var out struct{ Name string }
			err = client.Call(t.Context(), "Echo", map[string]string{"Name": "t"}, &out)
			if ErrorCode(err) != c.code || base.KindOf(err) != c.kind {
				t.Errorf("got %v of kind %s, want the code %q and the kind %s", err, base.KindOf(err), c.code, c.kind)
			}
			if c.code == "" && (err != nil || out.Name != "t") {
				t.Errorf("got %+v, %v, want the echo", out, err)
			}
			if n := requests.Load(); n != c.requests || counting.delays != int(n)-1 {
				t.Errorf("got %d requests and %d delays, want %d requests", n, counting.delays, c.requests)
			}
		})
	}
}
