package postgres

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/connectors"
)

// message decodes a message of pgoutput.
func (s *logStream) message(ctx context.Context, m []byte) error {
	w := wire{b: m[1:]}
	switch m[0] {
	case beginMessage:
		at, time, xid := lsn(w.uint64()), w.time(), w.uint32()
		if w.err() != nil {
			return errMessage
		}
		c := commit{LSN: at, XID: xid, Time: time.UnixMicro()}
		if err := s.replayBegin(ctx, c); err != nil {
			return err
		}
		if s.skipping = at < s.lsn; s.skipping {
			return nil
		}
		if err := s.advance(ctx, at); err != nil {
			return err
		}
		s.history.record(c, s.stream.publications)
		// Begin carries the commit LSN. The position stays there until the commit, and each table
		// counts its changes so that a restart inside the transaction can skip the delivered
		// prefix.
		s.open, s.xid, s.since, s.until = true, xid, time, max(s.until, at+1)
		s.commitTime, s.through = c.Time, max(s.through, c.Time)
		for _, t := range s.stepped {
			t.step = 0
		}
	case commitMessage:
		w.bytes(9) // flags, and the LSN of the commit record
		end := lsn(w.uint64())
		s.open, s.skipping = false, false
		s.commitTime = 0
		if w.err() == nil {
			return s.advance(ctx, end)
		}
	case relationMessage:
		r, err := parseRelation(m[1:])
		if err != nil {
			return err
		}
		return s.describe(ctx, r)
	case insertMessage, updateMessage, deleteMessage:
		if err := s.change.parse(m); err != nil {
			return err
		}
		if r, ok := s.undescribed[s.change.relation]; ok {
			if err := s.describe(ctx, r); err != nil {
				return err
			}
		}
		return s.rowChanged(ctx, m[0])
	case truncateMessage:
		s.relation = 0
		for w.bytes(5); len(w.b) > 0; { // the number of relations, and options
			oid := w.uint32()
			for _, t := range s.following[oid] {
				if s.skipping || !s.takes(t) || t.source.InsertsOnly {
					continue
				}
				if t.spool != nil { // The copy has rows from before the truncation.
					return s.restart(ctx)
				}
				if err := s.truncate(ctx, t, func() { t.at.Step = t.step }); err != nil {
					return err
				}
			}
		}
	}
	return w.err()
}

// takes counts a change of a table. It reports whether the change was not returned before the
// position.
func (s *logStream) takes(t *capture) bool {
	if t.step == 0 {
		s.stepped = append(s.stepped, t)
	}
	t.step++
	return t.step > t.at.Step
}

// describe handles a relation message, which precedes a table's first change and its first change
// after any DDL. For a partitioned table, a second message names the partition.
func (s *logStream) describe(ctx context.Context, r relation) error {
	s.relation = r.id
	s.stream.relations[r.id] = r
	delete(s.undescribed, r.id)
	tables := s.following[r.id]
	for _, t := range tables {
		if err := s.generate(ctx, t); err != nil {
			return err
		}
	}
	// A commit is logged before it is visible, so a difference may be news even to a later
	// verification.
	surprised := func(t *capture) bool { return t.source.mirrors() && t.differs(r) != "" }
	if len(tables) > 0 && !s.skipping && (s.lsn >= s.verified || slices.ContainsFunc(tables, surprised)) {
		if err := s.verifyRelation(ctx, r.id); err != nil {
			return err
		}
	}
	for _, t := range tables {
		t.setLayout(r.columns)
		t.generator.wholeOldRows = r.full || len(t.keyAt) == 0
		t.mismatch = t.differs(r)
	}
	return nil
}

// verifyRelation verifies a table against a catalog that includes the current transaction. If the
// last table that it has verified was in the same backlog, more are likely to follow, so it
// verifies all.
func (s *logStream) verifyRelation(ctx context.Context, oid uint32) (err error) {
	if err := s.awaitVisible(ctx); err != nil {
		return err
	}
	if len(s.following) == 1 || (s.lsn >= s.verified && s.lsn < s.spotChecked) {
		return s.verifyAll(ctx)
	}
	if s.spotChecked, err = s.endOfLog(ctx); err != nil {
		return err
	}
	return s.verify(ctx, s.queries, s.following[oid])
}

// acceptsLosses reports whether a table that cannot be copied again is being resynchronized.
func (t *capture) acceptsLosses() bool { return t.at.Resync && !t.source.mirrors() }

// differs describes how the table as of a change differs from its definition, or returns "". The
// catalog cannot show this if the DDL has been undone since.
func (t *capture) differs(r relation) string {
	lineage := t.at.Table.Lineage
	if lineage != nil && !lineage.explains(t.at.Table.allColumns(), r.columns) {
		return fmt.Sprintf("the log has other columns for table %s", t.source.Table)
	}
	for _, c := range t.at.Table.Columns {
		i := slices.Index(r.columns, c.Name)
		switch {
		case i < 0 && c.Generated != 0: // the generator supplies it
		case i < 0 && lineage != nil: // it was added later
		case i < 0:
			return fmt.Sprintf("the log lacks column %s of table %s", c.Name, t.source.Table)
		case !t.acceptsLosses() && !c.decodes(r.types[i]):
			return fmt.Sprintf("the log has a different type for column %s of table %s", c.Name, t.source.Table)
		}
	}
	key := t.at.Table.Key
	// Under a wider key, the table may have had several rows for one of ours. A resynchronization accepts that.
	isWider := !containsAll(key, r.identity) && !t.acceptsLosses()
	identityIsKey := len(key) > 0 && containsAll(r.identity, key) && !isWider
	fullForAWhile := lineage != nil && r.full && len(key) > 0 && t.at.Table.Constraints == nil // perhaps without a key
	if fullForAWhile || (!t.source.InsertsOnly && !r.full && !identityIsKey) {
		return fmt.Sprintf("the log has a different key or replica identity for table %s", t.source.Table)
	}
	return ""
}

// rowChanged passes an insert, update or delete to the sources that capture its table.
func (s *logStream) rowChanged(ctx context.Context, kind byte) error {
	var leaf uint32
	if s.relation != s.change.relation {
		leaf = s.relation
	}
	if leaf != 0 {
		s.stream.partitioned[leaf] = true
		s.stream.partitioned[s.change.relation] = true
	}
	s.relation = 0
	if s.skipping {
		return nil
	}
	for _, t := range s.following[leaf] {
		const why = "it was a partition for a while"
		if t.maySkipChanges() {
			return s.resnapshot(ctx, t, why)
		} else if t.source.mirrors() {
			return t.altered(why)
		}
	}
	for _, t := range s.following[s.change.relation] {
		if !s.takes(t) || (t.source.InsertsOnly && kind != insertMessage) {
			continue
		}
		if leaf != 0 && !t.source.InsertsOnly && t.catalog.Partitioned {
			if err := s.checkPartition(ctx, t, leaf); err != nil {
				return err
			}
		}
		if err := s.appendChange(ctx, t, kind); err != nil {
			return err
		}
		t.at.Step = t.step
	}
	if s.full() {
		return s.flush(ctx)
	}
	return nil
}

// checkPartition is called before the first change of a partition. It takes a new snapshot if the row may have been
// removed without a trace in the log or the catalog.
func (s *logStream) checkPartition(ctx context.Context, t *capture, oid uint32) error {
	if t.at.Table.partition(oid) == nil && !t.at.Repair.covers(oid) {
		if err := s.verifyRelation(ctx, s.change.relation); err != nil {
			return err
		}
	}
	switch p := t.at.Table.partition(oid); {
	case t.acceptsLosses():
	case t.at.Repair.covers(oid) && !t.at.Repair.IsWide:
		return s.widenRepair(ctx, t)
	case t.at.Repair.covers(oid): // its rows are read again after this change
	case p == nil:
		return s.resnapshot(ctx, t, "a partition was created and removed again")
	case p.isAttachedSince(s.xid, t.catalog.NextXID):
		// The server does not publish the truncation of a partition, and a new one keeps its file.
		return s.resnapshot(ctx, t, "a partition was created and written in one transaction, which may have truncated it")
	}
	return nil
}

// appendChange appends the rows of the current change. Rows that the snapshot has yet to copy are
// skipped.
func (s *logStream) appendChange(ctx context.Context, t *capture, kind byte) error {
	c := &s.change
	switch {
	case (c.hasOld && len(c.old.kinds) != len(t.layout)) || (c.hasNew && len(c.new.kinds) != len(t.layout)):
		return errMessage
	case t.mismatch != "" && t.maySkipChanges():
		return s.resnapshot(ctx, t, t.mismatch)
	case t.mismatch != "" && !t.acceptsLosses():
		return t.altered("%s", t.mismatch)
	case t.mismatch != "" && c.hasNew: // no snapshot will replace the change, so it is kept as a dead letter
		s.reject(t, &c.new, "", t.mismatch, correctRow)
		return nil
	case t.mismatch != "":
		s.reject(t, &c.old, "", t.mismatch, correctRow)
		return nil
	}
	var tooLarge string
	if c.hasOld {
		tooLarge = t.whyUnidentified(&c.old)
	}
	if c.hasNew {
		tooLarge = cmp.Or(tooLarge, t.whyUnidentified(&c.new))
	}
	switch {
	case tooLarge == "":
		// The change can be applied.
	case t.maySkipChanges(): // The log keeps the value for good, but the table may no longer have it.
		return s.resnapshot(ctx, t, tooLarge)
	case t.acceptsLosses():
		s.reject(t, &tuple{}, "", tooLarge, connectors.LargeValueRemedy(false))
		return nil
	default:
		return t.incomplete("%s; raise --memory to read it", tooLarge)
	}
	// An update of the key, or of a table without a key, becomes a delete and an insert. The two
	// rows may lie on different sides of the snapshot's progress, so each is checked separately.
	differs := func(k int) bool { return !bytes.Equal(c.old.values[k], c.new.values[k]) }
	moved := kind == updateMessage && c.hasOld && (len(t.keyAt) == 0 || slices.ContainsFunc(t.keyAt, differs))
	op := connectors.OpInsert
	if kind == updateMessage && !moved {
		op = connectors.OpUpdate
	}
	// These calls may deliver the rows so far and end the stream, so they must precede both appends.
	var row *tuple
	if kind != deleteMessage && t.copied(&c.new) {
		var err error
		if row, err = s.detoast(ctx, t, op); row != nil {
			err = s.checkLabels(ctx, t, row)
		}
		if err != nil {
			return err
		}
	}
	if (kind == deleteMessage || moved) && t.copied(&c.old) {
		s.appendLogged(t, connectors.OpDelete, &c.old)
	}
	if row != nil {
		s.appendLogged(t, op, row)
	}
	return nil
}

// checkLabels looks up the enum values of a row that the definition lacks, as after ALTER TYPE ...
// ADD VALUE. They must still exist, and be older than the row: a label that was added and renamed
// between two verifications leaves no other trace, and another may have taken its name.
func (s *logStream) checkLabels(ctx context.Context, t *capture, row *tuple) error {
	for _, at := range t.enumAt {
		hadLabels := func() bool {
			column := t.at.Table.column(t.layout[at])
			if column != nil && t.source.mirrors() { // a doubt costs such a source only a snapshot
				column = column.asOf(s.xid, t.catalog.NextXID)
			}
			return column == nil || column.hasLabels(row.values[at])
		}
		// A resnapshot has accepted the labels that were renamed before it. Their rows become dead letters.
		accepted := t.acceptsLosses() && s.lsn < s.verified
		if row.kinds[at] != textValue || isPlaceholder(row.values[at]) || accepted || hadLabels() {
			continue
		}
		if err := s.verifyRelation(ctx, s.change.relation); err != nil {
			return err
		}
		why := fmt.Sprintf("a label of the enum in column %s was renamed", t.layout[at])
		switch {
		case hadLabels():
			// The verification has found them.
		case t.maySkipChanges():
			return s.resnapshot(ctx, t, why)
		default:
			return t.altered("%s", why)
		}
	}
	return nil
}

// truncate delivers the truncation of a table as a separate chunk. The engine may take checkpoints
// while it retracts the rows, so the position before it is delivered first. Advance moves the
// position past it.
func (f *feed) truncate(ctx context.Context, t *capture, advance func()) error {
	if err := f.flush(ctx); err != nil {
		return err
	}
	for i := range t.columns {
		t.build.AppendNull(i)
	}
	f.addChange(t, connectors.OpTruncate, connectors.Gaps{})
	advance()
	return f.flush(ctx)
}
