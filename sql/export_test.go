package sql

// UsesOf returns how many runs a plan, which may be nil, has answered.
func UsesOf(p *KeptPlan) int {
	if p == nil {
		return 0
	}
	return p.uses
}
