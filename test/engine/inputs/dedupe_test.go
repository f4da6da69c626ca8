package inputs

import (
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/runtest"
)

func TestDedupeBreaksTiesByPosition(t *testing.T) {
	for name, c := range map[string]struct {
		from, options string
		want          []string
	}{
		"last":        {"a", "keep: last", []string{"x,5", "y,4", "z,6"}},
		"last of run": {"a", "keep: last, within: 1h", []string{"x,5", "y,4", "z,6"}},
		"first":       {"a", "keep: first", []string{"x,3", "y,8", "z,7"}},
		"chained":     {"distinct", "keep: last", []string{"x,5", "y,4", "z,6"}},
	} {
		t.Run(name, func(t *testing.T) {
			j := runtest.NewCSVJob(t, "d: {from: "+c.from+", dedupe: {by: [k], "+c.options+"}}",
				"r: {from: d, select: [k, v]}").Timed("a")
			if c.from != "a" {
				j.Operators = append([]string{"distinct: {from: a, dedupe: {by: [v, k]}}"}, j.Operators...)
			}
			j.Add("a", "10:00,x,3", "10:00,x,9", "10:00,x,1", "10:00,x,5", "10:00,y,8", "10:00,y,2", "10:00,z,7")
			j.Add("a", "10:00,y,4", "10:00,z,1")
			j.Exits(0, "--until-idle", "--lanes", "3")
			j.Add("a", "10:00,z,6")
			j.Exits(0, "--lanes", "2")
			j.Has(0, c.want...)
		})
	}
}
