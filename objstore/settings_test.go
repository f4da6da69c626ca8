package objstore_test

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

func TestSettings(t *testing.T) {
	for name, c := range map[string]struct {
		rules    []objstore.Rule
		versions bool
		refused  bool
		warned   bool
	}{
		"nothing":                   {},
		"all objects expire":        {rules: []objstore.Rule{{Name: "r", After: "7 days"}}, refused: true},
		"the folder above expires":  {rules: []objstore.Rule{{Name: "r", Prefix: "team/"}}, refused: true},
		"the beginning of the name": {rules: []objstore.Rule{{Name: "r", Prefix: "team/fl"}}, refused: true},
		"part of the state expires": {rules: []objstore.Rule{{Name: "r", Prefix: "team/flights/packs/"}},
			refused: true},
		"dead letters expire":            {rules: []objstore.Rule{{Name: "r", Prefix: "team/flights/dead/"}}},
		"another job expires":            {rules: []objstore.Rule{{Name: "r", Prefix: "team/routes/"}}},
		"another job with a longer name": {rules: []objstore.Rule{{Name: "r", Prefix: "team/flights-old/"}}},
		"old versions stay":              {versions: true, warned: true},
		"old versions of others expire": {versions: true,
			rules: []objstore.Rule{{Name: "r", Prefix: "logs/", Old: true}}, warned: true},
		"old versions of the job expire": {versions: true,
			rules: []objstore.Rule{{Name: "r", Prefix: "team/", Old: true}}},
		"old versions of a part expire": {versions: true,
			rules: []objstore.Rule{{Name: "r", Prefix: "team/flights/packs/", Old: true}}, warned: true},
	} {
		s := objstore.Settings{Bucket: "bucket b", Prefix: "team/", Rules: c.rules, Versions: c.versions}
		warnings, err := s.Check("flights/", "flights/dead/")
		if (base.KindOf(err) == base.Invalid && strings.Contains(err.Error(), "--bucket")) != c.refused ||
			(len(warnings) > 0) != c.warned {
			t.Errorf("%s: warnings %q, error %v", name, warnings, err)
		}
	}
}
