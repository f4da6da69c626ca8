package plan

import (
	"net/url"
	"strings"
)

// ViewAddress is the identity of a source that follows a view of another job.
type ViewAddress struct {
	Job, View string
	Bucket    string // without the query, whose endpoint may change; empty: the follower's bucket
}

const viewScheme = "view"

// String returns the address as a SourceSpec.Identity.
func (a ViewAddress) String() string {
	u := url.URL{Scheme: viewScheme, Path: "/" + a.Job + "/" + a.View, Fragment: a.Bucket, OmitHost: true}
	return u.String()
}

// Follows returns the view of another job that the node reads, and reports whether there is one.
func (n *Node) Follows() (ViewAddress, bool) {
	if n.Source == nil {
		return ViewAddress{}, false
	}
	u, err := url.Parse(n.Source.Identity)
	if err != nil || u.Scheme != viewScheme {
		return ViewAddress{}, false
	}
	job, view, _ := strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
	return ViewAddress{Job: job, View: view, Bucket: u.Fragment}, true
}
