package fresh

import (
	"context"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/coord"
)

// Term is the coordinator of one term. *coord.Driver implements it.
type Term interface {
	Sync(context.Context, coord.SyncRequest) (coord.SyncReply, error)
}

// Server answers syncs for a process that may lead its job. A request that arrives between two
// terms waits for the next one. The zero value refuses all requests. It is safe for concurrent use.
type Server struct {
	mu      sync.Mutex
	leads   bool
	nonce   string   // empty if the bucket is private, and so has no lease
	term    Term     // nil before the first one
	runs    []string // of its terms; they identify the job if there is no nonce
	changed chan struct{}
}

var errNotLeading = errors.New("it no longer leads the job")

// inProcess has the servers of this process that lead a job, as keys. It is the counterpart of the
// folder of sockets, for programs that both run a job and read its views.
var inProcess sync.Map

// Lead accepts requests with the nonce of the process's lease, until resign is called.
func (s *Server) Lead(nonce string) (resign func()) {
	s.update(func() { s.leads, s.nonce = true, nonce })
	inProcess.Store(s, nil)
	return func() {
		inProcess.Delete(s)
		s.update(func() { s.leads = false })
	}
}

// Begin passes requests to a new term of a run, which may have yet to commit.
func (s *Server) Begin(t Term, run string) {
	s.update(func() {
		s.term = t
		if !slices.Contains(s.runs, run) {
			s.runs = append(s.runs, run)
		}
	})
}

func (s *Server) hasLed(run string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Contains(s.runs, run)
}

func (s *Server) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	if s.changed != nil {
		close(s.changed)
	}
	s.changed = make(chan struct{})
}

// current returns the latest term, which may be nil, and a channel that is closed at the next
// change.
func (s *Server) current(nonce string) (Term, <-chan struct{}, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.leads || subtle.ConstantTimeCompare([]byte(nonce), []byte(s.nonce)) != 1 {
		return nil, nil, errNotLeading
	}
	return s.term, s.changed, nil
}

// serverInProcess returns the server of the job's leader, or nil if that is another process.
func serverInProcess(at health.Location) *Server {
	for key := range inProcess.Range {
		s := key.(*Server)
		_, _, err := s.current(at.Leader.Nonce)
		if err == nil && (at.Leader.Nonce != "" || s.hasLed(at.Run)) {
			return s
		}
	}
	return nil
}

// sync returns within twice the pollTime.
func (s *Server) sync(ctx context.Context, r request) (Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*pollTime)
	defer cancel()
	for {
		t, changed, err := s.current(r.Nonce)
		if err != nil {
			return Reply{}, err
		}
		if t != nil {
			reply, err := t.Sync(ctx, coord.SyncRequest{Wait: pollTime, Edit: r.Edit, Verify: r.Verify, Ticket: r.Ticket,
				Lists: r.Lists, Defaults: r.Defaults, OnlyRequests: r.OnlyRequests})
			if err == nil && reply.Done {
				done := Completed(reply.Manifest)
				done.Skipped, done.Waiting = slices.Sorted(maps.Keys(reply.Skipped)), secret.Redact(reply.Skipped.First())
				done.Delay = secret.Redact(reply.Delay)
				return done, nil
			}
			if err == nil {
				return Reply{Waiting: secret.Redact(reply.Waiting), Ticket: reply.Ticket}, nil
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return Reply{Waiting: "it is starting, or changing its plan", Ticket: r.Ticket}, nil
		}
	}
}

// ServeHTTP handles a POST to Path.
func (s *Server) ServeHTTP(w http.ResponseWriter, post *http.Request) {
	// Anybody can connect, so a body that never arrives must not hold the connection.
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(replyTimeout)) // only test recorders lack deadlines
	var r request
	if err := json.NewDecoder(http.MaxBytesReader(w, post.Body, maxRequest)).Decode(&r); err != nil || r.Nonce == "" {
		http.Error(w, "the body must be a JSON object with the nonce of the job's lease", http.StatusBadRequest)
		return
	}
	reply, err := s.sync(post.Context(), r)
	if err != nil {
		http.Error(w, "this process does not hold a lease with that nonce", http.StatusForbidden)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(reply) // the client asks again
}
