package view

import (
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Omitted counts the rows and records that the operators of a view, or those upstream, could not
// process, and which the job's dead letters list. It counts late rows apart.
type Omitted struct {
	Rows   int64  // those that fail now, and dead letters that no replay has accepted
	Reason string // the most frequent; empty if Rows is 0
	Late   int64  // rows that were dropped because they came after the watermark
}

// omittedBy returns the rows that are missing from the input of a node.
func omittedBy(manifest *pb.Manifest, job *plan.Plan, view *plan.Node) (o Omitted) {
	var failing, dead, most int64
	upstream := map[int]bool{view.ID: true}
	for id := view.ID; id >= 0; id-- { // inputs precede their consumers
		if !upstream[id] {
			continue
		}
		for _, in := range job.Nodes[id].Inputs {
			upstream[in] = true
		}
		counts := checkpoint.OperatorOf(manifest, job.Nodes[id].Name)
		rows, cause := checkpoint.Failing(counts)
		failing += rows
		o.Late += counts.GetLate()
		if cause.GetRows() > most {
			most, o.Reason = cause.Rows, cause.Reason
		}
		// A replay is counted at its source, even if a later operator had rejected the record.
		rejected := counts.GetDead() - counts.GetReplayed()
		dead += rejected
		if rejected > most {
			most, o.Reason = rejected, counts.Reason
		}
	}
	o.Rows = failing + max(0, dead)
	if o.Rows == 0 {
		o.Reason = ""
	}
	return o
}
