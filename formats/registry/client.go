package registry

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/redirect"
)

// Client reads and registers schemas. Its zero value with a URL is ready for use; copies of a
// source share it through its pointer.
type Client struct {
	URL          string       // http://host:8081
	User         string       // for basic authentication; empty: none, or a token
	Password     string       // of the user; without a user, a bearer token
	PasswordFile string       // a file with the password, instead of Password
	HTTP         *http.Client `yaml:"-"` // for TLS certificates of your own; nil: http.DefaultClient

	asking singleflight.Group // readers that need the same schema wait for one request
	mu     sync.Mutex
	byPath map[string]Schema // schemas that never change
}

// Type is a language of schemas, as registries call it.
type Type string

// Types of schemas.
const (
	Avro     Type = "AVRO"
	Protobuf Type = "PROTOBUF"
	JSON     Type = "JSON"
)

// Schema is a registered schema.
type Schema struct {
	ID         int
	Type       Type
	Text       string
	References []Reference
}

// Reference is a schema that another one uses.
type Reference struct {
	Name    string `json:"name"` // of a type in Avro, of an imported file in Protobuf
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// ErrNotFound is matched by errors about subjects, versions and ids that the registry does not
// have.
var ErrNotFound = errors.New("not found in the schema registry")

type notFound struct{ error }

func (notFound) Is(target error) bool { return target == ErrNotFound }

const (
	requestTimeout = 10 * time.Second
	maxAnswer      = 16 << 20
)

// Validate reports everything that is wrong with the options. It does no I/O.
func (c *Client) Validate() error {
	var errs []error
	if u, err := url.Parse(c.URL); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		errs = append(errs, errors.New("the schema registry needs a URL such as http://localhost:8081"))
	} else if u.User != nil {
		errs = append(errs, errors.New("the URL of the schema registry must not contain a password; use User and Password "+
			"(user and password in a job file)"))
	}
	if c.Password != "" && c.PasswordFile != "" {
		errs = append(errs, errors.New("the schema registry has a password and a file with one; use one of them"))
	}
	if c.User != "" && c.Password == "" && c.PasswordFile == "" {
		errs = append(errs, fmt.Errorf("user %q of the schema registry has no password", c.User))
	}
	return base.WithKind(base.Invalid, errors.Join(errs...))
}

// ByID returns the schema with an id.
func (c *Client) ByID(ctx context.Context, id int) (Schema, error) {
	s, err := c.schema(ctx, fmt.Sprintf("/schemas/ids/%d", id))
	s.ID = id
	return s, err
}

// Serialized returns the schema with an id as a base64 file descriptor, which registries have for
// Protobuf.
func (c *Client) Serialized(ctx context.Context, id int) (Schema, error) {
	s, err := c.schema(ctx, fmt.Sprintf("/schemas/ids/%d?format=serialized", id))
	s.ID = id
	return s, err
}

// Version returns a version of a subject.
func (c *Client) Version(ctx context.Context, subject string, version int) (Schema, error) {
	return c.schema(ctx, subjectPath(subject)+"/"+strconv.Itoa(version))
}

// Latest returns the newest version of a subject. It asks the registry at every call.
func (c *Client) Latest(ctx context.Context, subject string) (Schema, error) {
	return c.get(ctx, subjectPath(subject)+"/latest")
}

// Versions returns the numbers of a subject's versions, in ascending order.
func (c *Client) Versions(ctx context.Context, subject string) (numbers []int, err error) {
	return numbers, c.do(ctx, http.MethodGet, subjectPath(subject), nil, &numbers)
}

// Register adds a version to a subject, unless it has the schema already. It returns the schema's
// id.
func (c *Client) Register(ctx context.Context, subject string, s Schema) (id int, err error) {
	var answer struct{ ID int }
	body := map[string]any{"schema": s.Text, "schemaType": s.Type}
	err = c.do(ctx, http.MethodPost, subjectPath(subject), body, &answer)
	return answer.ID, err
}

func subjectPath(subject string) string { return "/subjects/" + url.PathEscape(subject) + "/versions" }

func (c *Client) cached(path string) (Schema, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, ok := c.byPath[path]
	return s, ok
}

// schema returns a schema that never changes.
func (c *Client) schema(ctx context.Context, path string) (Schema, error) {
	if s, ok := c.cached(path); ok {
		return s, nil
	}
	answer := c.asking.DoChan(path, func() (any, error) {
		if s, ok := c.cached(path); ok { // another request has just finished
			return s, nil
		}
		s, err := c.get(context.WithoutCancel(ctx), path) // others may be waiting for it
		if err == nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			if c.byPath == nil {
				c.byPath = map[string]Schema{}
			}
			c.byPath[path] = s
		}
		return s, err
	})
	select {
	case r := <-answer:
		return r.Val.(Schema), r.Err
	case <-ctx.Done():
		return Schema{}, ctx.Err()
	}
}

func (c *Client) get(ctx context.Context, path string) (Schema, error) {
	var answer struct {
		ID         int         `json:"id"`
		Type       Type        `json:"schemaType"`
		Text       string      `json:"schema"`
		References []Reference `json:"references"`
	}
	if err := c.do(ctx, http.MethodGet, path, nil, &answer); err != nil {
		return Schema{}, err
	}
	s := Schema(answer)
	if s.Type == "" { // registries leave out the oldest type
		s.Type = Avro
	}
	return s, nil
}

// do sends a request. An error of kind Retry may go away, one of kind Invalid does not.
func (c *Client) do(ctx context.Context, method, path string, body, answer any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	sent, err := json.Marshal(body)
	if err != nil {
		return err
	}
	if body == nil {
		sent = nil
	}
	r, err := http.NewRequestWithContext(ctx, method, strings.TrimRight(c.URL, "/")+path, bytes.NewReader(sent))
	if err != nil {
		return base.WithKind(base.Invalid, err)
	}
	r.Header.Set("Accept", "application/vnd.schemaregistry.v1+json, application/json")
	r.Header.Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	if err := c.authorize(r); err != nil {
		return err
	}
	client := *cmp.Or(c.HTTP, http.DefaultClient)
	if client.CheckRedirect == nil {
		client.CheckRedirect = redirect.Check
	}
	a, err := client.Do(r)
	if errors.Is(err, redirect.ErrRefused) {
		return base.WithKind(base.Invalid, fmt.Errorf("ask the schema registry: %w", err))
	}
	if err != nil {
		return base.WithKind(base.Retry, fmt.Errorf("ask the schema registry: %w", err))
	}
	defer a.Body.Close()
	text, err := io.ReadAll(io.LimitReader(a.Body, maxAnswer))
	if err != nil {
		return base.WithKind(base.Retry, fmt.Errorf("read the schema registry's answer: %w", err))
	}
	if a.StatusCode != http.StatusOK {
		return c.refused(a.StatusCode, path, text)
	}
	if err := json.Unmarshal(text, answer); err != nil {
		return base.WithKind(base.Invalid, fmt.Errorf("%s does not answer like a schema registry: %w", c.URL, err))
	}
	return nil
}

func (c *Client) authorize(r *http.Request) error {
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

// refused returns the error for an answer with another status than 200.
func (c *Client) refused(status int, path string, text []byte) error {
	var answer struct{ Message string }
	if json.Unmarshal(text, &answer) != nil || answer.Message == "" {
		answer.Message = http.StatusText(status)
	}
	err := fmt.Errorf("the schema registry %s answers %s with %d: %.300s", c.URL, path, status, answer.Message)
	switch {
	case status == http.StatusNotFound:
		return base.WithKind(base.Invalid, notFound{err})
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		return base.WithKind(base.Invalid,
			fmt.Errorf("%w: check the user %q, its password and its rights", err, c.User))
	case status >= 500, status == http.StatusTooManyRequests, status == http.StatusRequestTimeout:
		return base.WithKind(base.Retry, err)
	}
	return base.WithKind(base.Invalid, err)
}

// String returns the URL, so that no message shows a password.
func (c *Client) String() string { return c.URL }

// GoString does the same for %#v.
func (c *Client) GoString() string { return c.URL }
