package published

import (
	"slices"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/sourcedb"
)

// Any user of a database can create views that take long to describe. A statement omits the views
// for which it has no time, and a later one continues with these.
const (
	// maxDescribing applies to each statement, for the owners that may read all tables.
	maxDescribing = 10 * time.Second
	// Any other owner has a token bucket for all statements, and so displaces only its own views.
	describingBurst = time.Second
	refillSlowdown  = 20 // the seconds in which the bucket regains one second
)

// DatabaseViews remembers the descriptions of the views in mirrored databases. The zero value has
// none. It is safe for concurrent use.
type DatabaseViews struct {
	mu       sync.Mutex
	byJob    map[string]describedViews
	refilled map[viewOwner]time.Time // when each token bucket will be full again
}

type viewOwner struct{ job, role string }

// spend takes time from an owner's token bucket, and reports whether any remains.
func (v *DatabaseViews) spend(owner viewOwner, took time.Duration) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.refilled == nil {
		v.refilled = map[viewOwner]time.Time{}
	}
	now := clock.Real().Now()
	wait := max(0, v.refilled[owner].Sub(now)) + took*refillSlowdown
	v.refilled[owner] = now.Add(wait)
	return wait < describingBurst*refillSlowdown
}

type describedViews struct {
	plan   *plan.Plan
	digest string    // of all that they depend on, which most edits of the job leave as it is
	views  *sync.Map // a *sourcedb.Description, which may be nil, by plan.Target
}

func (v *DatabaseViews) of(job string, p *plan.Plan) *sync.Map {
	v.mu.Lock()
	defer v.mu.Unlock()
	known := v.byJob[job]
	if known.plan == p {
		return known.views
	}
	var inputs []any
	for _, m := range p.Mirrors {
		inputs = append(inputs, m.Defaults, m.Definitions)
		for _, t := range m.Tables {
			inputs = append(inputs, t.Name(), t.Dropped, t.Columns, t.Types, t.Key, t.Excluded)
		}
	}
	if digest := plan.Hash(inputs...); digest != known.digest {
		known = describedViews{digest: digest, views: &sync.Map{}}
	}
	if v.byJob == nil {
		v.byJob = map[string]describedViews{}
	}
	known.plan = p
	v.byJob[job] = known
	return known.views
}

// DescribeView describes a view of a mirrored database. It returns nil if the user cannot query it.
func (c *Catalog) DescribeView(t plan.Target) *sourcedb.Description {
	if !c.IsGranted(t) {
		return nil
	}
	views := c.jobs.DatabaseViews.of(c.Job, c.Plan)
	known, ok := views.Load(t)
	if !ok {
		if known, ok = c.describeInTime(t); !ok {
			c.jobs.OmitsViews = true
			return nil
		}
		views.Store(t, known)
	}
	d, _ := known.(*sourcedb.Description)
	if d == nil || slices.ContainsFunc(d.Tables, func(table plan.Target) bool { return !c.IsGranted(table) }) {
		return nil
	}
	return d
}

// describeInTime returns false if no time is left for a view.
func (c *Catalog) describeInTime(t plan.Target) (*sourcedb.Description, bool) {
	m := c.Plan.MirrorOf(t.Mirror)
	view, _ := m.View(t.Schema, t.Name)
	spend := func(took time.Duration) bool {
		if len(m.Denied[view.Owner]) > 0 {
			return c.jobs.DatabaseViews.spend(viewOwner{c.Job, view.Owner}, took)
		}
		c.jobs.describing += took
		return c.jobs.describing < maxDescribing
	}
	if !spend(0) {
		return nil, false
	}
	began := clock.Real().Now()
	described, _ := sourcedb.Describe(m, t.Schema, t.Name) // A query reports the error.
	spend(clock.Real().Now().Sub(began))
	return described, true
}
