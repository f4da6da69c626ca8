package yamljob

import (
	"maps"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/plan/mirror"
	"github.com/sabot-stream/sabot/internal/sql/frontend"
)

func (r *reader) mirror(e entry) {
	var (
		from    connectors.Database
		to      connectors.MirrorSink
		options mirror.Options
	)
	fields := frontend.MirrorFields(&options)
	maps.Copy(fields, option.Fields{
		"from": func(v option.Value) {
			if c, options, ok := r.connectorIn(v, r.connectors.SourceNames()); ok {
				from = frontend.DecodeDatabase(c, options)
			}
		},
		"to": func(v option.Value) {
			if c, options, ok := r.connectorIn(v, r.connectors.SinkNames()); ok {
				to = frontend.DecodeMirrorSink(c, options)
			}
		},
	})
	v := r.value(e.value, "mirror "+e.key)
	v.Decode(fields)
	if !v.Has("from") || !v.Has("to") {
		r.problem(e.at, `mirror %q needs both from and to, as in {from: {postgres: {url: "${PGURL}"}}, `+
			`to: {iceberg: "lake/{schema}/{table}"}}`, e.key)
	}
	if from != nil && to != nil {
		r.job.Mirror(e.key, from, to, sabot.MirrorOptions(options))
	}
}

// connectorIn returns the connector that is the only key of a mapping, with its options. It must be
// among names.
func (r *reader) connectorIn(v option.Value, names []string) (c option.Connector, options option.Value, ok bool) {
	keys, hint := 0, ""
	for key, value := range v.Entries() {
		keys++
		hint = r.connectors.OptInHint(key.Text())
		if ok = slices.Contains(names, key.Text()); ok {
			c, _ = r.connectors.Find(key.Text())
			options = value
		}
	}
	if keys != 1 || !ok {
		v.Errorf("%s must have exactly one key, the name of a connector%s: %s", v.Name, hint,
			strings.Join(names, ", "))
		return c, options, false
	}
	return c, options, true
}
