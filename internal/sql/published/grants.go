package published

import (
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/plan/namespace"
)

// Grants lists what a user may read. If it is nil, the user may read everything.
type Grants []grant

// grant has exact names. The relation is "*" for a whole schema. The schema is public for the
// server's own relations, a job, or job/schema.
type grant struct {
	schema, relation string
	creates          bool // it permits creating views instead of reading them
}

// ParseGrants takes names of the forms shop, shop.*, shop.totals, shop/app, shop/app.orders and
// create:shop. It splits them at the last dot, since the name of a job may have dots too, though no
// slash. The result is never nil.
func ParseGrants(names []string) Grants {
	all := make(Grants, 0, len(names))
	for _, name := range names {
		if job, creates := strings.CutPrefix(name, "create:"); creates { // a new view could show all the others
			all = append(all, grant{schema: job, creates: true}, grant{schema: job, relation: "*"})
		} else if dot := strings.LastIndexByte(name, '.'); dot > strings.IndexByte(name, '/') {
			all = append(all, grant{schema: name[:dot], relation: name[dot+1:]})
		} else {
			all = append(all, grant{schema: name, relation: "*"})
		}
	}
	return all
}

// Covers reports whether all relations of a schema are granted.
func (g Grants) Covers(schema string) bool {
	return g == nil || slices.Contains(g, grant{schema: schema, relation: "*"})
}

// Allows reports whether a relation is granted.
func (g Grants) Allows(schema, name string) bool {
	return g.Covers(schema) || slices.Contains(g, grant{schema: schema, relation: name})
}

// AllowsIn reports whether a relation in a schema of a job is granted.
func (g Grants) AllowsIn(job, schema, name string) bool {
	return g.Covers(job) || g.Allows(job+"/"+schema, name)
}

// AllowsView is like AllowsIn for a view, which a grant may also name as job.view.
func (g Grants) AllowsView(job, schema, name string) bool {
	return g.AllowsIn(job, schema, name) || ((schema == job || schema == namespace.Public) && g.Allows(job, name))
}

// MayCreate reports whether the user may create, replace and drop the client views of a job.
func (g Grants) MayCreate(job string) bool {
	return g == nil || slices.Contains(g, grant{schema: job, creates: true})
}

// mentions reports whether anything in a job is granted.
func (g Grants) mentions(job string) bool {
	isInJob := func(one grant) bool { return one.schema == job || strings.HasPrefix(one.schema, job+"/") }
	return g == nil || slices.ContainsFunc(g, isInJob)
}
