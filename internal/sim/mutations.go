package sim

import (
	"context"
	"errors"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

// apply wraps checkpoint.Apply with the active mutations. It bypasses a check by editing a copy of
// the report, or by temporarily editing the manifest.
func (c *coordinator) apply(manifest *pb.Manifest, r *pb.Report) checkpoint.ApplyOutcome {
	off, g := c.j.rules, checkpoint.GroupOf(manifest, r.Group)
	if g == nil {
		return checkpoint.Apply(manifest, r)
	}
	// A duplicated report is delivered again as the same pointer, so the original must not change.
	x := proto.Clone(r).(*pb.Report)
	term, floor, since := manifest.Term, manifest.Floor, g.Since
	if off[NoBase] && x.Snapshot > g.Snapshot {
		x.Base, x.BaseId = g.Snapshot, g.SnapshotId
	}
	if off[NoGeneration] {
		x.Generation = g.Generation
	}
	if off[NoSince] {
		g.Since = 0
	}
	if off[NoSnapshotID] && x.Base == g.Snapshot {
		x.BaseId = g.SnapshotId
	}
	if off[NoRun] {
		x.Run = manifest.Run
	}
	if off[HalfReport] && c.j.intn(4) == 3 {
		for _, p := range x.Partitions {
			p.Refs = nil
		}
	}
	if off[NoTerm] {
		manifest.Term = x.Term
	}
	if off[NoFloor] {
		manifest.Floor = 0
	}
	// The manifest fields edited above must be restored even if the report is refused.
	c.compactions(manifest, x)
	before, epoch := len(manifest.Objects), manifest.Epoch
	apply := checkpoint.Apply
	if off[OldNumbers] {
		apply = applyNumbers
	}
	out := apply(manifest, x)
	manifest.Term, manifest.Floor, g.Since = term, floor, since
	if out.Reason != checkpoint.Applied {
		c.j.stats["refused"]++
		c.j.stats["refused: "+out.Reason.String()]++
		c.j.tracef("refused snapshot %d of group %d: %s", r.Snapshot, r.Group, out)
		return out
	}
	c.j.tracef("applied snapshot %d of group %d", r.Snapshot, r.Group)
	// Count the rare interleavings, because a passing run proves little unless it has reached them.
	if len(r.Compactions) > 0 && len(manifest.Objects) != before {
		c.j.stats["compactions applied"]++
	}
	for _, k := range r.Compactions {
		if len(k.Outputs) > 0 && slices.Contains(out.Dropped, r.Objects[k.Outputs[0].Object].Key) {
			c.j.stats["compactions too late"]++
		}
	}
	if r.Snapshot < epoch {
		c.j.stats["applied below the epoch"]++
	}
	if off[DropEarly] {
		c.dropOutputs(manifest)
	}
	return out
}

// applyNumbers is checkpoint.Apply for outputs that are opened under the number of another
// snapshot.
func applyNumbers(manifest *pb.Manifest, x *pb.Report) checkpoint.ApplyOutcome {
	numbers := map[destination]uint64{}
	for _, o := range x.Outputs {
		if len(o.Schema) > 0 {
			numbers[destination{o.Key.Sink, o.Key.Range}] = o.Key.Number
			o.Key.Number = x.Snapshot
		}
	}
	out := checkpoint.Apply(manifest, x)
	for _, o := range manifest.Outputs {
		if n, ok := numbers[destination{o.Sink, o.Range}]; ok && o.Number == x.Snapshot &&
			out.Reason == checkpoint.Applied {
			o.Number = n
		}
	}
	return out
}

// compactions applies compactions that Apply would reject, and removes them from the report.
func (c *coordinator) compactions(manifest *pb.Manifest, x *pb.Report) {
	off := c.j.rules
	if !off[AppendCompact] && !off[NoInputCheck] {
		return
	}
	var kept []*pb.Compaction
	for _, k := range x.Compactions {
		var p *pb.ReportPartition
		for _, rp := range x.Partitions {
			if rp.Stage == k.Stage && rp.Lo == k.Lo && rp.Hi == k.Hi {
				p = rp
			}
		}
		if p == nil || len(k.Outputs) != 1 {
			kept = append(kept, k)
			continue
		}
		gone := dropInputs(manifest, x, k)
		if gone == 0 || off[AppendCompact] && gone < len(k.Inputs) {
			continue
		}
		out := proto.Clone(k.Outputs[0]).(*pb.Reference)
		in := k.Inputs[0]
		out.PeriodLo, out.PeriodHi, out.Lo, out.Hi = in.PeriodLo, in.PeriodHi, k.Lo, k.Hi
		p.Refs = append(p.Refs, out) // as the newest reference
	}
	x.Compactions = kept
}

// dropInputs removes the remaining inputs of a compaction from manifest, and returns their number.
func dropInputs(manifest *pb.Manifest, x *pb.Report, k *pb.Compaction) (gone int) {
	for _, p := range stageParts(manifest, k.Stage) {
		if p.Lo != k.Lo || p.Hi != k.Hi {
			continue
		}
		var refs []*pb.Reference
		for _, r := range p.Refs {
			match := false
			for _, in := range k.Inputs {
				match = match || manifest.Objects[r.Object].Key == x.Objects[in.Object].Key && r.Offset == in.Offset &&
					r.Length == in.Length && r.Table == in.Table
			}
			if match {
				gone++
				continue
			}
			refs = append(refs, r)
		}
		p.Refs = refs
	}
	return gone
}

// dropOutputs drops some outputs as soon as they are closed.
func (c *coordinator) dropOutputs(manifest *pb.Manifest) {
	manifest.Outputs = slices.DeleteFunc(slices.Clone(manifest.Outputs), func(o *pb.Output) bool {
		return o.Closed && c.j.intn(3) == 0
	})
}

// finishEarly marks a manifest as finished when its input has ended, although outputs may still
// wait.
func (c *coordinator) finishEarly(body *pb.Manifest) {
	if c.j.rules[FinishEarly] && body.Ended && body.FinishedUs == 0 {
		body.FinishedUs = max(1, c.j.now.UnixMicro())
	}
}

// commit is Store.Commit with the active mutations.
func (c *coordinator) commit(body *pb.Manifest, expected objstore.Version) (objstore.Version, error) {
	ctx, off := context.Background(), c.j.rules
	switch {
	case off[OtherBytes] || off[OwnNonce]:
		return c.commitAgain(body, expected)
	case !off[AmbiguousDone] && !off[RebaseOn412]:
		return c.store.Commit(ctx, body, expected)
	}
	body.Nonce = c.j.name()
	b, err := checkpoint.EncodeManifest(body)
	if err != nil {
		return "", err
	}
	for range 50 {
		v, err := c.store.Bucket.PutIf(ctx, c.j.paths.Current(), b, expected)
		switch {
		case err == nil:
			return v, nil
		case off[AmbiguousDone] && errors.Is(err, objstore.ErrAmbiguous):
			_, at, err := c.j.bucket.Get(ctx, c.j.paths.Current())
			return at, err
		case off[AmbiguousDone] && errors.Is(err, objstore.ErrPrecondition):
			return "", err
		case errors.Is(err, objstore.ErrPrecondition):
			if _, expected, err = c.j.bucket.Get(ctx, c.j.paths.Current()); err != nil {
				return "", err
			}
		}
	}
	return "", objstore.ErrAmbiguous
}

// commitAgain implements the mutations OtherBytes and OwnNonce.
func (c *coordinator) commitAgain(body *pb.Manifest, expected objstore.Version) (objstore.Version, error) {
	ctx, off := context.Background(), c.j.rules
	for range 50 {
		if body.Nonce == "" || off[OtherBytes] {
			body.Nonce = c.j.name()
		}
		b, err := checkpoint.EncodeManifest(body)
		if err != nil {
			return "", err
		}
		v, err := c.store.Bucket.PutIf(ctx, c.j.paths.Current(), b, expected)
		if err == nil {
			return v, nil
		}
		now, at, err := c.store.Read(ctx)
		switch {
		case err != nil || at == expected:
			continue
		case now.Nonce == body.Nonce && !off[OwnNonce]:
			return at, nil
		}
		return "", base.WithKind(base.Fenced, errors.New("another manifest was committed"))
	}
	return "", base.WithKind(base.Retry, objstore.ErrAmbiguous)
}

// holdFloor implements the mutation SilentHolds.
func (c *coordinator) holdFloor(body *pb.Manifest) {
	if !c.j.rules[SilentHolds] {
		return
	}
	for _, id := range checkpoint.Owners(body) {
		body.Floor = max(c.manifest.Floor, min(body.Floor, checkpoint.GroupOf(body, id).Snapshot+1))
	}
}

// widenBounds implements the mutation WideBounds.
func (c *coordinator) widenBounds(body *pb.Manifest) {
	if !c.j.rules[WideBounds] || len(stageParts(body, 1)) == len(stageParts(c.manifest, 1)) {
		return
	}
	for p, r := range checkpoint.References(body) {
		r.Lo, r.Hi = p.Lo, p.Hi
	}
}

// foreign returns the objects of other jobs that old references but manifest does not.
func (c *coordinator) foreign(old, manifest *pb.Manifest) (keys []string) {
	for _, k := range checkpoint.Garbage(old, manifest) {
		if !strings.HasPrefix(k, c.j.paths.Prefix()) {
			keys = append(keys, k)
		}
	}
	return keys
}

// pinnedOnly returns the objects that only pins reference.
func pinnedOnly(manifest *pb.Manifest) []string {
	c := proto.Clone(manifest).(*pb.Manifest)
	checkpoint.DropPins(c, func(*pb.Pin) bool { return true })
	return checkpoint.Collectable(c, checkpoint.Garbage(manifest, c))
}

// sameContent returns the version that a conditional write must expect. If the rule NoNonce is
// disabled, manifests with equal content have equal versions, as in a store that derives versions
// from the content.
func (j *job) sameContent(key string, expected objstore.Version) objstore.Version {
	if !j.rules[NoNonce] || key != j.paths.Current() {
		return expected
	}
	b, at, err := j.bucket.Get(context.Background(), key)
	if err != nil {
		return expected
	}
	manifest, err := checkpoint.DecodeManifest(b)
	if err != nil {
		return expected
	}
	manifest.Nonce, manifest.CommittedUs = "", 0
	if b, err = proto.Marshal(manifest); err != nil {
		return expected
	}
	if j.contents == nil {
		j.contents = map[objstore.Version]string{}
	}
	j.contents[at] = string(b)
	if j.contents[expected] == string(b) {
		return at
	}
	return expected
}

// mutateSplits applies the mutations of split discovery to a manifest before its commit.
func (c *coordinator) mutateSplits(body *pb.Manifest) {
	off := c.j.rules
	for _, sp := range slices.Clone(body.Sources[0].Splits) {
		if off[EarlySuccessors] {
			sp.After = nil
		}
		if off[Unsettled] && sp.Ended {
			sp.Settled = true
		}
		if off[SilentLoss] && !sp.Ended && c.j.vanished(splitNumber(sp)) {
			checkpoint.Abandon(body, "src", sp.Id)
		}
	}
}
