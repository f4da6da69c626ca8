package published

import (
	"slices"
	"strings"
)

// Grants lists what a user may read. If it is nil, the user may read everything.
type Grants []grant

// grant has exact names. The relation is "*" for a whole schema.
type grant struct {
	schema, relation string
	creates          bool // it permits creating views instead of reading them
}

// ParseGrants takes names of the forms shop, shop.*, shop.totals and create:shop. It splits them at the last dot,
// since the name of a job may have dots too. The result is never nil.
func ParseGrants(names []string) Grants {
	all := make(Grants, 0, len(names))
	for _, name := range names {
		if job, creates := strings.CutPrefix(name, "create:"); creates { // a new view could show all the others
			all = append(all, grant{schema: job, creates: true}, grant{schema: job, relation: "*"})
		} else if dot := strings.LastIndexByte(name, '.'); dot >= 0 {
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

// MayCreate reports whether the user may create, replace and drop the client views of a job.
func (g Grants) MayCreate(job string) bool {
	return g == nil || slices.Contains(g, grant{schema: job, creates: true})
}

// mentions reports whether anything in a schema is granted.
func (g Grants) mentions(schema string) bool {
	return g == nil || slices.ContainsFunc(g, func(one grant) bool { return one.schema == schema })
}
