package checkpoint

import "github.com/sabot-stream/sabot/checkpoint/pb"

// CaughtUp reports whether a source that streams look up has caught up with its input in all groups,
// since the job was last started.
func CaughtUp(manifest *pb.Manifest, source string) bool {
	return SourceOf(manifest, source).GetCaughtUpTerm() == manifest.Term
}

func recordCaughtUp(manifest *pb.Manifest, all []*applier) {
	for _, src := range manifest.Sources {
		reported, behind := false, false
		for _, f := range all {
			if caughtUp, ok := f.r.CaughtUp[src.Name]; ok { // a group without source lanes has no entry
				reported, behind = true, behind || !caughtUp
			}
		}
		if reported && !behind {
			src.CaughtUpTerm = manifest.Term
		}
	}
}
