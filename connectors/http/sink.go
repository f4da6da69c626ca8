package http

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/messaging"
	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/base/redirect"
)

// Sink sends each output as sequential POST requests. Delivery is at least once, and a retried
// request keeps its Idempotency-Key header.
//
// After status 400, 413 or 422, the sink bisects the request, and each rejected row becomes a dead
// letter. It follows only 307 and 308 redirects to the same server.
type Sink struct {
	URL    string
	Format formats.Format // defaults to JSON
	// Rows limits the rows per request. JSON defaults to 500 and sends an array, or a bare object
	// if Rows is 1. Other formats send one row per request.
	Rows int
	// Headers are sent with every request.
	Headers map[string]string
	// TokenFile names a file whose content is sent as "Authorization: Bearer TOKEN". It is read
	// for every output.
	TokenFile string
	Timeout   time.Duration // how long a request may make no progress; defaults to 30 s
}

const defaultRows = 500

func (s Sink) isJSON() bool {
	f, ok := s.format().(formats.JSON)
	ok = ok && f.Schema == nil // a header makes the message binary
	return ok
}

func (s Sink) format() formats.Format { return messaging.OrJSON(s.Format) }

func (s Sink) rows() int {
	if s.Rows == 0 && s.isJSON() {
		return defaultRows
	}
	return max(1, s.Rows)
}

// Capabilities implements connectors.Sink.
func (s Sink) Capabilities() connectors.SinkCapabilities {
	return connectors.SinkCapabilities{
		Location:    s.location(),
		Relocatable: true, // pending outputs survive a change of URL
		Rejects:     true,
		Ordered:     true,
		Streams:     true,
		RollBytes:   1,                     // every checkpoint, for low latency
		MergeRows:   250 * int64(s.rows()), // about 250 requests
	}
}

// location omits the path and query, which may hold secrets.
func (s Sink) location() string {
	u, err := url.Parse(s.URL)
	if err != nil {
		return "http"
	}
	return u.Scheme + "://" + u.Host
}

// String returns the identity, which has no secrets.
func (s Sink) String() string { return s.location() }

// GoString hides secrets from %#v.
func (s Sink) GoString() string { return s.location() }

// Inspect implements connectors.Inspector. It sends nothing.
func (s Sink) Inspect(ctx context.Context, req connectors.InspectRequest) (connectors.Inspection, error) {
	if req.Schema == nil {
		return connectors.Inspection{}, nil
	}
	var bad []error
	u, err := url.Parse(s.URL)
	if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
		bad = append(bad, errors.New("the url must look like https://example.com/rows"))
	}
	if s.Rows < 0 || (s.Rows > 1 && !s.isJSON()) {
		bad = append(bad, errors.New("rows must be positive, and 1 for formats other than JSON"))
	}
	if s.Timeout < 0 {
		bad = append(bad, fmt.Errorf("the timeout is negative: %s", s.Timeout))
	}
	if _, err := s.token(); err != nil {
		bad = append(bad, err)
	}
	if err := s.format().Validate(); err != nil {
		bad = append(bad, err)
	} else if _, err := s.format().NewEncoder(ctx, s.topic(), req.Schema); err != nil {
		bad = append(bad, err)
	}
	return connectors.Inspection{}, sabot.WithKind(sabot.Invalid, errors.Join(bad...))
}

// Probe implements connectors.Prober. It connects and completes any TLS handshake, but sends no
// request, because even a HEAD may trigger a webhook.
func (s Sink) Probe(ctx context.Context, _ connectors.Env) error {
	u, err := url.Parse(s.URL)
	if err != nil || u.Host == "" {
		return nil // Check reports it
	}
	if proxy, _ := http.ProxyFromEnvironment(&http.Request{URL: u}); proxy != nil {
		dryrun.Note(ctx, "only the connection to the proxy %s is tested", proxy.Host)
		u = proxy
	}
	dial := new(net.Dialer).DialContext
	if u.Scheme == "https" {
		dial = new(tls.Dialer).DialContext
	}
	conn, err := dial(ctx, "tcp", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), u.Scheme)))
	if err != nil {
		return fmt.Errorf("connect to %s: %w; check the url, and that the server is running", s.location(), err)
	}
	conn.Close()
	dryrun.Note(ctx, "not tested without sending rows: the path and the credentials")
	return nil
}

func (s Sink) topic() formats.Topic { return formats.Topic{Name: "http"} }

func (s Sink) token() (string, error) {
	if s.TokenFile == "" {
		return "", nil
	}
	b, err := os.ReadFile(s.TokenFile)
	if err != nil {
		return "", fmt.Errorf("read the token: %w", err)
	}
	return strings.TrimSpace(string(b)), nil
}

// Publish implements connectors.Sink. Batching depends only on the rows, so every
// attempt sends identical requests.
func (s Sink) Publish(ctx context.Context, out connectors.Output) error {
	token, err := s.token()
	if err != nil {
		return sabot.Permanent(err)
	}
	encoder, err := s.format().NewEncoder(ctx, s.topic(), out.Rows.Schema())
	if err != nil {
		return err
	}
	d := &delivery{sink: s, id: out.ID, token: token, encoder: encoder, reject: out.Reject, accepted: out.Progress}
	defer d.reset()
	for out.Rows.Next() {
		if err := d.add(ctx, out.Rows.RecordBatch()); err != nil {
			return err
		}
	}
	if err := out.Rows.Err(); err != nil {
		return err
	}
	return d.flush(ctx)
}

// send sends one request. Throttling and server errors are retryable. Any other failure status is
// permanent, and wraps errRejected if it blames the body.
func (s Sink) send(ctx context.Context, key, token string, body []byte) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, s.URL, bytes.NewReader(body))
	if err != nil {
		return sabot.Permanent(fmt.Errorf("send rows to %s: the url is invalid", s.location()))
	}
	r.Header.Set("Content-Type", "application/octet-stream")
	if s.isJSON() {
		r.Header.Set("Content-Type", "application/json")
	}
	for _, name := range slices.Sorted(maps.Keys(s.Headers)) {
		r.Header.Set(name, s.Headers[name])
	}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	r.Header.Set("Idempotency-Key", key)
	client := http.Client{Transport: silence.Transport{Limit: s.Timeout}, CheckRedirect: redirect.Check}
	response, err := client.Do(r)
	if err != nil {
		if u := (*url.Error)(nil); errors.As(err, &u) {
			err = u.Err // strip the URL, which may hold a secret
		}
		if errors.Is(err, redirect.ErrRefused) {
			err = sabot.Permanent(fmt.Errorf("%w; the rows are kept", err))
		}
		return fmt.Errorf("send rows to %s: %w", s.location(), err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, 64<<10)) // drain the body to reuse the connection
	switch code := response.StatusCode; {
	case code >= 200 && code < 300:
		return nil // even if reading the body failed
	case code == http.StatusBadRequest, code == http.StatusRequestEntityTooLarge, code == http.StatusUnprocessableEntity:
		return sabot.Permanent(fmt.Errorf("%w: %s: %.200q", errRejected, response.Status, bytes.TrimSpace(text)))
	case code >= 500, code == http.StatusTooManyRequests, code == http.StatusRequestTimeout,
		code == http.StatusConflict,
		code == http.StatusTooEarly:
		return sabot.WithKind(sabot.Retry, errors.Join(fmt.Errorf("send rows to %s: %s", s.location(), response.Status), err))
	}
	return sabot.Permanent(fmt.Errorf("send rows to %s: %s: %.200q; the rows are kept: correct the cause and start the job again",
		s.location(), response.Status, strings.TrimSpace(string(text))))
}
