package iceberg

import (
	"context"
	"slices"
	"strconv"

	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
)

// audit is what others than a run have added to a table, up to some snapshot. The table's history shows that,
// but it expires. Each output of a sink with a key therefore continues the run's last audit, and stores it.
type audit struct {
	Sequence  int64 `json:"sequence"`            // of that snapshot
	Rows      int64 `json:"rows,omitempty"`      // some may have been deleted or replaced since
	Uncertain bool  `json:"uncertain,omitempty"` // there may be more
}

func (a audit) err() error {
	if a.Rows == 0 && !a.Uncertain {
		return nil
	}
	return &connectors.ForeignRowsError{Rows: a.Rows}
}

// audit returns the audit of a run as of the loaded snapshot, without its Sequence.
func (s *state) audit(ctx context.Context, t *lake.Table, job, run string) (audit, error) {
	var last audit
	var tags []string
	for _, w := range s.Writers {
		if w.Job != job || w.Run != run {
			continue
		}
		tags = append(tags, w.tag())
		if w.Audit.Sequence > last.Sequence {
			last = w.Audit
		}
	}
	found := continueAudit(t, last, tags)
	if found.err() == nil {
		return found, nil
	}
	if empty, err := isEmpty(ctx, t); empty || err != nil {
		return audit{}, err
	}
	return found, nil
}

// continueAudit adds the snapshots since the last audit to it, except those of the writers with the tags.
func continueAudit(t *lake.Table, last audit, tags []string) (found audit) {
	s := t.CurrentSnapshot()
	for s != nil && s.SequenceNumber > last.Sequence {
		summary := lake.Summary(s)
		rows, err := strconv.ParseInt(summary.Properties["added-records"], 10, 64)
		switch {
		case slices.Contains(tags, summary.Properties[writerProperty]), summary.Operation == table.OpReplace:
			// The rows are the run's own, or a compaction has only moved them.
		case err == nil:
			found.Rows += rows
		case summary.Operation != table.OpDelete && !lake.IsEmpty(s): // the count is optional
			found.Uncertain = true
		}
		if s.ParentSnapshotID == nil { // the table began here, whatever it had before
			return found
		}
		parent := t.SnapshotByID(*s.ParentSnapshotID)
		if parent == nil && s.SequenceNumber > last.Sequence+1 { // snapshots have expired unseen
			found.Uncertain = true
		}
		s = parent
	}
	// After a rollback, the table may have rows again that the run had deleted. And the snapshots of a table
	// that was upgraded from format 1 all have the number 0.
	isUnaudited := s != nil && (s.SequenceNumber < last.Sequence || last.Sequence == 0)
	return audit{Rows: found.Rows + last.Rows, Uncertain: found.Uncertain || last.Uncertain || isUnaudited}
}

func isEmpty(ctx context.Context, t *lake.Table) (bool, error) {
	files, err := t.Files(ctx, 1)
	return err == nil && !slices.ContainsFunc(files, lake.File.IsData), err
}
