package published

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/namespace"
	"github.com/sabot-stream/sabot/view"
)

// Catalog is the catalog of a job's commit, as one user sees it.
type Catalog struct {
	*view.Catalog
	grants Grants
	jobs   *Jobs
}

// CatalogOf returns the catalog of a job's commit. It returns nil if the commit is nil or hidden.
func (j *Jobs) CatalogOf(job string, commit *view.View) (*Catalog, error) {
	if commit == nil || !j.mayRead(job) {
		return nil, nil
	}
	c, err := commit.Catalog()
	if err != nil {
		return nil, err
	}
	return &Catalog{c, j.Grants, j}, nil
}

// Scope returns the scope of the user's names.
func (c *Catalog) Scope(path ...string) namespace.Scope {
	return namespace.Scope{Path: path, Sees: c.Sees}
}

// Sees reports whether the user may query a relation, which may be nil. No other relation seems to
// exist.
func (c *Catalog) Sees(r *namespace.Relation) bool {
	if r != nil && (r.Kind == namespace.DatabaseView || r.Kind == namespace.Unmaintained) {
		return c.grants.Covers(c.Job) || c.DescribeView(r.Target) != nil
	}
	if r == nil || (r.Kind != namespace.PlainView && c.Views[r.Target] == nil && c.Tables[r.Target] == nil) {
		return false
	}
	if c.grants.Covers(c.Job) { // A query checks the views of other jobs when it reads them.
		return true
	}
	// A plain view is not a security barrier, since its errors and plans show its inputs.
	for _, t := range c.Expand(r.Target) {
		if !c.IsGranted(t) {
			return false
		}
	}
	return true
}

// Expand returns a target, and if that is a plain view, all relations that a query of it reads.
func (c *Catalog) Expand(t plan.Target) []plan.Target {
	all := []plan.Target{t}
	for i := 0; i < len(all); i++ {
		r := c.Find(all[i])
		if r == nil || r.Kind != namespace.PlainView {
			continue
		}
		for _, input := range c.Plan.TargetsOf(r.Statement.Client) {
			if !slices.Contains(all, input) {
				all = append(all, input)
			}
		}
	}
	return all
}

// IsGranted reports whether a grant covers the target of a name in one of the job's statements.
func (c *Catalog) IsGranted(t plan.Target) bool {
	switch r := c.Find(t); {
	case t.Job != "":
		return c.grants.Allows(t.Job, t.Name)
	case r == nil:
		return c.grants.Covers(c.Job)
	case r.IsMirrored(): // The grant for a view must not pass to a table when the view is dropped.
		return c.grants.AllowsIn(c.Job, r.Schema, r.Name)
	default:
		return c.grants.AllowsView(c.Job, r.Schema, r.Name)
	}
}

// Listed returns the relations that the user can query by their schemas and names.
func (c *Catalog) Listed() (listed []*namespace.Relation) {
	for _, r := range c.Relations {
		if c.IsListed(c.Scope(), r) {
			listed = append(listed, r)
		}
	}
	return listed
}

// VisibleSchemas returns the schemas that the user may know of.
func (c *Catalog) VisibleSchemas() []string {
	if c.grants.Covers(c.Job) && c.Plan.TakesRequests() {
		return c.Schemas
	}
	var schemas []string
	for _, r := range c.Listed() {
		schemas = append(schemas, r.Schema)
	}
	return slices.Compact(schemas)
}
