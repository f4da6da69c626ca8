package startup

import "github.com/sabot-stream/sabot/checkpoint"

// recordResults brings the records of the views and sinks in the first manifest up to date.
func (a *attempt) recordResults() {
	checkpoint.RecordResults(a.Manifest, a.Graph.Plan)
	checkpoint.PlanSwaps(a.Manifest, a.Graph.Plan)
}
