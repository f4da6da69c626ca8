package edit

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/schemacodec"
)

// outputChange is an output that an edit adds to the manifest.
type outputChange struct {
	sink   string
	schema []byte // of the sink's rows, encoded
	kind   outputKind
}

type outputKind uint8

const (
	emptyOutput        outputKind = iota // it only brings new columns to the destination
	republication                        // it has all rows of the sink's result table
	replacement                          // it truncates the destination, unless that has rows of other writers
	foreignReplacement                   // it truncates the destination in any case
)

func (o outputChange) apply(manifest *pb.Manifest) {
	switch o.kind {
	case emptyOutput:
		checkpoint.AddEmptyOutput(manifest, o.sink, o.schema)
	case republication:
		checkpoint.Reconcile(manifest, o.sink, o.schema, false)
	default:
		checkpoint.Replace(manifest, o.sink, o.schema, o.kind == replacement)
	}
}

func (r *reporter) addOutput(sink *plan.Node, kind outputKind) {
	r.outputs = append(r.outputs, outputChange{sink.Name, r.schemaOf(sink.Name), kind})
}

// schemaOf returns the columns of a committed sink of the merged plan as pb.Output has them, or nil if there
// is no such sink.
func (r *reporter) schemaOf(sink string) []byte {
	n := r.plan.named[sink]
	if n == nil || !n.Publishes() {
		return nil
	}
	return schemacodec.Encode(r.plan.bound.Nodes[n.ID].In[0].Columns)
}

// waitingOutputs returns the outputs that are open, or closed but not published. It omits the parts of builds
// and copies that the merged plan does not continue.
func (r *reporter) waitingOutputs(recopied map[string]bool) (all []*pb.Output) {
	// A failed sink cannot finish replacing its rows. Its next build replaces them all anyway.
	abandonsReplacement := map[string]bool{}
	for _, o := range r.manifest.Outputs {
		if checkpoint.Reconciles(o) && r.plan.named[o.Sink] == nil && slices.Contains(r.facts.SetAside, o.Sink) {
			abandonsReplacement[o.Sink] = true
		}
	}
	for _, o := range r.manifest.Outputs {
		n, s := r.plan.named[o.Sink], r.stored.named[o.Sink]
		isPartOfBuild := !o.Closed && o.JobWide && checkpoint.Building(r.manifest, o.Sink)
		abandonsBuild := isPartOfBuild && (n == nil || r.plan.of(n).stored == nil)
		abandonsCopy := recopied[o.Sink] || (s != nil && s.IsMirrorSink() && n == nil)
		if !abandonsBuild && !abandonsCopy && !abandonsReplacement[o.Sink] {
			all = append(all, o)
		}
	}
	return all
}

// keepOutputs adds the waiting outputs to the change. It closes an open output if the sink's schema has changed
// at all, even in nullability, because new rows could not be appended to it.
func (r *reporter) keepOutputs(waiting []*pb.Output) {
	for _, o := range waiting {
		o = proto.CloneOf(o)
		schema := r.schemaOf(o.Sink)
		o.Closed = o.Closed || !bytes.Equal(o.Schema, schema)
		if s := r.stored.named[o.Sink]; schema == nil && o.Destination == "" && s != nil && s.Sink != nil {
			o.Destination = s.Sink.Identity
			if !r.reopens(o.Destination) {
				r.suspend(o, s.Sink.Identity)
				continue
			}
		} else if o.Destination != "" && !r.reopens(o.Destination) {
			r.suspend(o, o.Destination)
			continue
		}
		r.change.Outputs = append(r.change.Outputs, o)
	}
}

func (r *reporter) suspend(o *pb.Output, identity string) {
	s := cmp.Or(r.resume(o.Sink, identity), &pb.Suspended{Name: o.Sink, Identity: identity})
	o.Destination, s.Outputs = "", append(s.Outputs, o)
	r.change.Suspended = append(r.change.Suspended, s)
}

// reopens reports whether the merged plan can publish to the destination of a removed sink.
func (r *reporter) reopens(identity string) bool {
	return slices.ContainsFunc(r.plan.Nodes, func(n *plan.Node) bool {
		reopen := connectors.OfSink(n.Impl).Reopen
		return n.Publishes() && reopen != nil && reopen(identity) != nil
	})
}

// canPublish reports whether an output has the key columns of a sink.
func canPublish(n *plan.Node, o *pb.Output) bool {
	was, err := schemacodec.Decode(o.Schema)
	if err != nil {
		return false
	}
	for _, column := range connectors.OfSink(n.Impl).Key {
		if !was.HasField(column) {
			return false
		}
	}
	return true
}

// pending describes the work that the old program must finish for a sink. place is the sink's
// identity, or empty.
func pending(waiting []*pb.Output, place string) string {
	if len(waiting) == 0 {
		if place != "" {
			place = " from " + place
		}
		return "outputs of an earlier run must be removed" + place
	}
	if place != "" {
		place = " to " + place
	}
	if len(waiting) == 1 {
		return "1 output must be published" + place
	}
	return fmt.Sprintf("%d outputs must be published%s", len(waiting), place)
}
