package registry

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/sr"
	"golang.org/x/sync/singleflight"

	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/base/oauth"
	"github.com/sabot-stream/sabot/internal/base/redirect"
)

// Client is a Registry with Confluent's API. Only URL is required. It must not be copied. Errors are of
// kind Retry if they are transient, and Invalid otherwise.
type Client struct {
	URL          string       // http://host:8081
	User         string       // enables basic authentication
	Password     string       // the user's password, or a bearer token if User is empty
	PasswordFile string       // replaces Password; read for every request
	OAuth        *OAuth       // obtains and refreshes bearer tokens; replaces User and Password
	HTTP         *http.Client // for custom TLS certificates; defaults to http.DefaultClient

	inFlight          singleflight.Group // concurrent lookups of a schema wait for one request
	cache             sync.Map           // Schema by resource name, for immutable resources
	used              sync.Map           // *usedSchema by formats.SchemaID
	unresponsiveUntil atomic.Int64       // in nanoseconds since 1970; see usedSchema.reassigned
}

// OAuth holds OAuth 2.0 client credentials: TokenURL, ClientID, either ClientSecret or
// ClientSecretFile, and optionally Scopes and Audience. It caches tokens and must not be copied.
type OAuth = oauth.Client

const maxResponse = 16 << 20

// Validate reports all invalid options. It does no I/O.
func (c *Client) Validate() error {
	var errs []error
	if u, err := url.Parse(c.URL); err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" {
		errs = append(errs, errors.New("the schema registry needs a URL such as http://localhost:8081"))
	} else if u.User != nil {
		errs = append(errs, errors.New("the URL of the schema registry must not contain a password; use the options "+
			"registry.user and registry.password"))
	}
	if c.Password != "" && c.PasswordFile != "" {
		errs = append(errs, errors.New("the schema registry has both a password and a password file: remove one"))
	}
	if c.User != "" && c.Password == "" && c.PasswordFile == "" {
		errs = append(errs, fmt.Errorf("user %q of the schema registry has no password", c.User))
	}
	if c.OAuth != nil && c.User+c.Password+c.PasswordFile != "" {
		errs = append(errs, errors.New("the schema registry has both oauth and a user or password: remove one"))
	} else if c.OAuth != nil {
		errs = append(errs, c.OAuth.Validate())
	}
	return base.WithKind(base.Invalid, errors.Join(errs...))
}

// Subject implements Registry.
func (c *Client) Subject(t formats.Topic) string {
	if t.Key {
		return t.Name + "-key"
	}
	return t.Name + "-value"
}

// ByID implements Registry.
func (c *Client) ByID(ctx context.Context, id formats.SchemaID) (Schema, error) {
	return c.byID(ctx, "schema", id)
}

// Serialized implements Registry.
func (c *Client) Serialized(ctx context.Context, id formats.SchemaID) (Schema, error) {
	return c.byID(ctx, "serialized schema", id, sr.Format("serialized"))
}

func (c *Client) byID(ctx context.Context, form string, id formats.SchemaID, params ...sr.Param) (Schema, error) {
	if id.IsGlue() {
		return Schema{}, ErrNeedsGlue
	}
	get := func(ctx context.Context, api *sr.Client) (Schema, error) {
		s, err := api.SchemaByID(sr.WithParams(ctx, params...), id.Number)
		return Schema{ID: id, Type: s.Type, Text: s.Schema, References: s.References}, err
	}
	s, err := c.cached(ctx, fmt.Sprint(form, " ", id), get)
	if err == nil {
		c.used.LoadOrStore(id, &usedSchema{client: c, get: get, digest: digestOf(s)})
	}
	return s, err
}

// Version returns one version of a subject.
func (c *Client) Version(ctx context.Context, subject string, version int) (Schema, error) {
	return c.cached(ctx, fmt.Sprint("version ", version, " of ", subject), getVersion(subject, version))
}

// Latest returns the newest version of a subject. The result is not cached.
func (c *Client) Latest(ctx context.Context, subject string) (Schema, error) {
	return send(ctx, c, getVersion(subject, -1))
}

func getVersion(subject string, version int) request[Schema] {
	return func(ctx context.Context, api *sr.Client) (Schema, error) {
		s, err := api.SchemaByVersion(ctx, subject, version)
		id := formats.SchemaID{Number: s.ID}
		return Schema{ID: id, Type: s.Type, Text: s.Schema.Schema, References: s.References}, err
	}
}

// Versions returns a subject's version numbers in ascending order.
func (c *Client) Versions(ctx context.Context, subject string) ([]int, error) {
	return send(ctx, c, func(ctx context.Context, api *sr.Client) ([]int, error) {
		return api.SubjectVersions(ctx, subject)
	})
}

// Register adds a schema to a subject and returns the schema's id. It is idempotent.
func (c *Client) Register(ctx context.Context, subject string, s Schema) (id formats.SchemaID, err error) {
	if dryrun.Active(ctx) {
		return id, c.checkCompatible(ctx, subject, s)
	}
	id.Number, err = send(ctx, c, func(ctx context.Context, api *sr.Client) (int, error) {
		return api.RegisterSchema(ctx, subject, sr.Schema{Schema: s.Text, Type: s.Type, References: s.References}, -1, -1)
	})
	return id, err
}

// checkCompatible asks whether the registry would accept a schema, without registering it.
func (c *Client) checkCompatible(ctx context.Context, subject string, s Schema) error {
	result, err := send(ctx, c, func(ctx context.Context, api *sr.Client) (sr.CheckCompatibilityResult, error) {
		schema := sr.Schema{Schema: s.Text, Type: s.Type, References: s.References}
		if _, err := api.LookupSchema(ctx, subject, schema); err == nil { // a rollback reuses its version
			return sr.CheckCompatibilityResult{Is: true}, nil
		}
		return api.CheckCompatibility(ctx, subject, -1, schema)
	})
	if err == nil && !result.Is {
		return base.WithKind(base.Invalid, fmt.Errorf("the columns are incompatible with the latest schema of subject %s: "+
			"change the columns, or the subject's compatibility level", subject))
	}
	if err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	dryrun.Note(ctx, "not tested without writing: the permission to register a schema for subject %s", subject)
	return nil
}

type request[T any] func(context.Context, *sr.Client) (T, error)

func (c *Client) cached(ctx context.Context, resource string, get request[Schema]) (Schema, error) {
	result := c.inFlight.DoChan(resource, func() (any, error) {
		if s, ok := c.cache.Load(resource); ok {
			return s, nil
		}
		s, err := send(context.WithoutCancel(ctx), c, get) // other callers may be waiting
		if err == nil {
			c.cache.Store(resource, s)
		}
		return s, err
	})
	select {
	case r := <-result:
		return r.Val.(Schema), r.Err
	case <-ctx.Done():
		return Schema{}, ctx.Err()
	}
}

// send runs a request with a deadline on progress, a response size limit, and no redirects that
// leak credentials.
func send[T any](ctx context.Context, c *Client, do request[T]) (result T, err error) {
	client := *cmp.Or(c.HTTP, http.DefaultClient)
	client.Transport = limitedTransport{silence.Transport{Base: client.Transport}}
	if client.CheckRedirect == nil {
		client.CheckRedirect = redirect.Check
	}
	api, err := sr.NewClient(sr.URLs(c.URL), sr.HTTPClient(&client), sr.PreReq(c.authorize))
	if err == nil {
		result, err = do(ctx, api)
	}
	return result, c.classify(err)
}

type limitedTransport struct{ next http.RoundTripper }

func (t limitedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(r)
	if err == nil {
		response.Body = http.MaxBytesReader(nil, response.Body, maxResponse)
	}
	return response, err
}

func (c *Client) authorize(r *http.Request) error {
	if c.OAuth != nil {
		token, err := c.OAuth.Token(r.Context())
		r.Header.Set("Authorization", "Bearer "+token)
		return err
	}
	password := c.Password
	if c.PasswordFile != "" {
		b, err := os.ReadFile(c.PasswordFile)
		if err != nil {
			return base.WithKind(base.Invalid, fmt.Errorf("read the password of the schema registry: %w", err))
		}
		password = strings.TrimSpace(string(b))
	}
	switch {
	case c.User != "":
		r.SetBasicAuth(c.User, password)
	case password != "":
		r.Header.Set("Authorization", "Bearer "+password)
	}
	return nil
}

// classify gives an error from the API its kind.
func (c *Client) classify(err error) error {
	var response *sr.ResponseError
	switch {
	case err == nil:
		return nil
	case errors.As(err, new(*json.SyntaxError)), errors.As(err, new(*json.UnmarshalTypeError)),
		errors.As(err, new(*http.MaxBytesError)):
		return base.WithKind(base.Invalid, fmt.Errorf("%s does not respond like a schema registry: %w", c.URL, err))
	case errors.Is(err, redirect.ErrRefused), base.KindOf(err) == base.Invalid:
		return base.WithKind(base.Invalid, fmt.Errorf("query the schema registry: %w", err))
	case errors.As(err, new(*tls.CertificateVerificationError)), errors.As(err, new(tls.RecordHeaderError)),
		errors.Is(err, http.ErrSchemeMismatch):
		return base.WithKind(base.Invalid, fmt.Errorf("query the schema registry: %w: check the scheme of its URL, "+
			"and that its certificate is trusted (SSL_CERT_FILE)", err))
	case !errors.As(err, &response): // the connection has failed
		return base.WithKind(base.Retry, fmt.Errorf("query the schema registry: %w", err))
	}
	status := response.StatusCode
	err = fmt.Errorf("the schema registry returned %d for %s: %.300s", status, response.URL,
		cmp.Or(response.Message, http.StatusText(status)))
	switch {
	case status == http.StatusNotFound:
		return base.WithKind(base.Invalid, notFound{err})
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		return base.WithKind(base.Invalid,
			fmt.Errorf("%w: check the user %q, its password and its permissions", err, c.User))
	case status == http.StatusNotImplemented, status == http.StatusHTTPVersionNotSupported:
		// Unlike the other server errors, these are permanent.
	case status >= 500, status == http.StatusTooManyRequests, status == http.StatusRequestTimeout:
		return base.WithKind(base.Retry, err)
	}
	return base.WithKind(base.Invalid, err)
}

// String returns the URL, so that no message shows a password.
func (c *Client) String() string { return c.URL }

// GoString does the same for %#v.
func (c *Client) GoString() string { return c.URL }
