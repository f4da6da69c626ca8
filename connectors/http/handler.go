package http

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"

	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/base/secret"
)

// statusError rejects a request with an HTTP status.
type statusError struct {
	status int
	reason string
}

func (e *statusError) Error() string { return e.reason }

func refusal(status int, format string, args ...any) error {
	return &statusError{status, fmt.Sprintf(format, args...)}
}

type handler struct {
	inbox     *inbox
	budget    *budget
	path      string
	idHeaders []string
	token     secret.Token
	maxBody   int64 // in bytes, after decompression
}

// ServeHTTP implements http.Handler. Every path must write a status: the default is 200, which
// would acknowledge rows that are not durable.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	err := h.authorize(w, r)
	if err == nil {
		err = h.ingest(w, r)
	}
	delivery := r.Header.Get(firehoseID)
	if err == nil && delivery != "" {
		replyToFirehose(w, delivery, http.StatusOK, "")
		return
	}
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	var refused *statusError
	switch {
	case errors.As(err, &refused):
	case formats.AsBad(err) != nil:
		refused = &statusError{http.StatusBadRequest, err.Error()}
	default:
		w.Header().Set("Retry-After", "1")
		refused = &statusError{http.StatusServiceUnavailable, err.Error() + ": send the request again"}
	}
	// Many clients send the whole body before they read the response. Unless we drain the body, they
	// see a connection reset instead of the reason.
	if refused.status != http.StatusRequestTimeout && r.Header.Get("Expect") == "" {
		_, _ = io.Copy(io.Discard, &upload{r.Body, http.NewResponseController(w), wall.Now().Add(drainTimeout)})
	}
	if delivery != "" {
		replyToFirehose(w, delivery, refused.status, refused.reason)
		return
	}
	http.Error(w, refused.reason, refused.status)
}

func (h *handler) authorize(w http.ResponseWriter, r *http.Request) error {
	switch {
	case r.URL.Path != h.path:
		return refusal(http.StatusNotFound, "send requests to %s", h.path)
	case h.token.Set() && !h.token.In(r.Header.Values("Authorization")) && !h.token.In(r.Header.Values(firehoseKey)):
		return refusal(http.StatusUnauthorized, "the request needs the header Authorization: Bearer TOKEN")
	case r.Method != http.MethodPost:
		w.Header().Set("Allow", http.MethodPost)
		return refusal(http.StatusMethodNotAllowed, "send rows with the method POST")
	case !h.token.Set() && crossSite(r):
		return refusal(http.StatusForbidden, "requests from web pages need a token: set token_file on the source")
	}
	return nil
}

// crossSite reports whether a browser may have sent the request on behalf of another site.
func crossSite(r *http.Request) bool {
	if new(http.CrossOriginProtection).Check(r) != nil {
		return true
	}
	// With DNS rebinding, a site points its own name at this machine, and its requests look
	// same-origin.
	host := (&url.URL{Host: r.Host}).Hostname()
	return r.Header.Get("Origin") != "" && host != "localhost" && net.ParseIP(host) == nil
}

// ingest passes the rows of a request to the job, and returns nil once they are committed.
func (h *handler) ingest(w http.ResponseWriter, r *http.Request) error {
	id := r.Header.Get(firehoseID)
	for _, name := range h.idHeaders {
		id = cmp.Or(id, r.Header.Get(name))
	}
	memory := &reservation{budget: h.budget}
	defer memory.resize(0)
	body, err := h.readBody(w, r, memory)
	if err != nil {
		return err
	}
	p := h.inbox.payloadOf(body)
	if r.Header.Get(firehoseID) != "" {
		p.batch = true
		if p.messages, err = firehoseMessages(body); err != nil {
			return err
		}
	}
	accepted, err := h.inbox.accept(r.Context(), id, p, memory)
	if accepted == nil {
		return err
	}
	// We wait even if the client hangs up, because the rows occupy their memory until the commit.
	<-accepted.done
	if !accepted.ok {
		return errClosed
	}
	return nil
}
