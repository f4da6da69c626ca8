// Package invokeapi serves Lambda's Invoke API in front of several copies of AWS's Runtime
// Interface Emulator, each of which runs only one invocation at a time.
package invokeapi

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/sabot-stream/sabot/internal/control/fresh"
)

// Path is where an emulator accepts invocations.
const Path = "/2015-03-31/functions/function/invocations"

// Router passes each request to an idle emulator. If there is none, it throttles the request.
type Router struct {
	mu   sync.Mutex
	idle []string
}

// NewRouter returns a router for the emulators at the given addresses.
func NewRouter(addrs ...string) *Router { return &Router{idle: slices.Clone(addrs)} }

// take returns the idle emulator that was used last, because Lambda prefers warm environments.
func (r *Router) take() (addr string, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	last := len(r.idle) - 1
	if last < 0 {
		return "", false
	}
	addr, r.idle = r.idle[last], r.idle[:last]
	return addr, true
}

func (r *Router) putBack(addr string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.idle = append(r.idle, addr)
}

// ServeHTTP implements http.Handler. It ignores the function's name and the signature.
//
// An emulator cannot tell its function that an alias was invoked. For the alias of readers, the router
// therefore replaces the payload, as the function itself would on AWS.
func (r *Router) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	addr, ok := r.take()
	if !ok {
		w.Header().Set("X-Amzn-Errortype", "TooManyRequestsException")
		http.Error(w, `{"message": "Rate Exceeded."}`, http.StatusTooManyRequests)
		return
	}
	var event io.Reader = req.Body
	if strings.HasSuffix(req.URL.Path, ":"+fresh.WakeAlias+"/invocations") {
		event = strings.NewReader(fresh.WakeEvent)
	}
	body, err := invoke(addr, event)
	r.putBack(addr)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	// The emulator does not mark the errors of a function, and reports a timeout in plain text.
	var failure struct {
		Type    string `json:"errorType"`
		Message string `json:"errorMessage"`
	}
	if json.Unmarshal(body, &failure) != nil {
		failure.Type, failure.Message = "Runtime.Unknown", string(body)
		body, _ = json.Marshal(failure) // strings cannot fail
	}
	if failure.Type != "" {
		w.Header().Set("X-Amz-Function-Error", "Unhandled")
	}
	_, _ = w.Write(body) // the caller may have given up
}

// invoke runs an invocation to its end even if the caller gives up, as Lambda does.
func invoke(addr string, event io.Reader) ([]byte, error) {
	payload, err := io.ReadAll(event)
	if err != nil {
		return nil, err
	}
	response, err := http.Post("http://"+addr+Path, "application/json", bytes.NewReader(payload))
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	return io.ReadAll(response.Body)
}
