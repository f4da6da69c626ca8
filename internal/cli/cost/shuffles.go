package cost

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
)

// valueBytes is the assumed mean size of a shuffled value.
const valueBytes = 12

// ShufflesOf returns Job.Shuffles for the plan of a manifest, from the rows that its operators have
// emitted so far. It returns nil if the job has read no rows.
func ShufflesOf(manifest *pb.Manifest) ([]float64, error) {
	events := float64(checkpoint.RowsRead(manifest))
	if events == 0 {
		return nil, nil
	}
	p, err := checkpoint.PlanOf(manifest)
	if err != nil {
		return nil, err
	}
	counts := map[string]*pb.OperatorCounts{}
	for _, o := range manifest.Operators {
		counts[o.Name] = o
	}
	stageOf := make([]int, len(p.Nodes)) // the id of the shuffle that has begun a node's stage, or 0
	byStage := map[int]float64{}
	for _, n := range p.Nodes { // a node follows its inputs
		if len(n.Inputs) == 0 {
			continue
		}
		from := p.Nodes[n.Inputs[0]]
		stageOf[n.ID] = stageOf[from.ID]
		// A KeyBy whose rows stay in their lane runs as an operator, and so has counts.
		if n.Kind != plan.KindKeyBy || counts[n.Name] != nil {
			continue
		}
		stageOf[n.ID] = n.ID
		rows := counts[from.Name].GetRowsOut()
		if aggregation := onlyAggregation(p, n); aggregation != nil { // The senders may have pre-aggregated.
			rows = counts[aggregation.Name].GetRowsIn()
		}
		byStage[stageOf[from.ID]] += float64(rows) * float64(valueBytes*len(n.Columns)) / events
	}
	shuffles := slices.AppendSeq([]float64{}, maps.Values(byStage))
	slices.Sort(shuffles)
	return shuffles, nil
}

// onlyAggregation returns the only consumer of a node if that is an aggregation, and otherwise nil.
func onlyAggregation(p *plan.Plan, n *plan.Node) (found *plan.Node) {
	for _, next := range p.Nodes[n.ID+1:] {
		if !slices.Contains(next.Inputs, n.ID) {
			continue
		}
		if found != nil || (next.Kind != plan.KindAggregate && next.Kind != plan.KindWindow) {
			return nil
		}
		found = next
	}
	return found
}

func (j Job) shuffles() []float64 {
	if j.Shuffles == nil {
		return []float64{rowBytes}
	}
	return j.Shuffles
}
