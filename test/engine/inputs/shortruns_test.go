package inputs

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/runtest"
)

func TestShortRunsReportDroppedRows(t *testing.T) {
	j := runtest.NewCSVJob(t, "r: {from: a, key_by: k, window: {tumbling: 1h}, aggregate: {n: sum(v)}}").Timed("a")
	j.Add("a", "12:00,x,1")
	j.UntilIdle()
	j.Add("a", "10:00,x,1", "12:01,x,oops")
	j.UntilIdle()
	j.Has(1)
	j.Says("dead letters have 2 bad records,")
	j.Add("a", "10:00,x,1", "10:01,x,1")
	j.UntilIdle()
	j.Says(`3 rows came too late for "r" (2 in this run)`)
	j.Exits(0, "--drain")
	j.Says("4 bad records (0 in this run)")
}

const (
	selectPair = "select: {x: a.v, y: b.v}"
	dedupeA    = "d: {from: a, dedupe: {by: [k], within: 10m}}"
)

// An operator that is ahead of another input of its stage resumes at its own watermark.
func TestShortRunsKeepInputWatermarks(t *testing.T) {
	for name, options := range map[string]string{"untimed": "", "slow": "event_time: at"} {
		t.Run(name, func(t *testing.T) {
			j := runtest.NewCSVJob(t, dedupeA, "r: {join: [d, b], on: k, select: {x: d.v, y: b.v}}")
			j.Timed("a").Source("b", "*.csv", options).Add("b", "00:00,x,7")
			for _, row := range []string{"10:00,x,1", "12:30,z,0", "12:40,z,0", "12:50,x,2"} {
				j.Add("a", row)
				j.UntilIdle()
			}
			j.Has(0, "1,7")
			j.Operators[1] = "p: {join: [d, b], on: k, select: {x: d.v, y: b.v, at: d.at}}"
			j.Operators = append(j.Operators, "r: {from: p, filter: at is not null, select: [x, y]}")
			j.Add("a", "13:00,z,0")
			j.Add("b", "00:01,x,8")
			j.Exits(0, "--until-idle", "--allow-state-loss") // the join starts empty, but d does not
			j.Has(0, "1,7", "2,8")
		})
	}
}

// A single file ends in a short run, and the job still finds the new files of its other sources.
func TestShortRunsEndSingleFile(t *testing.T) {
	j := runtest.NewCSVJob(t, "b: {from: prices, dedupe: {by: [v]}}", "r: {join: [a, b], type: asof, on: k, "+selectPair+"}")
	j.Timed("a").Source("prices", "1.csv", "event_time: at").Add("prices", "09:00,x,50")
	j.Add("a", "10:00,x,1", "11:00,x,2")
	j.UntilIdle()
	j.Has(0, "1,50")
	j.Add("a", "12:00,x,3")
	j.UntilIdle()
	j.Has(0, "1,50", "2,50")
}

// A row whose partner has expired is counted, and is not published as unmatched.
func TestJoinCountsMissedMatches(t *testing.T) {
	for _, how := range []string{"inner", "left", "right", "full", "semi", "anti"} {
		for name, bound := range map[string]string{
			"within": "within: 1h",
			"keep":   "keep: 1h",
			"where":  "where: a.at <= b.at",
			"window": "window: {tumbling: 1h}",
		} {
			t.Run(how+"/"+name, func(t *testing.T) {
				j := runtest.NewCSVJob(t, fmt.Sprintf("p: {join: [a, b], type: %s, on: k, %s, select: {x: a.v}}", how, bound),
					"r: {from: p, filter: x = 1}").Timed("a", "b")
				j.Add("a", "11:10,y,0")
				j.Add("b", "10:05,x,2", "11:10,y,0")
				j.UntilIdle()
				j.Add("a", "10:30,x,1", "15:00,y,0")
				j.Add("b", "15:00,y,0")
				j.UntilIdle()
				j.Has(1)
			})
		}
	}
}

// The second run brings one row that may have belonged to state which has expired.
func TestRowsBehindExpiredStateAreLate(t *testing.T) {
	const count = "key_by: k, aggregate: {n: count()}, "
	for name, operator := range map[string]string{
		"hopping":    count + "window: {hopping: 2h, every: 1h}",
		"cumulating": count + "window: {cumulating: 24h, every: 1h}",
		"session":    count + "window: {session: 1h}",
		"keep last":  "dedupe: {by: [k], keep: last, within: 1h}",
		"keep first": "dedupe: {by: [v]}",
	} {
		for _, first := range []string{"--until-idle", "--until-idle=false"} {
			t.Run(name+first, func(t *testing.T) {
				j := runtest.NewCSVJob(t, "r: {from: a, "+operator+"}").Timed("a")
				j.Add("a", "10:00,x,0", "11:00,y,1", "11:10,y,1")
				j.Exits(0, first)
				j.Add("a", "10:30,x,1")
				j.UntilIdle()
				j.Says("1 row came too late")
			})
		}
	}
}

func TestJoinAfterEndOfInput(t *testing.T) {
	for _, bound := range []string{"within: 1h", "keep: 1h", "window: {tumbling: 1h}"} {
		t.Run(bound[:4], func(t *testing.T) {
			j := runtest.NewCSVJob(t, "r: {join: [a, b], on: k, "+bound+", "+selectPair+"}").Timed("a", "b")
			j.Add("a", "10:00,x,1")
			j.Add("b", "10:00,other,0")
			j.Exits(0)
			j.Add("a", "12:00,x,3")
			j.Add("b", "10:10,x,2", "12:10,x,4")
			j.Exits(0)
			j.Has(1, "3,4")
		})
	}
}

func TestAsOfJoinAfterEndOfInput(t *testing.T) {
	for name, bound := range map[string]string{"within": "within: 1h, ", "unbounded": ""} {
		t.Run(name, func(t *testing.T) {
			j := runtest.NewCSVJob(t, "r: {join: [a, b], type: left asof, on: k, "+bound+selectPair+"}").Timed("a", "b")
			j.Add("a", "10:01,x,1")
			j.Add("b", "10:00,x,50", "10:00,y,60", "10:30,y,70")
			j.Exits(0)
			j.Add("a", "10:10,x,2")
			j.Exits(0)
			j.Has(0, "1,50", "2,50")
			j.Add("a", "10:20,y,3", "10:40,y,4") // the first one needs a price that has been replaced
			j.Exits(0)
			j.Has(1, "1,50", "2,50", "4,70")
		})
	}
}

// The retractions of an outer join carry event times far behind the watermark.
func TestOperatorsOverOldRetractions(t *testing.T) {
	const join = "join: [o, c], on: k, select: {x: x, y: y}, "
	for i, c := range []struct{ operator, want string }{ // without a result, the job must be refused
		{join + "within: 1h", "1,2"},
		{join + "type: semi, within: 1h", "1,2"},
		{join + "where: o.at <= c.at", "1,2"},
		{"from: o, key_by: k, aggregate: {n: count(), y: last(y)}", "x,1,2"},
		{join + "keep: 1h", ""},
		{join + "window: {tumbling: 1h}", ""},
		{join + "type: asof", ""},
		{"from: o, key_by: k, window: {tumbling: 1h}, aggregate: {n: count()}", ""},
		{"from: o, key_by: k, window: {session: 1h}, aggregate: {n: count()}", ""},
		{"from: o, dedupe: {by: [k], within: 1h}", ""},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			j := runtest.NewCSVJob(t, "all: {join: [a, b], type: left, on: k, select: {k: a.k, at: a.at, x: a.v, y: b.v}}",
				"o: {from: all, filter: x > 0}", "r: {"+c.operator+"}").Timed("a", "b")
			if strings.HasPrefix(c.operator, join) {
				j.Timed("c").Add("c", "10:00,x,3", "13:00,r,0")
			}
			j.Add("a", "10:00,x,1", "13:00,p,0")
			j.Add("b", "13:00,q,0")
			if c.want == "" {
				j.Exits(2)
				j.Says(`"r": `)
				return
			}
			j.UntilIdle()
			j.Add("b", "10:30,x,2")
			j.UntilIdle()
			j.Has(0, c.want)
		})
	}
}
