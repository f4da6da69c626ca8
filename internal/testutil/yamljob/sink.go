package yamljob

import (
	"slices"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/plan/outline"
	"github.com/sabot-stream/sabot/internal/sql/frontend"
)

func (r *reader) sink(e entry) {
	es := r.entries(e.value, "sink "+e.key, append([]string{"from", "late"}, r.sinkNames()...)...)
	in := r.from(e, es)
	if in == nil {
		return
	}
	if n := find(es, "late"); n != nil && r.flag(n, "late") {
		from := r.scalar(find(es, "from"), "from")
		w, ok := r.late[from]
		if !ok {
			r.problem(n, "%q is not a window or an over, so it has no late rows", from)
			return
		}
		in = w.stream()
	}
	// A file may name a sink after a source or an operator, but node names in a plan are unique.
	name := e.key
	if r.streams[name] != nil {
		name += "-sink"
	}
	in = r.applyEmitMode(in, name, es)
	if s := r.destination(es, e.at); s.Immediate != nil {
		in.Immediate(name, s.Immediate)
	} else if s.Committed != nil {
		in.Sink(name, s.Committed)
	}
}

func (r *reader) view(e entry) {
	es := r.entries(e.value, "view "+e.key, "from", "key", "history")
	var key []string
	if n := find(es, "key"); n != nil {
		key = r.columnNames(n, "key")
	}
	var history time.Duration
	if n := find(es, "history"); n != nil {
		history = r.value(n, "history").Duration()
	}
	if in := r.from(e, es); in != nil {
		in.View(e.key, key...).History(history)
	}
}

func (r *reader) deadLetters(n *yaml.Node) {
	if s := r.destination(r.entries(n, "dead_letters", r.sinkNames()...), n); s.Committed != nil {
		r.job.DeadLetters(s.Committed)
	} else if s.Immediate != nil {
		r.problem(n, "dead_letters needs a sink that stores rows, such as file: {url: ...}")
	}
}

// destination decodes the one connector among a sink's entries.
func (r *reader) destination(es []entry, at *yaml.Node) (s option.Sink) {
	found := ""
	for _, c := range r.connectors {
		if n := find(es, c.Name); n != nil && found == "" {
			s, found = c.Sink(r.connectorOptions(n, c)), c.Name
		} else if n != nil {
			r.problem(at, "the sink has both %s and %s: use two sinks", found, c.Name)
		}
	}
	if found == "" {
		r.problem(at, "the sink has no destination: add file: {url: ...} or stdout: {}")
	}
	return s
}

// applyEmitMode applies the options "changes" and "final", which every sink accepts. It removes
// them from the entries, so that connectors need not declare them.
func (r *reader) applyEmitMode(in *sabot.Stream, name string, es []entry) *sabot.Stream {
	for i, e := range es {
		if !slices.Contains(r.sinkNames(), e.key) || mapped(e.value) == nil {
			continue
		}
		rest := *target(e.value) // other sinks may alias the node
		rest.Content = nil
		for _, o := range mapped(e.value) {
			if mode := frontend.EmitModes[o.key]; mode == nil {
				rest.Content = append(rest.Content, o.at, o.value)
			} else if r.flag(o.value, o.key) {
				in = (*sabot.Stream)((*outline.Stream)(in).Then(mode(name)))
			}
		}
		es[i].value = &rest
	}
	return in
}

// sinkNames returns the names of the connectors that can write.
func (r *reader) sinkNames() (names []string) {
	for _, c := range r.connectors {
		if c.Sink != nil {
			names = append(names, c.Name)
		}
	}
	return names
}
