package published

import (
	"slices"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/sourcedb"
)

// maxDescribing is the time that one statement spends on describing views, which any user of a
// database can create. It omits the remaining ones, and the next statement continues with these.
const maxDescribing = 10 * time.Second

// DatabaseViews remembers the descriptions of the views in mirrored databases. The zero value has
// none. It is safe for concurrent use.
type DatabaseViews struct {
	mu    sync.Mutex
	byJob map[string]describedViews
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
			inputs = append(inputs, t.Name(), t.Dropped, t.Columns, t.Types, t.Key)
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
	if !ok && c.jobs.describing < maxDescribing {
		began := clock.Real().Now()
		known, _ = sourcedb.Describe(c.Plan.MirrorOf(t.Mirror), t.Schema, t.Name) // A query reports the error.
		c.jobs.describing += clock.Real().Now().Sub(began)
		views.Store(t, known)
	}
	d, _ := known.(*sourcedb.Description)
	if d == nil || slices.ContainsFunc(d.Tables, func(table plan.Target) bool { return !c.IsGranted(table) }) {
		return nil
	}
	return d
}
