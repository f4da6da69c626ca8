package web

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/base/secret"
	controlpb "github.com/sabot-stream/sabot/internal/control/pb"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/view"
)

// Control is the coordinator of a running job.
type Control interface {
	Status(context.Context, *controlpb.StatusRequest) (*controlpb.StatusReply, error)
	Savepoint(context.Context, *controlpb.SavepointRequest) (*controlpb.SavepointReply, error)
	Rescale(context.Context, *controlpb.RescaleRequest) (*controlpb.RescaleReply, error)
	Drain(context.Context, *controlpb.DrainRequest) (*controlpb.DrainReply, error)
	Stop(context.Context, *controlpb.StopRequest) (*controlpb.StopReply, error)
}

// Options configure a Server.
type Options struct {
	Bucket objstore.Bucket
	URL    string // the bucket's URL, for display
	Job    string // the only job to show; empty: all jobs of the bucket
	// Control returns the coordinator of a job, or nil if this process cannot reach it. It is
	// called for each request, from any goroutine. May be nil.
	Control func(job string) Control
	// Query answers queries over the views of a job. If it is nil, the page says how to get them.
	Query view.QueryFunc
	// ReadToken authorizes reads. If it is unset, only loopback clients may read.
	ReadToken secret.Token
	// ControlToken authorizes actions. If it is unset, actions are disabled.
	ControlToken secret.Token
	Clock        clock.Clock
}

// Server serves the UI and its API. The caller must call Close.
type Server struct {
	opt   Options
	mux   *http.ServeMux
	mu    sync.Mutex
	views map[string]*openView
	plans map[string]cachedPlan
	names jobNames
	cache checkpoint.Cache

	queries chan struct{} // a semaphore
}

// openView is a cached view of a job's latest checkpoint.
type openView struct {
	mu   sync.Mutex
	view *view.View
	at   time.Time // when it was refreshed
}

func (v *openView) close() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.view != nil {
		v.view.Close()
	}
}

// expireView makes the next request read the job's newest checkpoint.
func (s *Server) expireView(job string) {
	s.mu.Lock()
	v := s.views[job]
	s.mu.Unlock()
	if v != nil {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.at = time.Time{}
	}
}

// cachedPlan is a decoded plan, keyed by run, term and fingerprint.
type cachedPlan struct {
	key     string
	lineage *lineage
}

// jobNames caches the names of the bucket's jobs.
type jobNames struct {
	mu    sync.Mutex
	names []string
	at    time.Time
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", policy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	s.mux.ServeHTTP(w, r)
}

// policy is the Content Security Policy, which allows only same-origin resources.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; " +
	"font-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// Close closes the views of the jobs' state.
func (s *Server) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range s.views {
		v.close()
	}
	clear(s.views)
}

// checked returns a handler that checks the token and the job's name, and encodes the reply.
func (s *Server) checked(reply func(*http.Request) (any, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		err := s.authorize(r)
		if job := r.PathValue("job"); err == nil && job != "" {
			if err = checkpoint.CheckName(job); err == nil && s.opt.Job != "" && job != s.opt.Job {
				err = notFound("this process serves job %q only", s.opt.Job)
			}
		}
		var body any
		if err == nil {
			body, err = reply(r)
		}
		if err != nil {
			if errors.Is(err, errToken) {
				w.Header().Set("WWW-Authenticate", "Bearer")
			}
			send(w, r, codeOf(err), Failure{err.Error()})
			return
		}
		send(w, r, http.StatusOK, body)
	})
}

// authorize checks the request's bearer token. Any method other than GET needs the control token.
func (s *Server) authorize(r *http.Request) error {
	headers := r.Header.Values("Authorization")
	switch {
	case r.Method != http.MethodGet && !s.opt.ControlToken.Set():
		return forbidden("actions need a control token: start the process with $SABOT_TOKEN")
	case r.Method != http.MethodGet && !s.opt.ControlToken.In(headers):
		return errControlToken
	case r.Method != http.MethodGet, s.opt.ReadToken.In(headers), s.opt.ControlToken.In(headers):
		return nil
	case s.opt.ReadToken.Set():
		return errToken
	case !isLoopback(r):
		return forbidden("without a token, the page can only be read on the machine of the process, at 127.0.0.1 or " +
			"localhost: for remote access, start the process with --http-token-file or $SABOT_HTTP_TOKEN")
	}
	return nil
}

// isLoopback reports whether both the peer address and the Host header are loopback. Checking the
// header prevents DNS rebinding.
func isLoopback(r *http.Request) bool {
	from, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil || !net.ParseIP(from).IsLoopback() {
		return false
	}
	host := r.Host
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	ip := net.ParseIP(host)
	return host == "localhost" || (ip != nil && ip.IsLoopback())
}

// send writes a JSON response. It ignores write errors, which mean that the client has
// disconnected.
func send(w http.ResponseWriter, r *http.Request, code int, body any) {
	w.Header().Set("Content-Type", "application/json")
	if !acceptsGzip(r) {
		w.WriteHeader(code)
		_ = json.NewEncoder(w).Encode(body)
		return
	}
	w.Header().Set("Content-Encoding", "gzip")
	w.WriteHeader(code)
	z, _ := gzip.NewWriterLevel(w, gzip.BestSpeed)
	_ = json.NewEncoder(z).Encode(body)
	_ = z.Close()
}

// failure is an error with the status code of its reply.
type failure struct {
	code int
	text string
}

func (f *failure) Error() string { return f.text }

var (
	errToken = &failure{http.StatusUnauthorized,
		"send the token of --http-token-file or $SABOT_HTTP_TOKEN in the header Authorization: Bearer TOKEN"}
	errControlToken = &failure{http.StatusUnauthorized,
		"the control token is missing or wrong: use the token from --token-file or $SABOT_TOKEN"}
)

func forbidden(text string) error { return &failure{http.StatusForbidden, text} }

func notFound(format string, args ...any) error {
	return &failure{http.StatusNotFound, fmt.Sprintf(format, args...)}
}

// codeOf returns the status code for an error.
func codeOf(err error) int {
	f := (*failure)(nil)
	switch {
	case errors.As(err, &f):
		return f.code
	case errors.Is(err, objstore.ErrNotFound):
		return http.StatusNotFound
	case base.KindOf(err) == base.Invalid:
		return http.StatusBadRequest
	case base.KindOf(err) == base.Retry:
		return http.StatusServiceUnavailable
	}
	return http.StatusInternalServerError
}
