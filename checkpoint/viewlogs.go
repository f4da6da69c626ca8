package checkpoint

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// The changes of a view with a history are sections of the packs that its checkpoints write anyway.
// The manifest lists them as pieces, so a follower needs no listing, and a piece that has expired
// is ordinary garbage. Small pieces are merged in tiers to keep the list short. See ADR 240.

// servesReaders reports whether a table holds the rows that readers of a materialized view get.
// Only such a table has a log. The log begins with the commit in which this becomes true.
func servesReaders(manifest *pb.Manifest, t *pb.Table) bool {
	return t.Kind == ViewKind && !Building(manifest, t.Operator)
}

// ViewLogOf returns the log of a view's table, or nil if readers do not get the table's rows.
func ViewLogOf(manifest *pb.Manifest, table string) *pb.ViewLog {
	return find(manifest.ViewLogs, func(l *pb.ViewLog) bool { return l.Table == table })
}

// WholeEpoch returns the checkpoint whose rows the views that serve show: the last one between
// two source transactions.
func WholeEpoch(manifest *pb.Manifest) uint64 {
	if manifest.Transaction != nil {
		return manifest.Transaction.Epoch
	}
	return manifest.Epoch
}

// heldTables returns the records of the views whose readers do not get their current rows, by table.
func heldTables(manifest *pb.Manifest) map[string]*pb.Result {
	held := map[string]*pb.Result{}
	for _, r := range manifest.Results {
		if r.Rows == nil || hasFailed(r) {
			continue
		}
		if t := find(manifest.Tables, func(t *pb.Table) bool { return t.Operator == r.Operator }); t != nil {
			held[t.Name] = r
		}
	}
	return held
}

// isHeld reports whether the table of a view may contain changes that its readers have not seen.
func isHeld(manifest *pb.Manifest, table string) bool {
	t := find(manifest.Tables, func(t *pb.Table) bool { return t.Name == table })
	return manifest.Transaction != nil || RecordOf(manifest, t.GetOperator()).GetRows() != nil
}

// HasSkipped reports whether the view of a log was behind the other views at a checkpoint.
func HasSkipped(l *pb.ViewLog, checkpoint uint64) bool {
	for _, r := range l.Skipped {
		if r.First <= checkpoint && checkpoint <= r.Last {
			return true
		}
	}
	return false
}

// maxSkipped limits ViewLog.Skipped. Merging two ranges only makes followers take a larger step.
const maxSkipped = 16

// skipUntil records that a view has kept the rows of one checkpoint at a later one.
func skipUntil(l *pb.ViewLog, shown, checkpoint uint64) {
	l.Skipped = slices.DeleteFunc(l.Skipped, func(r *pb.SnapshotRange) bool { return r.First > shown })
	l.Skipped = append(l.Skipped, &pb.SnapshotRange{First: shown + 1, Last: checkpoint})
	if len(l.Skipped) > maxSkipped {
		l.Skipped[1].First = l.Skipped[0].First
		l.Skipped = l.Skipped[1:]
	}
}

// WholePieces returns the pieces of a log whose source transactions are complete. Readers must
// ignore the others.
func WholePieces(l *pb.ViewLog) []*pb.LogPiece {
	if open := slices.IndexFunc(l.Pieces, isOpenPiece); open >= 0 {
		return l.Pieces[:open]
	}
	return l.Pieces
}

func isOpenPiece(p *pb.LogPiece) bool { return p.Last == 0 }

// LastChange returns the checkpoint since which readers have had the current rows of a view, and
// the time of its commit.
func LastChange(l *pb.ViewLog) (checkpoint uint64, committedUs int64) {
	if pieces := WholePieces(l); len(pieces) > 0 {
		return pieces[len(pieces)-1].Last, pieces[len(pieces)-1].LastUs
	}
	return l.Since, l.SinceUs
}

// beginViewLogs gives a log to each view that serves and has none. Checkpoint numbers up to
// previous may have stood for other rows, so no subscription resumes at them.
func beginViewLogs(manifest *pb.Manifest, previous uint64) {
	logged := make(map[string]bool, len(manifest.ViewLogs))
	for _, l := range manifest.ViewLogs {
		logged[l.Table] = true
	}
	for _, t := range manifest.Tables {
		if servesReaders(manifest, t) && !logged[t.Name] {
			manifest.ViewLogs = append(manifest.ViewLogs, &pb.ViewLog{
				Table:      t.Name,
				Term:       manifest.Term,
				Epoch:      previous,
				Since:      WholeEpoch(manifest),
				Incomplete: isHeld(manifest, t.Name),
			})
		}
	}
}

// commitViewLogs completes the logs of a manifest that has just got its commit time. Because every
// commit passes here, the code that adds or replaces a view need not begin its log.
func commitViewLogs(manifest *pb.Manifest) {
	beginViewLogs(manifest, manifest.Epoch)
	redateFutureChanges(manifest)
	// A time must select a prefix of the checkpoints, although this clock may be behind the last
	// leader's.
	now := max(1, manifest.CommittedUs, lastLogTime(manifest))
	for _, l := range manifest.ViewLogs {
		if l.SinceUs == 0 {
			l.SinceUs = now
		}
		for _, p := range WholePieces(l) {
			if p.LastUs == 0 {
				p.FirstUs, p.LastUs = now, now
			}
		}
	}
}

// redateFutureChanges gives the time of this commit to the changes that were committed under a
// clock that was ahead. All later changes would otherwise inherit their time.
func redateFutureChanges(manifest *pb.Manifest) {
	now := manifest.CommittedUs
	// A clock that precedes the whole run, as after a reset to 1970, is more likely the wrong one.
	if lastLogTime(manifest)-now <= ClockTolerance.Microseconds() || now < manifest.StartedUs {
		return
	}
	for _, l := range manifest.ViewLogs {
		l.SinceUs = min(l.SinceUs, now)
		for _, p := range l.Pieces {
			p.FirstUs, p.LastUs = min(p.FirstUs, now), min(p.LastUs, now)
		}
	}
}

// EndViewLog removes the log of a table from the first manifest of a term. The caller must do so if
// it replaces the table's rows. Followers then read the view again.
func EndViewLog(manifest *pb.Manifest, table string) {
	manifest.ViewLogs = slices.DeleteFunc(manifest.ViewLogs, func(l *pb.ViewLog) bool { return l.Table == table })
}

// endUnservedLogs removes the logs of tables that are gone, or that readers no longer get.
func endUnservedLogs(manifest *pb.Manifest) {
	served := make(map[string]bool, len(manifest.ViewLogs))
	for _, t := range manifest.Tables {
		if servesReaders(manifest, t) {
			served[t.Name] = true
		}
	}
	manifest.ViewLogs = slices.DeleteFunc(manifest.ViewLogs, func(l *pb.ViewLog) bool { return !served[l.Table] })
}

// endReplacedLogs removes the logs of the views whose tables a new plan has not kept.
func endReplacedLogs(manifest *pb.Manifest, kept map[string]bool) {
	manifest.ViewLogs = slices.DeleteFunc(manifest.ViewLogs, func(l *pb.ViewLog) bool { return !kept[l.Table] })
	endUnservedLogs(manifest)
}

// refuseEarlierCursors keeps subscriptions to the view of an operator from resuming at the
// checkpoints so far. They present only a name and a number, which have stood for other rows.
// The manifest gets an unused number, at which new subscriptions can resume.
func refuseEarlierCursors(manifest *pb.Manifest, operator string) {
	for _, t := range manifest.Tables {
		if t.Operator != operator {
			continue
		}
		if l := ViewLogOf(manifest, t.Name); l != nil {
			l.Epoch = manifest.Epoch
			manifest.Epoch++
		}
	}
}

// withoutHistory returns a manifest as a pin or BACKUP keeps it. A restore begins new logs, so a
// savepoint would hold on to their pieces for nothing.
func withoutHistory(manifest *pb.Manifest) *pb.Manifest {
	if !slices.ContainsFunc(manifest.ViewLogs, func(l *pb.ViewLog) bool { return len(l.Pieces) > 0 }) {
		return manifest
	}
	c := proto.CloneOf(manifest)
	for _, l := range c.ViewLogs {
		l.Since, l.SinceUs = LastChange(l)
		l.Pieces, l.Incomplete = nil, isHeld(c, l.Table)
	}
	dropUnreferenced(c)
	return c
}

// logSections returns the sections that a report adds to the logs of views.
func logSections(r *pb.Report) (sections []*pb.Section) {
	for _, l := range r.Logs {
		sections = append(sections, l.Sections...)
	}
	for _, m := range r.LogMerges {
		sections = append(sections, m.Result)
	}
	return sections
}

func (f *applier) checkLogs() error {
	for _, s := range logSections(f.r) {
		if err := checkSection(f.r.Objects, s); err != nil {
			return fmt.Errorf("the changes of a view: %w", err)
		}
	}
	merged := map[string]bool{}
	for _, m := range f.r.LogMerges {
		l := ViewLogOf(f.manifest, m.Table)
		if l == nil {
			continue // the view has been replaced since
		}
		end := uint64(m.First) + uint64(m.Count)
		if f.r.Group != FirstGroup(f.manifest) || merged[m.Table] || m.Count == 0 || end > uint64(len(l.Pieces)) ||
			isOpenPiece(l.Pieces[m.First]) != isOpenPiece(l.Pieces[end-1]) {
			return fmt.Errorf("it cannot merge %d pieces from number %d in the log of %q", m.Count, m.First, m.Table)
		}
		merged[m.Table] = true
	}
	return nil
}

// applyViewLogs adds the changes of a checkpoint to the logs. It must precede the update of
// Manifest.Ended.
func applyViewLogs(manifest *pb.Manifest, all []*applier, u unfinishedInput) {
	endUnservedLogs(manifest)
	changed := changedTables(manifest, all)
	held := heldTables(manifest)
	for _, l := range manifest.ViewLogs {
		// A merge indexes the committed pieces, which keep their places until they expire below.
		historyUs := int64(0)
		for _, f := range all {
			f.applyLogMerge(l)
			historyUs = max(historyUs, f.appendToLog(l))
		}
		if !manifest.Ended { // afterwards no operator runs, so no report names the history
			l.HistoryUs = historyUs
		}
		// A history must not lead back to a view that was still being built.
		l.Incomplete = l.Incomplete || (changed[l.Table] && historyUs == 0) || LacksRows(held[l.Table])
		switch r := held[l.Table]; {
		case u.inTransaction: // a later checkpoint completes the pieces
		case len(r.GetAwaits()) > 0:
			skipUntil(l, r.Rows.Epoch, all[0].r.Snapshot)
		default:
			completeLog(l, all[0].r.Snapshot)
			expireLog(l, manifest.CommittedUs)
			l.Skipped = slices.DeleteFunc(l.Skipped, func(r *pb.SnapshotRange) bool { return r.Last < l.Since })
		}
	}
}

// changedTables returns the tables to whose rows the reports add segments.
func changedTables(manifest *pb.Manifest, all []*applier) map[string]bool {
	changed := map[string]bool{}
	for _, f := range all {
		for _, p := range f.r.Partitions {
			for _, ref := range p.Refs {
				changed[ref.Table] = true
			}
		}
	}
	for _, t := range manifest.Tables {
		if t.Groups != nil && changed[SegmentTable(t)] {
			changed[t.Name] = true
		}
	}
	return changed
}

func (f *applier) applyLogMerge(l *pb.ViewLog) {
	m := find(f.r.LogMerges, func(m *pb.LogMerge) bool { return m.Table == l.Table })
	if m == nil {
		return
	}
	first, last := l.Pieces[m.First], l.Pieces[m.First+m.Count-1]
	l.Pieces = slices.Replace(l.Pieces, int(m.First), int(m.First+m.Count), &pb.LogPiece{
		Section: f.section(m.Result),
		First:   first.First,
		FirstUs: first.FirstUs,
		Last:    last.Last,
		LastUs:  last.LastUs,
		Level:   first.Level + 1,
	})
}

// appendToLog adds the report's changes of a view as open pieces. It returns the length of the
// view's history, or 0 if the group does not log the view.
func (f *applier) appendToLog(l *pb.ViewLog) (historyUs int64) {
	reported := find(f.r.Logs, func(x *pb.ReportLog) bool { return x.Table == l.Table })
	for _, s := range reported.GetSections() {
		l.Pieces = append(l.Pieces, &pb.LogPiece{Section: f.section(s)})
	}
	return reported.GetHistoryUs()
}

// completeLog attributes the open pieces to a checkpoint between two source transactions. Its
// commit supplies the times.
func completeLog(l *pb.ViewLog, checkpoint uint64) {
	if l.Incomplete {
		l.Since, l.SinceUs, l.Pieces, l.Incomplete = checkpoint, 0, nil, false
		return
	}
	for _, p := range l.Pieces[len(WholePieces(l)):] {
		p.First, p.Last = checkpoint, checkpoint
	}
}

// maxPieces limits the length of a log, whatever its history, because every commit lists its
// pieces.
const maxPieces = 4096

// expireLog removes the pieces that have left the history, and moves the beginning of the log past
// them.
func expireLog(l *pb.ViewLog, nowUs int64) {
	for len(l.Pieces) > 0 {
		p := l.Pieces[0]
		isOld := p.LastUs != 0 && nowUs-p.LastUs > l.HistoryUs
		if !isOld && l.HistoryUs > 0 && len(l.Pieces) <= maxPieces {
			return
		}
		l.Since, l.SinceUs, l.Pieces = p.Last, p.LastUs, l.Pieces[1:]
	}
}

// MaxPieceBytes is the size at which a piece of a log is full. Readers hold one piece in memory.
const MaxPieceBytes = 16 << 20

const (
	logFanIn    = 16  // a tier is merged once it has this many pieces
	maxLogFanIn = 128 // a large cluster adds more than logFanIn with each checkpoint
	// A piece expires with its last change, so it covers at most this fraction of the history.
	piecesPerHistory = 8
)

// NextLogMerge returns the adjacent pieces of a log that should become one. The count is 0 if there
// are none.
func NextLogMerge(l *pb.ViewLog) (first, count int) {
	for ; first < len(l.Pieces); first += count {
		var mayGrow bool
		count, mayGrow = mergeableRun(l.Pieces[first:], l.HistoryUs/piecesPerHistory)
		if count >= logFanIn || (count > 1 && !mayGrow) {
			return first, count
		}
	}
	return 0, 0
}

// mergeableRun counts the leading pieces that fit into one, and reports whether more may yet join
// them.
func mergeableRun(pieces []*pb.LogPiece, spanUs int64) (count int, mayGrow bool) {
	first, bytes := pieces[0], pieces[0].Section.Length
	isLarge := func(p *pb.LogPiece) bool { return p.Section.Length >= MaxPieceBytes/2 }
	for count = 1; count < min(len(pieces), maxLogFanIn); count++ {
		p := pieces[count]
		bytes += p.Section.Length
		switch {
		case isLarge(first), isLarge(p), bytes > MaxPieceBytes, p.LastUs-first.FirstUs > spanUs, p.Level > first.Level:
			return count, false
		case p.Level < first.Level, isOpenPiece(p) != isOpenPiece(first):
			return count, true
		}
	}
	return count, true
}

func (v *validator) viewLogs() error {
	for _, l := range v.manifest.ViewLogs {
		whole, last := len(WholePieces(l)), l.Since
		for i, p := range l.Pieces {
			if err := checkSection(v.manifest.Objects, p.Section); err != nil {
				return fmt.Errorf("log of view %q: piece %d: %w", l.Table, i, err)
			}
			inOrder := last <= p.First && p.First <= p.Last && p.Last <= v.manifest.Epoch
			if (i < whole && !inOrder) || (i >= whole && !isOpenPiece(p)) {
				return fmt.Errorf("log of view %q: piece %d is out of order", l.Table, i)
			}
			last = p.Last
		}
	}
	return nil
}
