package request

import (
	"fmt"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Every commit stores the outcomes, so all but the latest reasons are abridged.
const (
	maxOutcomes    = 100
	maxFullReasons = 16
	abridgedLength = 200
)

// Outcome returns the record that settles a request. refusal is nil if the request takes effect.
func (r Request) Outcome(refusal *plan.Refusal) *pb.Outcome {
	o := &pb.Outcome{Number: r.Number, Id: r.ID, Action: fmt.Sprintf("%.*s", abridgedLength, r)}
	if refusal != nil {
		o.Refusal = checkpoint.StorableError(refusal.Message)
		o.State = refusal.State
		o.Position, o.Offset = uint32(refusal.Position), uint32(refusal.Offset)
	}
	return o
}

// RefusalOf returns the refusal in an outcome, or nil. The outcome may be nil.
func RefusalOf(o *pb.Outcome) *plan.Refusal {
	if o.GetRefusal() == "" {
		return nil
	}
	return &plan.Refusal{State: o.State, Message: o.Refusal, Position: int(o.Position), Offset: int(o.Offset)}
}

// progress points to the fields of a pb.Instance that describe one log.
type progress struct {
	last     *uint64 // all requests up to this number are settled
	outcomes *[]*pb.Outcome
}

func (l Log) in(instance *pb.Instance) progress {
	if instance == nil { // as in a clone that has not started yet
		instance = &pb.Instance{}
	}
	if l == Owner {
		return progress{&instance.LastOwnerRequest, &instance.OwnerOutcomes}
	}
	return progress{&instance.LastRequest, &instance.Outcomes}
}

func (p progress) indexOf(number uint64) int {
	return slices.IndexFunc(*p.outcomes, func(o *pb.Outcome) bool { return o.Number == number })
}

// Outcomes returns the latest outcomes, oldest first. The caller must not modify them.
func (l Log) Outcomes(manifest *pb.Manifest) []*pb.Outcome {
	return *l.in(manifest.GetInstance()).outcomes
}

// OutcomeOf returns the outcome of a request, or nil if it is pending or was settled long ago.
func (l Log) OutcomeOf(manifest *pb.Manifest, id string) *pb.Outcome {
	for _, o := range slices.Backward(l.Outcomes(manifest)) {
		if o.Id == id {
			return o
		}
	}
	return nil
}

// IsSettled reports whether the job has carried out or refused the request with the number of r.
func (l Log) IsSettled(manifest *pb.Manifest, r Request) bool {
	p := l.in(manifest.GetInstance())
	return r.Number <= *p.last || p.indexOf(r.Number) >= 0
}

// Settle records outcomes in the instance of the next manifest. They may overtake a request that
// waits for the next process. If a request is undone, its second outcome replaces the first.
func (l Log) Settle(instance *pb.Instance, outcomes []*pb.Outcome) {
	p := l.in(instance)
	for _, o := range outcomes {
		if i := p.indexOf(o.Number); i >= 0 {
			*p.outcomes = slices.Delete(*p.outcomes, i, i+1)
		}
		*p.outcomes = append(*p.outcomes, proto.CloneOf(o))
	}
	for p.indexOf(*p.last+1) >= 0 {
		*p.last++
	}
	kept := (*p.outcomes)[max(0, len(*p.outcomes)-maxOutcomes):]
	for _, o := range kept[:max(0, len(kept)-maxFullReasons)] {
		o.Refusal = fmt.Sprintf("%.*s", abridgedLength, o.Refusal)
	}
	*p.outcomes = kept
}

// Skip settles requests without an outcome. A new job skips the requests that it finds, because
// they were meant for a deleted job of the same name.
func (l Log) Skip(instance *pb.Instance, all []Request) {
	last := l.in(instance).last
	for _, r := range all {
		*last = max(*last, min(r.Number, math.MaxUint32)) // a hostile number must not cause an overflow
	}
}
