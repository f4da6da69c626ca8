package checkpoint

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Filling reports whether the views of a job wait for the run's first checkpoint, or for the
// snapshot of a captured table. If Manifest.ViewsEmpty is set, they cannot be read, because they
// would look like results without rows. Otherwise they have the rows from before the snapshot.
//
// A snapshot counts as one source transaction, so it holds back all views of the job.
func Filling(manifest *pb.Manifest) bool { return manifest.ViewsEmpty || len(manifest.Copying) > 0 }

// WithCopy returns Manifest.Copying with one more source.
func WithCopy(copying []string, source string) []string {
	return slices.Compact(slices.Sorted(slices.Values(append(slices.Clip(copying), source))))
}

// settleFill records the snapshots that hold back the views at a checkpoint.
func settleFill(manifest *pb.Manifest, all []*applier, partial bool) {
	manifest.Copying = nil
	if !partial && !manifest.ViewsEmpty { // a reader that only adds columns lets the views advance
		return
	}
	for _, f := range all {
		manifest.Copying = append(manifest.Copying, f.r.Copying...)
	}
	slices.Sort(manifest.Copying)
	manifest.ViewsEmpty = manifest.ViewsEmpty && (partial || len(manifest.Copying) > 0)
}

// DescribeFill says what the views wait for, as in "copying orders, rows read so far: 5000".
func DescribeFill(manifest *pb.Manifest) string {
	switch {
	case len(manifest.Copying) > 0 && manifest.ViewsEmpty:
		return fmt.Sprintf("copying %s, rows read so far: %d", strings.Join(manifest.Copying, ", "), RowsRead(manifest))
	case len(manifest.Copying) > 0:
		return fmt.Sprintf("copying %s again", strings.Join(manifest.Copying, ", "))
	case manifest.Held != nil:
		return fmt.Sprintf("rows read so far: %d", RowsRead(manifest))
	}
	return "waiting for the first checkpoint"
}
