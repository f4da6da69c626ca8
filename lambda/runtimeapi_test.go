package lambda_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// runtimeAPI is the part of Lambda that a function's process asks for work. Tests use it where they need
// exact deadlines and signals; the emulator of AWS has neither.
type runtimeAPI struct {
	*httptest.Server
	invocations chan *invocation

	mu      sync.Mutex
	count   int
	running map[string]*invocation
	// qualifier follows functionARN in the next invocations, as in ":wake".
	qualifier string
}

const functionARN = "arn:aws:lambda:us-east-1:123456789012:function:job"

type invocation struct {
	id        string
	payload   string
	qualifier string
	deadline  time.Time
	done      chan answer // has room for the only answer
}

// answer is the reply of an invocation, or the error that the function has reported.
type answer struct {
	reply  string
	failed functionError
}

type functionError struct {
	Type    string `json:"errorType"`
	Message string `json:"errorMessage"`
}

func startRuntimeAPI(t *testing.T) *runtimeAPI {
	a := &runtimeAPI{invocations: make(chan *invocation), running: map[string]*invocation{}}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /2018-06-01/runtime/invocation/next", a.next)
	mux.HandleFunc("POST /2018-06-01/runtime/invocation/{id}/{outcome}", a.end)
	// The client library registers itself as an extension, so that Lambda sends SIGTERM.
	mux.HandleFunc("POST /2020-01-01/extension/register", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Lambda-Extension-Identifier", "1")
	})
	mux.HandleFunc("GET /2020-01-01/extension/event/next", func(_ http.ResponseWriter, r *http.Request) {
		<-r.Context().Done()
	})
	a.Server = httptest.NewServer(mux)
	t.Cleanup(func() {
		a.CloseClientConnections()
		a.Close()
	})
	return a
}

// invoke waits until the function asks for work, and returns its answer. ok is false if there is none
// within the timeout.
func (a *runtimeAPI) invoke(payload string, timeout time.Duration) (got answer, ok bool) {
	a.mu.Lock()
	a.count++
	i := &invocation{
		id:        fmt.Sprint("request-", a.count),
		payload:   payload,
		qualifier: a.qualifier,
		deadline:  time.Now().Add(timeout),
		done:      make(chan answer, 1),
	}
	a.mu.Unlock()
	select {
	case a.invocations <- i:
	case <-time.After(tier.Timeout):
		return answer{failed: functionError{Message: "the function has not asked for work"}}, true
	}
	select {
	case got = <-i.done:
		return got, true
	case <-time.After(timeout):
		return answer{}, false
	}
}

func (a *runtimeAPI) next(w http.ResponseWriter, r *http.Request) {
	select {
	case i := <-a.invocations:
		a.mu.Lock()
		a.running[i.id] = i
		a.mu.Unlock()
		w.Header().Set("Lambda-Runtime-Aws-Request-Id", i.id)
		w.Header().Set("Lambda-Runtime-Invoked-Function-Arn", functionARN+i.qualifier)
		w.Header().Set("Lambda-Runtime-Deadline-Ms", fmt.Sprint(i.deadline.UnixMilli()))
		_, _ = io.WriteString(w, i.payload) // without it, the invocation times out
	case <-r.Context().Done():
	}
}

func (a *runtimeAPI) end(w http.ResponseWriter, r *http.Request) {
	a.mu.Lock()
	i := a.running[r.PathValue("id")]
	delete(a.running, r.PathValue("id"))
	a.mu.Unlock()
	body, err := io.ReadAll(r.Body)
	if i == nil || err != nil {
		http.Error(w, "no such invocation", http.StatusBadRequest)
		return
	}
	got := answer{reply: string(body)}
	if r.PathValue("outcome") == "error" {
		got.reply = ""
		if err := json.Unmarshal(body, &got.failed); err != nil {
			got.failed = functionError{"invalid JSON", string(body)}
		}
	}
	w.WriteHeader(http.StatusAccepted)
	i.done <- got
}
