package checkpoint

import "github.com/sabot-stream/sabot/checkpoint/pb"

// Amendment is a change of a running job that no worker needs to know of, such as a comment on a
// view, or the refusal of a request. Any commit of the term can carry it.
type Amendment struct {
	Plan     []byte       // has the same nodes as the committed plan
	Instance *pb.Instance // with the outcomes of the requests
}

// Apply amends the next manifest.
func (a Amendment) Apply(next *pb.Manifest) { next.Plan, next.Instance = a.Plan, a.Instance }
