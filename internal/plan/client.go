package plan

import (
	"net/url"
	"slices"
	"strings"
)

// RequestsSource names the source that a job with client views has. It yields no rows.
const RequestsSource = "client-views"

// TakesRequests reports whether the node stands for the requests of clients.
func (n *Node) TakesRequests() bool { return n.Source != nil && n.Source.Requests }

// TakesRequests reports whether clients may add views to the job.
func (p *Plan) TakesRequests() bool { return slices.ContainsFunc(p.Nodes, (*Node).TakesRequests) }

// Client describes a schema, a view, an index or a comment that a client has added to a job.
type Client struct {
	Request  string `json:"request"`           // the id of the request that carried it
	Position int    `json:"position,omitzero"` // among the statements of that request, from 0
	Zone     string `json:"zone,omitempty"`    // the time zone of the connection; empty: UTC
	// IsDefaultZone means that the connection had not chosen Zone. The view then computes in the current time zone
	// of the job's database, and Zone applies only to its literals.
	IsDefaultZone bool `json:"is_default_zone,omitzero"`
	// Edition selects the names under which the text and Bound see the objects of mirrored databases.
	Edition Edition `json:"edition,omitzero"`
	// View is the namespace.Key of the view that the statement creates, indexes or describes. For
	// CREATE SCHEMA, it is the key of an empty name in that schema.
	View string `json:"view"`
	// In is the schema of that view. It is empty for the job's own schema, which a clone renames.
	In     string       `json:"in,omitempty"`
	Index  string       `json:"index,omitempty"`  // that it creates
	Path   NameList     `json:"path,omitempty"`   // the search path of the connection
	Bound  Bindings     `json:"bound,omitempty"`  // of the query of a view
	Inputs InputColumns `json:"inputs,omitempty"` // of a plain view, once the job has bound it
	// Follows lists the views of other jobs that the statement may read, as from WithFollowed. The job can read
	// more of them than the author of the statement.
	Follows string `json:"follows,omitempty"`
}

// WithFollowed adds a view of a job to a value of Client.Follows. That is a string, so that statements are comparable.
func WithFollowed(follows, job, view string) string {
	if (Client{Follows: follows}).MayFollow(job, view) {
		return follows
	}
	return strings.TrimSpace(follows + " " + followed(job, view))
}

// MayFollow reports whether Follows has a view of a job.
func (c Client) MayFollow(job, view string) bool {
	return slices.Contains(strings.Fields(c.Follows), followed(job, view))
}

func followed(job, view string) string { return url.PathEscape(job) + "/" + url.PathEscape(view) }

// IsFromClient reports whether a client has sent the statement.
func (s Statement) IsFromClient() bool { return s.Client.Request != "" }

// IsClientView reports whether a client creates a view of either kind with the statement.
func (s Statement) IsClientView() bool { return s.IsFromClient() && s.Query != "" }

// IsPlainView reports whether a client creates a view that is not materialized with the statement.
func (s Statement) IsPlainView() bool { return s.IsClientView() && s.View == "" }

// IsSchema reports whether a client creates a schema with the statement.
func (s Statement) IsSchema() bool { return s.Client.In != "" && s.Client.View == s.Client.In+"." }

// OfClients returns the statements that clients have added.
func (script Script) OfClients() Script {
	return slices.DeleteFunc(slices.Clone(script), func(s Statement) bool { return !s.IsFromClient() })
}

// ClientViews returns the set of the materialized views that clients have created.
func (script Script) ClientViews() map[string]bool {
	views := map[string]bool{}
	for _, s := range script {
		if s.IsFromClient() && s.View != "" {
			views[s.View] = true
		}
	}
	return views
}

// Refusal is the reason why a request has changed nothing.
type Refusal struct {
	State    string `json:"state"` // a SQLSTATE
	Message  string `json:"message"`
	Position int    `json:"position,omitzero"` // of the statement, as in Client
	Offset   int    `json:"offset,omitzero"`   // in bytes, into its text
}

func (r *Refusal) Error() string { return r.Message }

// Undo holds what is needed to revert a request if the first build of one of its views fails.
type Undo struct {
	Request string   `json:"request"`          // its id
	Built   []string `json:"built"`            // the views that it has created, replaced or indexed
	Touched []string `json:"touched"`          // the views whose statements it has changed
	Before  Script   `json:"before,omitempty"` // the earlier statements of these
}
