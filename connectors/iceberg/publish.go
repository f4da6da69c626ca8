package iceberg

import (
	"context"
	"errors"
	"fmt"
	"slices"

	ice "github.com/apache/iceberg-go"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/connectors/internal/mirroring"
	"github.com/sabot-stream/sabot/internal/base"
)

// Publish implements connectors.Sink. It rejects rows with a null in a required field, or with a numeric
// that does not fit its column.
func (s *Sink) Publish(ctx context.Context, out connectors.Output) error {
	return s.with(ctx, func(t *lake.Table) error {
		p := &publication{sink: s, table: t, rows: mirroring.Peek(out.Rows), out: out}
		p.out.Rows = p.rows
		attempt := func(st *state) error { return p.attempt(ctx, st) }
		err := withState(ctx, t, attempt)
		if errors.Is(err, lake.ErrNoTable) && s.mirrored != nil && p.staged == nil {
			if err = p.rows.Plan(func(truncates bool) error { return p.create(ctx, truncates) }); err == nil {
				err = withState(ctx, t, attempt)
			}
		}
		switch isMissing := errors.Is(err, lake.ErrNoTable); {
		case isMissing && s.mirrored != nil: // it has been dropped just now
			return errRestage
		case isMissing && len(out.Identity.Objects) > 0:
			return errTableGone
		case !p.committed:
			return err
		}
		return s.afterCommit(ctx, t)
	})
}

// publication is one call of Publish.
type publication struct {
	sink  *Sink
	table *lake.Table
	rows  *mirroring.Rows
	out   connectors.Output

	staged    *staging
	schema    *ice.Schema       // of the staged files
	spec      ice.PartitionSpec // likewise
	committed bool
}

// create creates the missing table of a mirror, if the output has all of its rows.
func (p *publication) create(ctx context.Context, truncates bool) error {
	if !truncates {
		return errTableGone
	}
	return p.sink.create(ctx, p.table, p.rows.Schema())
}

// attempt commits the output to the loaded table. After a conflict, it is called again.
func (p *publication) attempt(ctx context.Context, st *state) (err error) {
	s, t, id := p.sink, p.table, p.out.ID
	if err := st.mayPublish(id); err != nil {
		return err
	}
	w := st.writer(id)
	if s.mirrored == nil { // a mirror's output may replace whatever the table has; see planSchema
		if err := checkHistory(ctx, t, w, p.out.Identity); err != nil {
			return err
		}
	}
	if w.has(id) {
		return t.Announce(ctx)
	}
	var c *converter
	var foreign audit
	if s.mirrored != nil {
		c, err = p.proposeSchema(ctx, w)
	} else if foreign, err = p.audit(ctx, st); err == nil && p.staged == nil {
		c, err = s.prepare(ctx, t, p.rows.Schema(), p.out.Identity)
	}
	if err != nil {
		return err
	}
	if p.staged == nil {
		p.schema, p.spec = t.CurrentSchema(), t.PartitionSpec()
		if p.staged, err = s.stage(ctx, t, c, p.out, w); err != nil {
			return err
		}
	}
	change, err := p.staged.change(ctx)
	if err != nil {
		return err
	}
	switch {
	case len(s.Key) == 0:
		w.Rows += rowsIn(change.Added)
	case !p.staged.upsert.truncated:
		w.Audit = audit{Sequence: t.NextSequence(), Rows: foreign.Rows, Uncertain: foreign.Uncertain}
	case s.mirrored != nil: // the rows of other runs are gone, which they notice by their last outputs
		st.Writers = slices.DeleteFunc(st.Writers, func(o *writer) bool { return o.Job != id.Job || o.Run != id.Run })
	default:
		w.Audit = audit{Sequence: t.NextSequence()}
	}
	w.Key, w.KeyIDs = s.Key, p.staged.idsOf(s.Key)
	err = st.commitOutput(ctx, t, id, change)
	p.committed = err == nil
	return err
}

// audit returns the rows of others in a table that the job may share. It fails if the table has dropped a column of
// the rows, or if a guarded output would delete such rows. The commit fails if another snapshot comes first, so the
// audit is still true then.
func (p *publication) audit(ctx context.Context, st *state) (foreign audit, err error) {
	if _, err := p.sink.follow(p.table, p.rows.Schema(), p.out.Identity); err != nil || len(p.sink.Key) == 0 {
		return foreign, err
	}
	if foreign, err = st.audit(ctx, p.table, p.out.ID.Job, p.out.ID.Run); err == nil && p.out.Guarded {
		err = foreign.err()
	}
	return foreign, err
}

// proposeSchema makes the schema that a mirror's output needs a part of the commit, and returns the converter of
// its rows.
func (p *publication) proposeSchema(ctx context.Context, w *writer) (c *converter, err error) {
	plan := func(truncates bool) (err error) {
		c, err = p.planSchema(ctx, w, truncates)
		return err
	}
	if p.staged == nil {
		err = p.rows.Plan(plan)
	} else if plan(p.rows.Truncates()) != nil || !p.table.CurrentSchema().Equals(p.schema) ||
		!p.spec.Equals(p.table.PartitionSpec()) {
		err = errRestage
	}
	return c, err
}

func (p *publication) planSchema(ctx context.Context, w *writer, truncates bool) (_ *converter, err error) {
	t, replaces := p.table, truncates
	if !truncates {
		if err := checkLastOutput(ctx, t, w, p.out.Identity); err != nil {
			return nil, err
		}
	}
	if !truncates && w.lastOutput() == 0 { // a first copy need not truncate an empty table
		if replaces, err = isEmpty(ctx, t); err != nil {
			return nil, err
		}
	}
	if !replaces && w.Key != nil && !slices.Equal(w.Key, p.sink.Key) {
		return nil, mirroring.ErrNewKey
	}
	return p.sink.followSource(t, p.rows.Schema(), replaces)
}

// afterCommit maintains the table, if that is the sink's task.
func (s *Sink) afterCommit(ctx context.Context, t *lake.Table) error {
	if !s.maintains(t) {
		return nil
	}
	// The engine shows the error and repeats Publish, which then finds the output committed.
	if err := s.maintain(ctx, t); err != nil && ctx.Err() == nil {
		return base.WithKind(base.Retry, fmt.Errorf("the rows are committed, but maintenance has failed: %v", err))
	}
	return nil
}
