package inputs

import (
	"fmt"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/runtest"
)

func TestGlobalAggregateOverEmptyInput(t *testing.T) {
	for _, flag := range []string{"--until-idle", "--until-idle=false"} {
		t.Run(flag, func(t *testing.T) {
			j := runtest.NewCSVJob(t, "last: {from: a, dedupe: {by: [k], keep: last}}", "big: {from: last, filter: v > 5}",
				"r: {from: big, aggregate: {n: count(), total: sum(v), top: max(v), mean: avg(v / 2.0)}}").Timed("a")
			for i, step := range []struct {
				rows []string
				want string
			}{
				{nil, "0,,,"},
				{[]string{"10:00,x,1"}, "0,,,"},
				{[]string{"10:01,x,7"}, "1,7,7,3.5000000000000000"},
				{[]string{"10:02,x,2"}, "0,,,"},
				{nil, "0,,,"},
				{[]string{"10:03,y,9"}, "1,9,9,4.5000000000000000"},
			} {
				j.Add("a", step.rows...)
				j.Exits(0, flag, "--lanes", fmt.Sprint(1+i%3))
				j.Has(0, step.want)
			}
		})
	}
}

// Nothing else asks for a checkpoint if a live source has no splits.
func TestGlobalAggregateOverEmptyFolder(t *testing.T) {
	j := runtest.NewCSVJob(t, "r: {from: a, aggregate: {n: count()}}").Source("a", "none*.csv, watch: 1s", "")
	j.Add("a", "10:00,ignored,1")
	for range 2 {
		j.UntilIdle()
		j.Has(0, "0")
	}
}
