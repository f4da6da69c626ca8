package checkpoint

import (
	"cmp"
	"math"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// A sink that falls behind gets its waiting checkpoints as one output, much as a database batches
// transactions into a group commit. Any worker may be publishing a closed output, even a frozen or
// fenced one, so the rows of a closed output never change. Instead, an output that is due stays open
// until its predecessor has been published.

// Waits reports whether an open output has a predecessor that is not known to be published.
func Waits(manifest *pb.Manifest, o *pb.Output) bool {
	return slices.ContainsFunc(manifest.Outputs, func(x *pb.Output) bool {
		return x.Closed && x.Sink == o.Sink && (o.JobWide || x.Range == o.Range)
	})
}

// Merging reports whether an output is due, but still takes the rows of further checkpoints.
func Merging(o *pb.Output) bool { return o.Merged && !o.Closed }

// SizeOf returns the number of rows and bytes that an output has in the bucket.
func SizeOf(o *pb.Output) (rows, bytes int64) {
	for _, s := range o.Sections {
		rows, bytes = rows+s.Rows, bytes+s.Length
	}
	for _, r := range o.Result {
		rows += int64(math.Ceil(float64(r.Rows) * ShareOf(r)))
		bytes += int64(math.Ceil(float64(r.Length) * ShareOf(r)))
	}
	return rows, bytes
}

// closeMerging closes the outputs that are only open because their sink is behind. A restore
// publishes open outputs under new ids, which would repeat rows from before the savepoint.
func closeMerging(manifest *pb.Manifest) {
	for _, o := range manifest.Outputs {
		inTransaction := manifest.Transaction != nil || Building(manifest, o.Sink) || o.Copying
		if Merging(o) && !(o.JobWide && inTransaction) {
			o.Closed = true
		}
	}
}

// maxCarried is the total size up to which carryOver combines outputs. Larger outputs are worth
// publishing on their own, and their sum might not fit into a worker's memory.
const maxCarried = 16 << 20

// nextLayout starts a new layout in the next manifest. No group may be running.
func nextLayout(manifest *pb.Manifest) {
	manifest.Layout++
	var behind []string
	for _, o := range manifest.Outputs {
		if Merging(o) && !slices.Contains(behind, o.Sink) {
			behind = append(behind, o.Sink)
		}
	}
	for _, sink := range behind {
		carryOver(manifest, sink)
	}
}

// carryOver combines the open outputs of a sink into one job-wide output, which can keep merging
// checkpoints although keys have moved to other ranges. Otherwise every restart, and so every short
// run, would add outputs to the backlog.
func carryOver(manifest *pb.Manifest, sink string) {
	isOpen := func(o *pb.Output) bool { return o.Sink == sink && !o.Closed }
	var open []*pb.Output
	var total int64
	for _, o := range manifest.Outputs {
		if isOpen(o) {
			_, bytes := SizeOf(o)
			open, total = append(open, o), total+bytes
		}
	}
	if total > maxCarried || slices.ContainsFunc(open, (*pb.Output).GetJobWide) {
		return
	}
	slices.SortStableFunc(open, func(a, b *pb.Output) int {
		return cmp.Or(cmp.Compare(a.Layout, b.Layout), cmp.Compare(a.Number, b.Number))
	})
	// Reuse the id of the newest output. It is unpublished, and has the highest number of its range.
	into := open[len(open)-1]
	var sections []*pb.Section
	for _, o := range open {
		sections = append(sections, o.Sections...)
		into.Resent = into.Resent || o.Resent
		into.OpenedUs = min(into.OpenedUs, o.OpenedUs)
		if o.DueUs != 0 && (into.DueUs == 0 || o.DueUs < into.DueUs) {
			into.DueUs = o.DueUs
		}
	}
	into.Sections, into.Merged = sections, true
	into.JobWide, into.Group = true, FirstGroup(manifest)
	manifest.Outputs = slices.DeleteFunc(manifest.Outputs, func(o *pb.Output) bool { return isOpen(o) && o != into })
	// A layout of its own orders it after all closed outputs, and before all future outputs.
	into.Layout = manifest.Layout
	manifest.Layout++
}
