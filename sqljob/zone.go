package sqljob

import (
	"regexp"
	"slices"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/internal/plan"
)

// setsZone matches the statement that chooses a script's time zone. A plan stores only its text.
var setsZone = regexp.MustCompile(`(?im)^\s*set\s+(time\s+zone|"?timezone)\b`)

// hasZone reports whether a script or a result of a plan has a time zone.
func hasZone(script []plan.Statement, relations []*plan.Relation) bool {
	return slices.ContainsFunc(script, func(s plan.Statement) bool { return setsZone.MatchString(s.Text) }) ||
		slices.ContainsFunc(relations, func(r *plan.Relation) bool { return r.Zone != "" && !calendar.IsUTC(r.Zone) })
}

// keepsUTC returns plan.Plan.KeepsUTC for the successor of a plan.
func keepsUTC(earlier *plan.Plan) bool {
	return len(earlier.Queries) > 0 && !earlier.HasLocalTimes && hasZone(earlier.Script, earlier.Relations)
}

// recordZone sets the flags of the plan that say what its time zone applies to.
func (c *compiler) recordZone() {
	c.Plan.KeepsUTC = c.keepsUTC
	c.Plan.HasLocalTimes = !c.keepsUTC && (hasZone(c.Outline.Script, c.Plan.Relations) || hasZone(c.Plan.Script, nil))
}
