// Package redirect is the redirect policy of Sabot's HTTP clients.
//
// The default policy of net/http loses data and leaks secrets. It turns a POST into a GET without a
// body, whose success then looks like the success of the POST, and it forwards custom headers to
// any host. Sabot follows a redirect only if it repeats the same request on the same server.
package redirect

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

const maxRedirects = 10

// ErrRefused is wrapped by the error for a redirect that was not followed. A retry will not help.
var ErrRefused = errors.New("refusing to follow a redirect")

// Check is the CheckRedirect function of an [http.Client]. Its errors name no path or query, which
// may contain secrets.
func Check(next *http.Request, via []*http.Request) error {
	previous := via[len(via)-1]
	var problem string
	switch {
	case !sameServer(previous.URL, next.URL):
		problem = fmt.Sprintf("it would send the request's headers to %s://%s", next.URL.Scheme, next.URL.Host)
	case next.Method != previous.Method:
		problem = fmt.Sprintf("it would turn the %s into a %s without a body", previous.Method, next.Method)
	case len(via) > maxRedirects:
		problem = fmt.Sprintf("the request has already been redirected %d times", maxRedirects)
	default:
		return nil
	}
	return fmt.Errorf("%w (%s): %s; configure the final URL instead", ErrRefused, next.Response.Status, problem)
}

// sameServer reports whether two URLs have the same origin, or to is the HTTPS upgrade of from.
func sameServer(from, to *url.URL) bool {
	a, b := schemeAndPort(from), schemeAndPort(to)
	upgraded := a == "http:80" && b == "https:443"
	return strings.EqualFold(from.Hostname(), to.Hostname()) && (a == b || upgraded)
}

func schemeAndPort(u *url.URL) string {
	if u.Scheme == "https" {
		return "https:" + cmp.Or(u.Port(), "443")
	}
	return u.Scheme + ":" + cmp.Or(u.Port(), "80")
}
