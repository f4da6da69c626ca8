package yamljob

import (
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/frontend"
)

func (r *reader) source(e entry) {
	keys := append([]string{"then", "event_time", "on_loss", "unique"}, r.sourceNames()...)
	es := r.entries(e.value, "source "+e.key, keys...)
	var options plan.SourceSpec
	for _, o := range es {
		if o.key == "event_time" {
			options.TimeSpec = r.eventTime(o.value).Spec()
		} else if decode := frontend.SourceOptions[o.key]; decode != nil {
			decode(r.value(o.value, o.key), &options)
		}
	}
	in := r.input(e, es)
	if in == nil {
		return
	}
	if use := r.used[e.key]; use != nil && use.table {
		use.input = in
		if !use.stream {
			return
		}
	}
	r.streams[e.key] = r.job.Source(e.key, in, func(_ *sabot.Job, n *plan.Node) {
		options.Identity = n.Source.Identity
		n.Source = &options
	})
}

// input decodes a source's connector and any successors under "then". It returns nil if the
// connector is missing.
func (r *reader) input(e entry, es []entry) (in connectors.Source) {
	for _, c := range r.connectors {
		if n := find(es, c.Name); n != nil && in == nil {
			in = c.Source(r.connectorOptions(n, c))
		} else if n != nil {
			r.problem(e.at, "source %q has several inputs: use several sources, or chain them with then", e.key)
		}
	}
	if in == nil {
		r.problem(e.at, "source %q has no input: add file: {url: ...}", e.key)
		return nil
	}
	for _, next := range es {
		if next.key == "then" {
			next.key = e.key + ".then"
			es := r.entries(next.value, next.key, append([]string{"then", "from"}, r.sourceNames()...)...)
			var from time.Time
			if n := find(es, "from"); n != nil {
				from = frontend.Time(r.value(n, "from"))
			}
			return sabot.ThenAt(from, in, r.input(next, es))
		}
	}
	return in
}

// sourceNames returns the names of the connectors that can read.
func (r *reader) sourceNames() (names []string) {
	for _, c := range r.connectors {
		if c.Source != nil {
			names = append(names, c.Name)
		}
	}
	return names
}

func (r *reader) eventTime(n *yaml.Node) frontend.EventTime {
	return frontend.DecodeEventTime(r.value(n, "event_time"))
}
