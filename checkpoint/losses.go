package checkpoint

import (
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// A job copies its tables again after it has lost a database's log or its own state. If that keeps
// happening, the copies would become a permanent load on the database, so they back off.

const (
	// promptCopies is the number of losses that the job heals without a wait. A failover that is
	// followed by a failback must not be delayed.
	promptCopies  = 3
	firstCopyWait = 15 * time.Second
	// unfinishedCopyWeight is the weight of a loss that interrupts the previous loss's copy. That copy may then be its
	// cause, as when it outlasts the log's retention, and may have taken hours.
	unfinishedCopyWeight = 4
)

// CountLoss records a loss in the first manifest after last.
func CountLoss(manifest, last *pb.Manifest, now time.Time) {
	losses := &pb.Losses{Count: 1, LastUs: now.UnixMicro(), Copying: true}
	isRecent := now.Sub(time.UnixMicro(last.GetLosses().GetLastUs())) <= forgetFailures
	switch {
	case last.Losses.GetCopying():
		losses.Count = last.Losses.Count + unfinishedCopyWeight
	case isRecent:
		losses.Count = last.Losses.GetCount() + 1
	}
	manifest.Losses = losses
}

// endLoss notes that a checkpoint has healed the last loss.
func endLoss(manifest *pb.Manifest) {
	if l := manifest.Losses; l.GetCopying() && !isCopying(manifest) {
		manifest.Losses = &pb.Losses{Count: l.Count, LastUs: l.LastUs} // The committed manifest may share l.
	}
}

func isCopying(manifest *pb.Manifest) bool {
	for _, s := range Splits(manifest) {
		if s.Copy == pb.TableCopy_FIRST_COPY || s.Copy == pb.TableCopy_NEXT_COPY {
			return true
		}
	}
	return len(manifest.Copying) > 0 || manifest.Build != nil
}

// CopyWait returns how long a job must wait before it heals another loss with a new copy.
func CopyWait(manifest *pb.Manifest, now time.Time) time.Duration {
	losses := manifest.GetLosses()
	if losses.GetCount() < promptCopies {
		return 0
	}
	wait := min(firstCopyWait<<min(losses.Count-promptCopies, 16), lastRetryWait)
	// A loss that is dated far ahead stems from a wrong clock.
	return max(0, wait-now.Sub(time.UnixMicro(losses.LastUs)).Abs())
}

// RepeatsCopies reports whether a job is copying its tables after one of many losses.
func RepeatsCopies(manifest *pb.Manifest) bool {
	return manifest.GetLosses().GetCount() > promptCopies && manifest.Losses.Copying
}

// DamagedOperators returns the operators whose state, last rows, history or waiting output are in some
// of the bad objects. It omits the results that have failed, because the plan lacks them. It returns nil
// if the objects also held data that no operator computes again, such as dead letters.
func DamagedOperators(manifest *pb.Manifest, bad []BadObject) (operators []string) {
	isBad := badIndexes(manifest, bad)
	for s := range Sections(&pb.Manifest{Sources: manifest.Sources, Suspended: manifest.Suspended,
		DeadSections: manifest.DeadSections}) {
		if isBad[s.Object] {
			return nil
		}
	}
	isDamaged := map[string]bool{} // by table
	for _, l := range manifest.ViewLogs {
		isDamaged[l.Table] = slices.ContainsFunc(l.Pieces, func(p *pb.LogPiece) bool { return isBad[p.Section.Object] })
	}
	for _, stage := range manifest.Stages {
		for _, p := range stage.Partitions {
			for _, ref := range p.Refs {
				isDamaged[ref.Table] = isDamaged[ref.Table] || isBad[ref.Object]
			}
		}
	}
	for _, t := range manifest.Tables {
		if isDamaged[t.Name] {
			operators = append(operators, t.Operator)
		}
	}
	for _, r := range manifest.Results {
		if !hasFailed(r) && HasDamagedRows(manifest, r, bad) {
			operators = append(operators, r.Operator)
		}
	}
	for _, o := range manifest.Outputs {
		if slices.ContainsFunc(o.Sections, func(s *pb.Section) bool { return isBad[s.Object] }) ||
			slices.ContainsFunc(o.Result, func(r *pb.Reference) bool { return isBad[r.Object] }) {
			operators = append(operators, o.Sink)
		}
	}
	return union(nil, operators)
}

// HasDamagedRows reports whether some of the bad objects have held rows of a view, or of its indexes.
func HasDamagedRows(manifest *pb.Manifest, r *pb.Result, bad []BadObject) bool {
	if r.Rows == nil || len(bad) == 0 {
		return false
	}
	isBad := badIndexes(manifest, bad)
	for ref := range segments(&pb.Manifest{Results: []*pb.Result{r}}) {
		if isBad[ref.Object] {
			return true
		}
	}
	return false
}

// badIndexes returns the positions of the bad objects in Manifest.Objects.
func badIndexes(manifest *pb.Manifest, bad []BadObject) map[uint32]bool {
	isBad := map[uint32]bool{}
	for i, o := range manifest.Objects {
		if slices.ContainsFunc(bad, func(b BadObject) bool { return b.Key == o.Key }) {
			isBad[uint32(i)] = true
		}
	}
	return isBad
}
