package view

import (
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/namespace"
)

// Catalog resolves the SQL names of a job's relations, as of one checkpoint. It is meant for the SQL
// server, and must not be modified.
type Catalog struct {
	*namespace.Catalog
	Plan   *plan.Plan
	Views  map[plan.Target]*Materialized
	Tables map[plan.Target]*MirroredTable
}

// Catalog returns the job's catalog. A later Refresh does not affect it.
func (v *View) Catalog() (*Catalog, error) { return v.current().catalog() }

func catalogOf(s *version) (*Catalog, error) {
	views, err := s.materialized()
	if err != nil {
		return nil, err
	}
	tables, err := s.mirrored()
	if err != nil {
		return nil, err
	}
	c := &Catalog{Plan: s.defined.plan, Views: map[plan.Target]*Materialized{}, Tables: map[plan.Target]*MirroredTable{}}
	kinds := map[string]namespace.Kind{} // The script lacks the views that are written in Go.
	for _, m := range views {
		c.Views[plan.Target{Name: m.Name}] = m
		kinds[m.Name] = namespace.Materialized
	}
	for _, t := range tables {
		c.Tables[c.Plan.MirrorOf(t.mirror).TargetOf(t.listed)] = t
	}
	named := *c.Plan
	named.Job = s.manifest.Job // A clone has the plan of its origin until it starts.
	c.Catalog = namespace.Of(&named, kinds)
	return c, nil
}
