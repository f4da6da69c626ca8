package yamljob

import (
	"slices"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/frontend"
)

func (r *reader) source(e entry) {
	keys := append([]string{"then", "event_time", "on_loss", "unique"}, r.connectors.SourceNames()...)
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
			in = c.Source(r.value(n, c.Name))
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
			es := r.entries(next.value, next.key, append([]string{"then", "from"}, r.connectors.SourceNames()...)...)
			var from time.Time
			if n := find(es, "from"); n != nil {
				from = frontend.Time(r.value(n, "from"))
			}
			return sabot.ThenAt(from, in, r.input(next, es))
		}
	}
	return in
}

// eventTime decodes the option event_time. A job file may write "idle: 10s then clock" as "clock_after: 10s".
func (r *reader) eventTime(n *yaml.Node) frontend.EventTime {
	options := r.convert(n, map[*yaml.Node]*option.Node{})
	v := (&option.Decoder{Report: r.job.Problem}).Value("event_time", options)
	for i, e := range options.Entries {
		if e.Key.Text != "clock_after" {
			continue
		}
		if v.Has("idle") {
			v.Errorf("clock_after includes idle: set only one of them")
			options.Entries = slices.Delete(options.Entries, i, i+1)
			break
		}
		key, value := *e.Key, *e.Value
		key.Text = "idle"
		value.Text += frontend.ThenClock
		options.Entries[i] = option.Entry{Key: &key, Value: &value}
	}
	return frontend.DecodeEventTime(v)
}
