package checkpoint

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/secret"
)

// The failures of a changelog's rows are a changelog themselves, as in Materialize: a failure has the
// sign of its row. Operators pass through states that no source has committed, such as an order
// without its lines, and the failures in these states cancel out.
//
// Each report has the changes to an operator's count of failing rows, and sections with the rows.
// The counts take effect at the next checkpoint between two source transactions. The sections are
// held for at least as long, and are then released to be consolidated into dead letters.

// causeHashes is the number of counts that an operator keeps for the reasons of its failures.
const causeHashes = 64

// maxHeldBehind is the number of sections from which they are released although the sources have not
// caught up. It bounds the manifest of a job that never catches up.
const maxHeldBehind = 256

// CauseHash returns the pb.FailureCause.Hash of a reason.
func CauseHash(reason string) uint32 { return crc32.ChecksumIEEE([]byte(reason)) % causeHashes }

// Excerpt shortens a text that quotes user data, and makes it valid UTF-8 as a manifest requires. It
// redacts secrets, because readers of views see the text, and their process does not know the job's.
func Excerpt(text string) string {
	const limit = 300
	text = secret.Redact(secret.RedactReason(text))
	runes := []rune(text[:min(len(text), 4*limit+4)])
	if len(runes) > limit {
		return string(runes[:limit]) + "..."
	}
	return string(runes)
}

const withheldCause = "the cause may reveal a secret, so only the job's operator can see it"

// CauseForReaders returns an error of a job as the readers of its views may see it. If an expression
// contains a secret, any error may quote a value derived from it, which redaction cannot recognize.
func CauseForReaders(manifest *pb.Manifest, cause string) string {
	if cause == "" || len(manifest.GetPlan()) == 0 {
		return cause
	}
	if p, err := PlanOf(manifest); err != nil || p.HasSecrets {
		return withheldCause
	}
	return cause
}

// FailureForReaders is CauseForReaders for the error of a failed result.
func FailureForReaders(manifest *pb.Manifest, r *pb.Result) string {
	if r.Failure.Cause == pb.Rejection_UNBOUND {
		// A client's statement is compiled without any secret.
		if p, err := PlanOf(manifest); err == nil && p.Script.ClientViews()[r.Name] {
			return r.Failure.Error
		}
	}
	return CauseForReaders(manifest, r.Failure.Error)
}

// SumFailures returns the sum of the given changes for each hash, in ascending order. It keeps the
// sums that are zero, because one failure may have replaced another, whose reason is then obsolete.
func SumFailures(changes ...[]*pb.FailureCause) (causes []*pb.FailureCause) {
	for _, change := range slices.Concat(changes...) {
		i, found := slices.BinarySearchFunc(causes, change, func(a, b *pb.FailureCause) int {
			return cmp.Compare(a.Hash, b.Hash)
		})
		if !found {
			causes = slices.Insert(causes, i, &pb.FailureCause{Hash: change.Hash})
		}
		c := causes[i]
		c.Rows += change.Rows
		if change.Reason != "" {
			c.Reason, c.Example = change.Reason, change.Example
		}
	}
	return causes
}

// Failing returns the number of rows on which an operator currently fails, and their most frequent
// cause, which is nil if there are none. The argument may be nil.
func Failing(o *pb.OperatorCounts) (rows int64, cause *pb.FailureCause) {
	for _, c := range o.GetFailures().GetCurrent() {
		rows += c.Rows
		if c.Rows > cause.GetRows() {
			cause = c
		}
	}
	return rows, cause
}

// FailingRows returns the number of rows on which the job's operators currently fail.
func FailingRows(manifest *pb.Manifest) (total int64) {
	for _, o := range manifest.GetOperators() {
		rows, _ := Failing(o)
		total += rows
	}
	return total
}

// StillFails reports whether a failure in the dead letters of a snapshot may be current. If it
// returns false, the operator has since been removed, rebuilt or free of failures.
func StillFails(manifest *pb.Manifest, operator string, snapshot uint64) bool {
	f := OperatorOf(manifest, operator).GetFailures()
	return f != nil && f.Since <= snapshot
}

// Rebuilt returns the counts of an operator whose input starts over. Its earlier rows are never
// retracted, so their failures end here.
func Rebuilt(o *pb.OperatorCounts) *pb.OperatorCounts {
	o = proto.CloneOf(o)
	o.RowsGone, o.Failures, o.Labels = o.RowsIn, nil, nil
	return o
}

// HeldSections returns the number of sections of failures that have not been released.
func HeldSections(manifest *pb.Manifest) (n int) {
	for _, d := range manifest.DeadSections {
		if d.Held {
			n++
		}
	}
	return n
}

// applyFailures adds the changes of a report to an operator's counts in the manifest.
func (f *applier) applyFailures(to *pb.OperatorCounts, changes []*pb.FailureCause) {
	if len(changes) == 0 {
		return
	}
	if to.Failures == nil {
		to.Failures = &pb.FailingRows{Since: f.r.Snapshot}
	}
	to.Failures.Changes = SumFailures(to.Failures.Changes, changes)
}

// holdsFailures reports whether a job that is behind has new failures, and keeps waiting for their repair.
func holdsFailures(manifest *pb.Manifest) bool {
	held := HeldSections(manifest)
	return !manifest.Ended && held > 0 && held < maxHeldBehind
}

// settleFailures runs after the reports of a checkpoint have been applied.
func settleFailures(manifest *pb.Manifest, u unfinishedInput, behind bool) {
	isSettled := !u.inTransaction
	for _, o := range manifest.Operators {
		if !u.holds(o.Name) {
			commitChanges(o, manifest.Epoch)
			commitInherited(o, manifest.Epoch)
		} else if len(o.Failures.GetChanges()) > 0 { // the rest of a copy may cancel them
			isSettled = false
		}
	}
	// A job that is behind may be about to read the repair, or the partners of its rows in another input.
	held := HeldSections(manifest)
	waits := behind && !manifest.Ended
	if isSettled && (!waits || held >= maxHeldBehind) {
		releaseFailures(manifest)
	}
	manifest.FailuresAwaitSources = waits && HeldSections(manifest) > 0
}

func commitChanges(o *pb.OperatorCounts, checkpoint uint64) {
	f := o.Failures
	if f == nil {
		return
	}
	before, _ := Failing(o)
	f.Current, f.Changes = SumFailures(f.Current, f.Changes), nil
	f.Current = slices.DeleteFunc(f.Current, func(c *pb.FailureCause) bool { return c.Rows == 0 })
	rows, _ := Failing(o)
	if rows < before {
		o.Repaired = checkpoint
	}
	// The total is negative after the retraction of a row whose failure was never counted.
	if rows <= 0 {
		f.Current = nil
	}
}

// releaseFailures turns the held sections into one unit of work, which follows the other dead letters
// of the checkpoint.
func releaseFailures(manifest *pb.Manifest) {
	for _, o := range manifest.Operators {
		// Counts without failures may be shared with the committed manifest, so they must not be written.
		if o.Failures != nil && len(o.Failures.Current) == 0 {
			o.Failures = nil
		}
	}
	// If nothing fails, StillFails already marks all earlier failures as ended. Valid input therefore
	// never costs a consolidation.
	if FailingRows(manifest) == 0 {
		manifest.DeadSections = slices.DeleteFunc(manifest.DeadSections, (*pb.DeadSection).GetHeld)
		return
	}
	index, group := nextDeadIndex(manifest, manifest.Epoch), FirstGroup(manifest)
	for _, d := range manifest.DeadSections {
		if d.Held {
			d.Snapshot, d.Index, d.Group, d.Held = manifest.Epoch, index, group, false
			d.Range = fmt.Sprintf("%d.g%d.c", group, manifest.Generation)
		}
	}
}

// nextDeadIndex returns the first index that no section of a snapshot has.
func nextDeadIndex(manifest *pb.Manifest, snapshot uint64) (index uint32) {
	for _, d := range manifest.DeadSections {
		if d.Snapshot == snapshot {
			index = max(index, d.Index+1)
		}
	}
	return index
}
