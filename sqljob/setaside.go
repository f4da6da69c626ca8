package sqljob

import "github.com/sabot-stream/sabot/internal/planner"

var _ planner.ViewPart = part{}

// View implements planner.ViewPart.
func (p part) View() string {
	if p.relation.isMaterialized() {
		return p.relation.name
	}
	return ""
}
