package yamljob

import (
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
)

type lookupMethod func(s *sabot.Stream, name string, table connectors.Table, opts ...sabot.JoinOption) *sabot.Stream

// lookups lists the join types whose second input is a table.
var lookups = map[string]lookupMethod{
	"lookup":      (*sabot.Stream).Lookup,
	"left lookup": (*sabot.Stream).LeftLookup,
}

// findUses records whether each source is read as a stream, a lookup table or both. It runs first,
// because a source that only serves lookups must not become a stream.
func (r *reader) findUses(top []entry) {
	r.used = map[string]*sourceUse{}
	of := func(n *yaml.Node) *sourceUse {
		n = target(n)
		if r.used[n.Value] == nil {
			r.used[n.Value] = &sourceUse{}
		}
		return r.used[n.Value]
	}
	for _, section := range []string{"operators", "views", "sinks"} {
		for _, e := range mapped(find(top, section)) {
			es := mapped(e.value)
			if from := find(es, "from"); from != nil {
				for _, n := range append(slices.Clip(from.Content), from) {
					of(n).stream = true
				}
			}
			how := find(es, "type")
			inputs := inputsOf(find(es, "join"))
			for i, x := range inputs {
				if i == 1 && how != nil && lookups[how.Value] != nil {
					of(x.value).table = true
				} else {
					of(x.value).stream = true
				}
			}
		}
	}
}
