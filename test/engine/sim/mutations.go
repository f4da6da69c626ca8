package sim

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstore"
)

// apply wraps checkpoint.Apply with the active mutations. It bypasses a check by editing copies of
// the reports, or by temporarily editing the manifest.
func (c *coordinator) apply(manifest *pb.Manifest, reports ...*pb.Report) checkpoint.ApplyOutcome {
	off, n := c.j.rules, reports[0].Snapshot
	term, floor, groups := manifest.Term, manifest.Floor, manifest.Groups
	sent := reports
	if len(off) > 0 {
		checkpoint.UnshareStages(manifest)
		reports = c.mutateReports(manifest, reports)
	}
	if off[PartialCommit] && len(groups) > 1 && c.j.oneIn(4) {
		manifest.Groups, reports = groups[:len(groups)-1], reports[:len(groups)-1]
	}
	if off[NoTerm] {
		manifest.Term = reports[0].Term
	}
	if off[NoFloor] {
		manifest.Floor = 0
	}
	since := checkpoint.ViewLogOf(manifest, viewTable).GetSince()
	var before *pb.Manifest
	if len(off) > 0 && c.j.edited {
		before = proto.CloneOf(manifest)
	}
	out := checkpoint.Apply(manifest, reports...)
	manifest.Term, manifest.Floor, manifest.Groups = term, floor, groups
	if out.Reason != checkpoint.Applied {
		// The Machine drops stale reports, so a refusal is its mistake or a group's.
		if len(off) == 0 {
			c.j.fail("checkpoint %d is refused: %s", n, out)
		}
		return out
	}
	c.j.tracef("applied checkpoint %d", n)
	c.countApplied(manifest, reports, out)
	c.j.checkQueues(manifest, sent)
	c.j.mutateLog(manifest, since)
	if before != nil {
		c.j.mutateSwap(before, manifest)
	}
	if off[MergeClosed] {
		mergeClosed(manifest)
	}
	if off[DropEarly] {
		c.dropOutputs(manifest)
	}
	return out
}

// countApplied counts rare events, because a passing run proves little unless it has reached them.
func (c *coordinator) countApplied(manifest *pb.Manifest, reports []*pb.Report, out checkpoint.ApplyOutcome) {
	if len(reports) > 1 {
		c.j.stats["checkpoints of several groups"]++
	}
	if checkpoint.InWaves(manifest) {
		c.j.stats["checkpoints of single-stage groups"]++
	}
	partial := slices.ContainsFunc(reports, (*pb.Report).GetPartial)
	for _, r := range reports {
		if partial && slices.ContainsFunc(r.Outputs, func(o *pb.ReportOutput) bool { return !o.Divisible && o.Due }) {
			c.j.stats["job-wide outputs kept open"]++
		}
		for _, k := range r.Compactions {
			if len(k.Outputs) > 0 && slices.Contains(out.Dropped, r.Objects[k.Outputs[0].Object].Key) {
				c.j.stats["compactions too late"]++
			} else if len(k.Outputs) > 0 {
				c.j.stats["compactions applied"]++
			}
		}
	}
}

// mutateReports returns edited copies of reports. A duplicated report is delivered again as the
// same pointer, so the originals must not change.
func (c *coordinator) mutateReports(manifest *pb.Manifest, reports []*pb.Report) (edited []*pb.Report) {
	off := c.j.rules
	for _, r := range reports {
		x := proto.CloneOf(r)
		if off[NoRun] {
			x.Run = manifest.Run
		}
		if off[HalfReport] && c.j.oneIn(4) {
			for _, p := range x.Partitions {
				p.Refs = nil
			}
		}
		x.Partial = x.Partial && !off[ClosePartial]
		x.Behind = x.Behind && !off[SwapBehind]
		for _, o := range x.Outputs {
			o.Close = o.Close || (o.Due && off[NoMerge])
		}
		c.compactions(manifest, x)
		edited = append(edited, x)
	}
	return edited
}

// streamID identifies the notices of one stage of one group.
type streamID struct {
	generation    uint64
	stage, sender uint32
}

// renumbering hides the gaps or duplicates in a stream of notices from the Machine.
type renumbering struct {
	last  uint64 // highest sequence number from the sender
	shift uint64 // added to the sender's numbers, modulo 2^64
}

// mutate returns a worker's message as the Machine must see it to skip the disabled checks.
func (c *coordinator) mutate(m *pb.FromWorker) *pb.FromWorker {
	off := c.j.rules
	if len(off) == 0 {
		return m
	}
	m = proto.CloneOf(m)
	if r := m.GetReport(); r != nil && off[NoGeneration] {
		r.Generation = c.manifest.Generation
	}
	if x := m.GetConsumed(); x != nil && off[EarlyDelete] {
		c.deletes = append([]string{x.Object}, c.deletes...)
	}
	n := m.GetNotice()
	if n == nil {
		return m
	}
	if off[StaleNotices] {
		n.Term, n.Generation = c.manifest.Term, c.manifest.Generation
	}
	if c.streams == nil {
		c.streams = map[streamID]*renumbering{}
	}
	id := streamID{n.Generation, n.Stage, n.Sender}
	if c.streams[id] == nil {
		c.streams[id] = &renumbering{}
	}
	s := c.streams[id]
	ignoresGap := off[IgnoreGaps] && n.Sequence > s.last
	keepsDuplicate := off[KeepDuplicates] && n.Sequence <= s.last && n.Barrier == 0
	if ignoresGap || keepsDuplicate {
		s.shift += s.last + 1 - max(n.Sequence, s.last)
		n.Sequence = max(n.Sequence, s.last)
	}
	s.last, n.Sequence = max(s.last, n.Sequence), n.Sequence+s.shift
	return m
}

// continueFrom implements the mutation NoRestart: the group keeps the uncommitted progress of the
// worker's previous group.
func (g *group) continueFrom(old *group) {
	if old.id != g.id || old.manifest.Term != g.manifest.Term {
		return
	}
	for s := range g.pos {
		g.pos[s] = max(g.pos[s], old.pos[s])
	}
	g.raw, g.dirty = old.raw, true
	for stage, parts := range g.parts {
		for i, p := range parts {
			same := func(x *partition) bool { return x.lo == p.lo && x.hi == p.hi }
			if at := slices.IndexFunc(old.parts[stage], same); at >= 0 {
				parts[i] = old.parts[stage][at]
			}
		}
	}
}

// commitDone is Machine.CommitDone with the mutation NoExtraCheckpoint. Without a stage graph, the
// Machine finds no lagging watermark in the new manifest.
func (c *coordinator) commitDone() {
	if c.j.rules[NoExtraCheckpoint] {
		clear(c.flow)
		defer maps.Copy(c.flow, newFlow())
	}
	if c.j.rules[AnswerHeld] {
		held := c.manifest.Transaction
		c.manifest.Transaction = nil
		defer func() { c.manifest.Transaction = held }()
	}
	c.m.CommitDone(c.now())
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
		if gone == 0 || (off[AppendCompact] && gone < len(k.Inputs)) {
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
				match = match || (manifest.Objects[r.Object].Key == x.Objects[in.Object].Key && r.Offset == in.Offset &&
					r.Length == in.Length && r.Table == in.Table)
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

// mergeClosed moves the rows of a closed output into its closed predecessor.
func mergeClosed(manifest *pb.Manifest) {
	for i, o := range manifest.Outputs {
		for _, into := range manifest.Outputs[:i] {
			if o.Closed && into.Closed && into.Sink == o.Sink && into.Range == o.Range {
				into.Sections = append(into.Sections, o.Sections...)
				manifest.Outputs = slices.Delete(manifest.Outputs, i, i+1)
				return
			}
		}
	}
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
		return c.store.CommitNext(ctx, &c.encoder, body, expected)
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

// widenBounds implements the mutation WideBounds.
func (c *coordinator) widenBounds(body *pb.Manifest) {
	if !c.j.rules[WideBounds] || len(stageParts(body, 1)) == len(stageParts(c.manifest, 1)) {
		return
	}
	checkpoint.UnshareStages(body)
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
