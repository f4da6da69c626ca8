package checkpoint

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/plan"
)

// Repeated lists the published outputs whose rows a job publishes again after it has gone back to
// an earlier root.
type Repeated struct {
	Run   string
	Above uint64 // every output of the run with a higher number
	// Cuts are lower numbers to which this applies as well: groups commit independently, so a cut
	// with a lower number may have been committed later.
	Cuts []uint64
	// Open lists the outputs that were open in the earlier root. Their rows are repeated if they
	// have been published since.
	Open []*pb.OutputKey
}

// Restored returns the root with which a job goes back to an earlier one. copied is the copy that
// belongs to pin, a pin of current, the committed root.
//
// The new root takes the next term, and gives every group a generation above all existing ones, so
// that no earlier report can be folded. Cut numbers continue to rise. Open outputs get new numbers,
// because outputs with their old names may have been published since, with other rows. Pins stay,
// except for retained checkpoints later than pin. Later savepoints are marked as abandoned: the job
// cannot go back to them any more.
//
// If copied belongs to an earlier run, the error is Invalid, because the outputs that this run had
// published are gone.
func Restored(current, copied *pb.Root, pin *pb.Pin) (*pb.Root, Repeated, error) {
	if copied.Run != current.Run {
		return nil, Repeated{}, base.WithKind(base.Invalid, fmt.Errorf(
			"it belongs to run %s of job %s, whose outputs were removed when run %s was started afresh; "+
				"start a new job from it with --as",
			copied.Run, current.Job, current.Run))
	}
	if pin.Abandoned {
		return nil, Repeated{}, base.WithKind(base.Invalid, fmt.Errorf(
			"job %s has since gone back to a checkpoint before %d and published the rows in between again; "+
				"start a new job from it with --as",
			current.Job, pin.Epoch))
	}
	root := withoutCommit(copied)
	root.Term = current.Term + 1
	root.Layout = max(current.Layout, copied.Layout) + 1
	root.Epoch = current.Epoch + 1
	root.Floor = current.Floor
	root.OldRuns, root.Swept = slices.Clone(current.OldRuns), current.Swept
	root.Rewound = rewound(current, copied)
	for _, t := range root.Tables { // the user may have chosen to keep other rows since
		t.Exclusive = t.Exclusive && ResultOf(current, t.Name).GetExclusive()
	}
	rep := Repeated{Run: current.Run, Above: copied.Epoch, Cuts: slices.Clone(pin.Unfolded)}
	for _, o := range root.Outputs {
		if o.Closed {
			continue
		}
		// Each open output gets a number of its own that no cut has: two groups may have an
		// output open in the same range of the same sink.
		if len(rep.Open) > 0 {
			root.Epoch++
		}
		rep.Open = append(rep.Open, &pb.OutputKey{Sink: o.Sink, Range: o.Range, Number: o.Number})
		o.Number = root.Epoch
	}
	// Workers may still report under the generations of either root, so the new one is above all of
	// them.
	generation := uint64(0)
	for _, g := range append(slices.Clone(current.Groups), copied.Groups...) {
		generation = max(generation, g.Generation+1)
	}
	for _, g := range current.Groups {
		if GroupOf(root, g.Id) == nil {
			root.Groups = append(root.Groups, &pb.Group{Id: g.Id})
		}
	}
	startGroups(root, generation)
	// Pins are in the order in which they were added: those after pin belong to the branch that the
	// job leaves.
	later := map[string]bool{}
	for i := len(current.Pins) - 1; i >= 0 && current.Pins[i].Id != pin.Id; i-- {
		later[current.Pins[i].Id] = true
	}
	takePins(root, current, func(p *pb.Pin) bool {
		return p.Written && !(later[p.Id] && p.Kind == pb.PinKind_RETAINED)
	})
	for _, p := range root.Pins {
		p.Abandoned = p.Abandoned || later[p.Id]
	}
	return root, rep, nil
}

// Cloned returns the first root of a new job that starts from copied. It names the objects of the
// other job, whose pin keeps them until compaction has rewritten them all.
func Cloned(copied *pb.Root, job, run string, now time.Time) (*pb.Root, error) {
	var plan plan.Plan
	if err := json.Unmarshal(copied.Plan, &plan); err != nil {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf("decode the plan of job %s: %w", copied.Job, err))
	}
	plan.Job = job
	b, err := json.Marshal(&plan)
	if err != nil {
		return nil, base.WithKind(base.Internal, fmt.Errorf("encode the plan: %w", err))
	}
	root := withoutCommit(copied)
	root.Job, root.Run, root.Plan, root.Term, root.StartedUs = job, run, b, 1, now.UnixMicro()
	root.OldRuns, root.Swept, root.Cloned = nil, false, true
	disown(root)
	startGroups(root, 1)
	return root, nil
}

// Moved returns the root of a clone under a plan, as JSON, in which only the destinations of the
// outputs differ.
func Moved(root *pb.Root, plan []byte, fingerprint string) *pb.Root {
	c := proto.Clone(root).(*pb.Root)
	c.Plan, c.Fingerprint, c.Cloned = plan, fingerprint, false
	return c
}

// withoutCommit returns a copy of root without its pins, its nonce and its commit time.
func withoutCommit(root *pb.Root) *pb.Root {
	c := proto.Clone(root).(*pb.Root)
	c.Nonce, c.CommittedUs = "", 0
	c.Pins = nil
	dropUnnamed(c)
	return c
}

// startGroups makes every group restart from root. No committed cut has this number with an empty
// id, so the next cuts can build on this root only.
func startGroups(root *pb.Root, generation uint64) {
	for _, g := range root.Groups {
		g.Generation, g.Previous = generation, -1
		g.Cut, g.CutId, g.Since = root.Epoch, "", root.Epoch
	}
}

// Foreign returns the keys of the objects in root that belong to other jobs. A clone has such
// objects until compaction has rewritten them.
func Foreign(root *pb.Root) []string {
	paths := NewPaths(root.Job)
	var keys []string
	for _, o := range root.Objects {
		if _, _, ok := paths.ParsePack(o.Key); !ok {
			keys = append(keys, o.Key)
		}
	}
	return keys
}
