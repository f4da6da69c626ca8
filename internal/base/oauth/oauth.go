// Package oauth obtains bearer tokens through the OAuth 2.0 client credentials grant (RFC 6749,
// section 4.4).
package oauth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"
	"golang.org/x/sync/singleflight"

	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/redirect"
)

// Client holds client credentials and caches their token. It is safe for concurrent use and must
// not be copied.
type Client struct {
	TokenURL         string // the identity provider's token endpoint
	ClientID         string
	ClientSecret     string
	ClientSecretFile string   // replaces ClientSecret; read for every token
	Scopes           []string // optional
	Audience         string   // optional; required by some providers, such as Auth0

	cached   atomic.Pointer[token]
	inFlight singleflight.Group
}

type token struct {
	text             string
	refresh, expires time.Time // wall clock, because the monotonic clock may stop in a frozen function
}

// Options returns the destinations of the client's options in SQL.
func (c *Client) Options() map[string]any {
	return map[string]any{
		"token_url": &c.TokenURL,
		// The client in the client credentials grant.
		"client_id": &c.ClientID,
		// The client's secret.
		"client_secret":      &c.ClientSecret,
		"client_secret_file": &c.ClientSecretFile,
		// The scopes to request.
		"scope": &c.Scopes,
		// The audience to request, which providers such as Auth0 require.
		"audience": &c.Audience,
	}
}

// Validate reports all invalid options. It does no I/O.
func (c *Client) Validate() error {
	var errs []error
	u, err := url.Parse(c.TokenURL)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" || u.User != nil {
		errs = append(errs, errors.New("oauth needs a token URL such as https://login.example/oauth2/token"))
	}
	if c.ClientID == "" {
		errs = append(errs, errors.New("oauth needs a client id"))
	}
	if (c.ClientSecret == "") == (c.ClientSecretFile == "") {
		errs = append(errs, errors.New("oauth needs either a client secret or a client secret file"))
	}
	return base.WithKind(base.Invalid, errors.Join(errs...))
}

// Token returns an access token. It reuses a token for half of its lifetime, or until it expires
// if the provider fails. Errors are of kind Retry if they are transient, and Invalid otherwise.
func (c *Client) Token(ctx context.Context) (string, error) {
	done := c.inFlight.DoChan("", func() (any, error) {
		old := cmp.Or(c.cached.Load(), &token{})
		if time.Now().Before(old.refresh) {
			return old.text, nil
		}
		t, err := c.request(context.WithoutCancel(ctx)) // other callers may be waiting
		switch now := time.Now().Round(0); {
		case err == nil: // a token without an expiry is not reused
			c.cached.Store(&token{t.AccessToken, now.Add(t.Expiry.Sub(now) / 2), t.Expiry.Round(0)})
			return t.AccessToken, nil
		case now.Before(old.expires):
			return old.text, nil
		}
		return "", fmt.Errorf("get a token for %s: %w", c, err)
	})
	select {
	case r := <-done:
		return r.Val.(string), r.Err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

func (c *Client) request(ctx context.Context) (*oauth2.Token, error) {
	grant := clientcredentials.Config{
		TokenURL:     c.TokenURL,
		ClientID:     c.ClientID,
		ClientSecret: c.ClientSecret,
		Scopes:       c.Scopes,
	}
	if c.Audience != "" {
		grant.EndpointParams = url.Values{"audience": {c.Audience}}
	}
	if c.ClientSecretFile != "" {
		b, err := os.ReadFile(c.ClientSecretFile)
		if err != nil {
			return nil, base.WithKind(base.Invalid, fmt.Errorf("read the client secret: %w", err))
		}
		grant.ClientSecret = strings.TrimSpace(string(b))
	}
	client := &http.Client{Transport: silence.Transport{}, CheckRedirect: redirect.Check}
	t, err := grant.Token(context.WithValue(ctx, oauth2.HTTPClient, client))
	return t, classify(err)
}

// classify gives an error its kind. It drops the response body, which may echo the secret.
func classify(err error) error {
	var refused *oauth2.RetrieveError
	switch {
	case errors.Is(err, redirect.ErrRefused):
		return base.WithKind(base.Invalid, err)
	case !errors.As(err, &refused):
		return base.WithKind(base.Retry, err)
	}
	status := refused.Response.StatusCode
	err = fmt.Errorf("the token endpoint returned %d (%s)", status, cmp.Or(refused.ErrorCode, http.StatusText(status)))
	if status >= 500 || status == http.StatusTooManyRequests {
		return base.WithKind(base.Retry, err)
	}
	return base.WithKind(base.Invalid, fmt.Errorf("%w: check the token URL, the client's credentials and the scope", err))
}

// String names the client without its secret.
func (c *Client) String() string { return fmt.Sprintf("OAuth client %q", c.ClientID) }

// GoString does the same for %#v.
func (c *Client) GoString() string { return c.String() }
