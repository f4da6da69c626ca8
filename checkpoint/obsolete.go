package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// obsoleteError is the error for an intact manifest whose format is too old.
type obsoleteError struct{ format, oldest uint32 }

func (e *obsoleteError) Error() string {
	return fmt.Sprintf("it was written by a build of Sabot from before 0.1, whose state and savepoints this version "+
		"cannot read (format %d; this one reads from %d on). Start the job once with --fresh, which discards them, "+
		"reads the input again, and asks before it deletes the job's output. To keep all that, give the job "+
		"another --bucket and output", e.format, e.oldest)
}

// heldRowsFormat is the first format with Result.Rows.
const heldRowsFormat = 18

// holdsViewsAsBefore reports whether a manifest keeps rows for readers in fields that no longer exist.
func holdsViewsAsBefore(manifest *pb.Manifest) bool {
	if manifest.Format >= heldRowsFormat || manifest.Format < oldestFormat {
		return false
	}
	hasFailedView := slices.ContainsFunc(manifest.Results, func(r *pb.Result) bool { return hasFailed(r) && !r.Sink })
	return hasFailedView || manifest.Transaction != nil || manifest.Build != nil || len(manifest.Copying) > 0
}

func isObsolete(err error) bool {
	_, ok := errors.AsType[*obsoleteError](err)
	return ok
}

// ReadHeadToReplace is ReadHead for a fresh start, which may also replace a manifest of an obsolete
// format. The head then has no state and no pins, so the first sweep deletes all of their objects.
func (s Store) ReadHeadToReplace(ctx context.Context) (Head, error) {
	s.readsObsolete = true
	return s.ReadHead(ctx)
}

// decodeObsolete returns what FreshManifest needs of an obsolete manifest: the counters that fence off
// its processes, and the runs whose outputs must be removed. b has passed the checks of its header.
func decodeObsolete(b []byte) (*pb.Manifest, error) {
	var old pb.ObsoleteManifest
	body, err := decompress(b[headerSize:])
	if err == nil {
		err = proto.Unmarshal(body, &old)
	}
	if err != nil {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf("manifest is corrupt: %w", err))
	}
	manifest := FreshManifest(nil, Start{Job: old.Job, Run: old.Run, Plan: []byte(emptyPlan)})
	manifest.Term, manifest.Generation, manifest.Sequence = old.Term, old.Generation, old.Sequence
	manifest.Epoch, manifest.Floor = old.Epoch, old.Floor
	manifest.StartedUs, manifest.CommittedUs = old.CommittedUs, old.CommittedUs
	manifest.OldRuns = old.OldRuns
	return manifest, nil
}

// orObsoleteBackup returns the error of BACKUP if that is obsolete, and otherwise damage. A recovery
// could not read that bucket either, so it would be the wrong advice.
func (s Store) orObsoleteBackup(ctx context.Context, damage error) error {
	if _, _, err := s.read(ctx, s.Paths.Backup()); isObsolete(err) {
		return err
	}
	return damage
}
