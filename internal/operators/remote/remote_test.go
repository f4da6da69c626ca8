package remote

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/arrow/types"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

type transportFunc func(*httptest.ResponseRecorder)

func (f transportFunc) RoundTrip(*http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	f(w)
	return w.Result(), nil
}

// The header also applies to the requests that are already waiting for the rate limit.
func TestRetryAfterDelaysAllRequests(t *testing.T) {
	var arguments []string
	for _, v := range []string{"1", "2", "3"} {
		arguments = append(arguments, string(types.AppendElement(nil, types.JSON, types.Value{Bytes: v})))
	}
	for header, want := range map[string]time.Duration{
		"20":                            20 * time.Second,
		"Sat, 01 Jan 2000 00:00:30 GMT": 30 * time.Second, // synctest starts at midnight
		"86400":                         maxRetryAfter,
		"soon":                          time.Second,
	} {
		synctest.Test(t, func(t *testing.T) {
			f, err := New(Options{URL: "http://model", Spacing: time.Second})
			if err != nil {
				t.Fatal(err)
			}
			var requests atomic.Int64
			began := time.Now()
			f.client.Transport = transportFunc(func(w *httptest.ResponseRecorder) {
				if requests.Add(1) == 1 {
					synctest.Wait()
					w.Header().Set("Retry-After", header)
					w.WriteHeader(http.StatusTooManyRequests)
				} else if got := time.Since(began); got < want || got > want+2*time.Second {
					t.Errorf("Retry-After %s: a request follows after %s, want %s", header, got, want)
				}
				w.Body.WriteString("1")
			})
			if _, err := f.Call(t.Context(), arguments); err != nil || requests.Load() != 4 {
				t.Errorf("Retry-After %s: %d requests and the error %v, want 4", header, requests.Load(), err)
			}
		})
	}
}
