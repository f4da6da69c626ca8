// Package remote implements functions that post their jsonb argument to an HTTP service, and return
// its response. No error contains the path or the query of the URL, which may be secret.
package remote

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/base/redirect"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
	"github.com/sabot-stream/sabot/internal/plan/udf"
)

// Options configures a Function. Only URL is required.
type Options struct {
	URL         string
	Headers     map[string]string
	TokenFile   string        // holds a bearer token, and is read again for each batch of rows
	Rows        int           // if set, requests and responses are arrays of at most this length
	Concurrency int           // requests in progress; defaults to 8
	Spacing     time.Duration // the least time between the starts of two requests
	Timeout     time.Duration // how long a request may make no progress; defaults to 30 s
}

const (
	maxResponse   = 64 << 20
	maxRetryAfter = time.Minute // a longer wait would hold up checkpoints without a sign of life
)

// Function is a udf.Caller. Its limits apply to all lanes of a process together.
type Function struct {
	opt    Options
	server string // the URL without its secrets; empty if it depends on an unset variable
	client *http.Client
	calls  *udf.Dispatcher

	mu     sync.Mutex
	next   time.Time // when the next request may start
	resume time.Time // when the last Retry-After ends
}

// New checks the options. It does no I/O.
func New(opt Options) (*Function, error) {
	u, err := url.Parse(opt.URL)
	server := ""
	if err == nil && u.Host != "" && (u.Scheme == "http" || u.Scheme == "https") {
		server = u.Scheme + "://" + u.Host
	} else if !strings.Contains(opt.URL, "${") { // a test need not set the variables of an unused function
		return nil, errors.New("an HTTP function needs a URL, as in WITH (url = 'https://example.com/classify')")
	}
	opt.Concurrency = cmp.Or(opt.Concurrency, 8)
	transport := &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		MaxIdleConnsPerHost: opt.Concurrency,
		IdleConnTimeout:     time.Minute,
	}
	calls := udf.NewDispatcher(max(1, opt.Rows), opt.Concurrency)
	calls.Spread = opt.Spacing == 0 // under a rate limit, more requests take longer
	client := &http.Client{Transport: silence.Transport{Base: transport, Limit: opt.Timeout}, CheckRedirect: redirect.Check}
	return &Function{opt: opt, server: server, client: client, calls: calls}, nil
}

// InFlight returns the value for udf.External.InFlight.
func (f *Function) InFlight() int {
	if f.opt.Spacing == 0 {
		return f.calls.InFlight()
	}
	return min(f.calls.InFlight(), max(1, int(time.Second/f.opt.Spacing))*max(1, f.opt.Rows))
}

// Concurrency returns the value for udf.External.Concurrency.
func (f *Function) Concurrency() int { return f.calls.Concurrency() }

// Check implements udf.Caller. It sends nothing, because a request may cost money.
func (f *Function) Check(context.Context) error {
	if f.server == "" {
		return base.WithKind(base.Invalid, errors.New("its URL has a variable without a value: set it, or replace "+
			"the function in the test"))
	}
	_, err := f.header()
	return err
}

// Hold implements udf.Caller.
func (f *Function) Hold() io.Closer { return udf.CloserFunc(f.client.CloseIdleConnections) }

func (f *Function) header() (http.Header, error) {
	header := http.Header{"Content-Type": {"application/json"}}
	for name, value := range f.opt.Headers {
		header.Set(name, value)
	}
	if f.opt.TokenFile != "" {
		token, err := os.ReadFile(f.opt.TokenFile)
		if err != nil {
			return nil, base.WithKind(base.Invalid, fmt.Errorf("read the token: %w", err))
		}
		header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	}
	return header, nil
}

// Call implements udf.Caller.
func (f *Function) Call(ctx context.Context, arguments []string) ([]udf.Answer, error) {
	header, err := f.header()
	if err != nil {
		return nil, err
	}
	return f.calls.CallInBatches(ctx, arguments, func(ctx context.Context, rows []string) ([]udf.Answer, error) {
		response, err := f.post(ctx, header, f.encode(rows))
		if err != nil {
			return nil, err
		}
		return f.decode(response)
	})
}

func (f *Function) encode(rows []string) []byte {
	values := make([]string, len(rows))
	for i, row := range rows {
		v, _, _ := types.NextElement(row)
		values[i] = cmp.Or(v.Bytes, "null")
	}
	if f.opt.Rows == 0 {
		return []byte(values[0])
	}
	return []byte("[" + strings.Join(values, ",") + "]")
}

func (f *Function) decode(response []byte) (answers []udf.Answer, err error) {
	canonical, ok := jsontext.AppendCanonical(nil, response)
	answerOf := func(value []byte) udf.Answer {
		return udf.Answer{Value: string(types.AppendElement(nil, types.JSON, types.Value{Bytes: string(value)}))}
	}
	switch {
	case !ok || !utf8.Valid(response):
		return nil, fmt.Errorf("the response is not JSON: %.200q", response)
	case f.opt.Rows == 0:
		return []udf.Answer{answerOf(canonical)}, nil
	case canonical[0] != '[':
		return nil, fmt.Errorf("with the option rows, the response must be an array: %.200q", response)
	}
	for _, value := range jsontext.Children(canonical) {
		answers = append(answers, answerOf(value))
	}
	return answers, nil
}

// post sends one request, and classifies its failure for udf.Dispatcher.
func (f *Function) post(ctx context.Context, header http.Header, body []byte) ([]byte, error) {
	if err := f.awaitTurn(ctx); err != nil {
		return nil, err
	}
	request, _ := http.NewRequestWithContext(ctx, http.MethodPost, f.opt.URL, bytes.NewReader(body)) // New parsed it
	request.Header = header.Clone()
	response, err := f.client.Do(request)
	if err != nil {
		return nil, f.unreachable(err)
	}
	defer response.Body.Close()
	content, err := io.ReadAll(io.LimitReader(response.Body, maxResponse+1))
	switch {
	case err != nil:
		return nil, f.unreachable(err)
	case len(content) > maxResponse:
		return nil, errors.New("the response exceeds 64 MiB")
	case response.StatusCode/100 == 2:
		return content, nil
	}
	err = fmt.Errorf("%s: %.500q", response.Status, bytes.TrimSpace(content))
	switch code := response.StatusCode; {
	case code == http.StatusBadRequest, code == http.StatusRequestEntityTooLarge, code == http.StatusUnprocessableEntity:
		return nil, err
	case code >= 500, code == http.StatusTooManyRequests, code == http.StatusRequestTimeout,
		code == http.StatusConflict, code == http.StatusTooEarly:
		f.postpone(response.Header.Get("Retry-After"))
		return nil, f.unreachable(err)
	}
	return nil, udf.FatalError{Err: fmt.Errorf("call %s: %w; check the url and the credentials", f.server, err)}
}

func (f *Function) unreachable(err error) error {
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		err = withURL.Err
	}
	err = fmt.Errorf("call %s: %w", f.server, err)
	if errors.Is(err, redirect.ErrRefused) {
		return udf.FatalError{Err: err}
	}
	return base.WithKind(base.Retry, err)
}

// awaitTurn applies the rate limit and any Retry-After.
func (f *Function) awaitTurn(ctx context.Context) error {
	for wait := f.reserveTurn(); wait > 0; wait = f.reserveTurn() {
		// A Retry-After that arrives during the wait cancels the turn.
		if err := clock.Real().Sleep(ctx, wait); err != nil || !f.isPostponed() {
			return err
		}
	}
	return nil
}

// reserveTurn returns the time until the caller may send a request.
func (f *Function) reserveTurn() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := clock.Real().Now()
	wait := max(0, f.next.Sub(now), f.resume.Sub(now))
	f.next = now.Add(wait + f.opt.Spacing)
	return wait
}

func (f *Function) isPostponed() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return clock.Real().Now().Before(f.resume)
}

// postpone delays all further requests by a Retry-After header, which has seconds or a date.
func (f *Function) postpone(retryAfter string) {
	now := clock.Real().Now()
	wait, _ := time.ParseDuration(retryAfter + "s") // zero if it is not a number
	if at, err := http.ParseTime(retryAfter); err == nil {
		wait = at.Sub(now)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if until := now.Add(min(wait, maxRetryAfter)); until.After(f.resume) {
		f.resume = until
	}
}
