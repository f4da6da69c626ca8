package iceberg

import (
	"context"
	"errors"
	"slices"
	"strings"

	ice "github.com/apache/iceberg-go"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/connectors/internal/mirroring"
)

// Mirroring implements connectors.MirrorSink. URL, Name and PartitionBy may have placeholders.
func (s *Sink) Mirroring(target connectors.MirrorTarget) connectors.Sink {
	s.mirrorOnce.Do(func() { s.mirror = newTablePool(s) })
	at := Table{URL: target.Expand(s.URL), Catalog: s.Catalog, Name: target.Expand(s.Name), Locations: s.Locations}
	if _, isREST := s.Catalog.(REST); !isREST { // Glue folds names to lower case, and S3 Tables requires that
		at.Name = strings.ToLower(at.Name)
	}
	return &mirrored{options: s, target: target, table: at}
}

// mirrored is the sink for one table of a mirror. For each call, it borrows a Sink and points it at the table.
//
// It matches columns by name, and does not depend on the table's UUID or field ids, which it changes itself.
// The table continues the run's history if it has the run's last output.
type mirrored struct {
	options *Sink
	target  connectors.MirrorTarget
	table   Table
}

// Capabilities implements connectors.Sink.
func (m *mirrored) Capabilities() connectors.SinkCapabilities {
	var s Sink
	m.configure(&s)
	return s.Capabilities()
}

func (m *mirrored) configure(s *Sink) {
	o := m.options
	s.Table, s.Key = m.table, m.target.Key
	s.RollAge, s.RollBytes = o.RollAge, o.RollBytes
	s.Maintain, s.KeepSnapshots = o.Maintain, o.KeepSnapshots
	s.memory = o.memory
	s.PartitionBy = nil
	for _, term := range o.PartitionBy {
		s.PartitionBy = append(s.PartitionBy, m.target.Expand(term))
	}
}

// Close implements io.Closer.
func (m *mirrored) Close() error { return m.options.mirror.Close() }

// borrow calls use with a Sink for the table.
func (m *mirrored) borrow(ctx context.Context, use func(*Sink) error) error {
	return m.options.mirror.With(ctx, m.table.location(), func(lent **Sink, isOwn bool) error {
		if *lent == nil {
			*lent = m.options.mirror.newSink()
		}
		s := *lent
		m.configure(s)
		if !isOwn && s.handle != nil {
			next, err := s.handle.Switch(s.URL, strings.Split(s.Name, "."))
			if err != nil {
				return s.explain(errors.Join(err, s.disconnect()))
			}
			s.handle = next
			s.cache.useKey("")
		}
		return use(s)
	})
}

// with is like Sink.with.
func (m *mirrored) with(ctx context.Context, use func(*Sink, *lake.Table) error) error {
	return m.borrow(ctx, func(s *Sink) error {
		return s.with(ctx, func(t *lake.Table) error { return use(s, t) })
	})
}

// Probe implements connectors.Prober.
func (m *mirrored) Probe(ctx context.Context, env connectors.Env) error {
	return m.borrow(ctx, func(s *Sink) error { return s.Probe(ctx, env) })
}

// Empty implements connectors.Inspector.
func (m *mirrored) Empty(ctx context.Context) (empty bool, err error) {
	err = m.borrow(ctx, func(s *Sink) (err error) {
		empty, err = s.Empty(ctx)
		return err
	})
	return empty, err
}

// Check implements connectors.Checker. It creates a missing table, unless that has had rows of the run. The
// identity has only the last output.
func (m *mirrored) Check(ctx context.Context, req connectors.CheckRequest) (found connectors.Identity, err error) {
	found.LastOutput = new(uint64(0))
	return found, m.with(ctx, func(s *Sink, t *lake.Table) error {
		wanted, spec, err := s.mirrorLayout(req.Schema)
		if err != nil {
			return err
		}
		switch err := t.Load(ctx); {
		case !errors.Is(err, lake.ErrNoTable):
			if err != nil {
				return err
			}
		case connectors.IsDryRun(ctx), req.Published && !req.Moved:
			return nil
		default:
			if err := s.createTable(ctx, t, wanted, spec); err != nil {
				return err
			}
		}
		st, err := stateOf(t)
		if err != nil {
			return err
		}
		*found.LastOutput = st.find(req.Job, req.Run, req.Sink).lastOutput()
		isOther := func(w *writer) bool { return w.Job != req.Job || w.Run != req.Run }
		found.HasOtherWriter = connectors.IsDryRun(ctx) && slices.ContainsFunc(st.Writers, isOther)
		if err := s.checkMaintenance(req.Env, t); err != nil {
			return err
		}
		// Any output may truncate, so the table only has to be able to follow one that does.
		_, err = s.followSource(t, req.Schema, true)
		return err
	})
}

// Verify implements connectors.Verifier.
func (m *mirrored) Verify(ctx context.Context, id connectors.OutputID, recorded connectors.Identity) error {
	return m.with(ctx, func(_ *Sink, t *lake.Table) error {
		err := withState(ctx, t, func(st *state) error {
			if !recorded.HasOutputs() { // the first one replaces all rows
				return nil
			}
			return checkLastOutput(ctx, t, st.find(id.Job, id.Run, id.Sink), recorded)
		})
		if errors.Is(err, lake.ErrNoTable) {
			return errTableGone
		}
		return err
	})
}

// Fence implements connectors.Fencer.
func (m *mirrored) Fence(ctx context.Context, job, _ string, runs []string) error {
	return m.with(ctx, func(_ *Sink, t *lake.Table) error {
		return withoutNoTable(withState(ctx, t, func(st *state) error {
			changed := false
			for _, run := range runs {
				if st.mayPublish(connectors.OutputID{Job: job, Run: run}) == nil {
					st.Owners = slices.DeleteFunc(st.Owners, isRun(job, run))
					st.Retired = append(st.Retired, connectors.Owner{Job: job, Run: run})
					changed = true
				}
			}
			if !changed {
				return nil
			}
			return st.commit(ctx, t, lake.Change{})
		}))
	})
}

// Publish implements connectors.Sink. One commit has the rows and the schema that they need.
func (m *mirrored) Publish(ctx context.Context, out connectors.Output) error {
	return m.with(ctx, func(s *Sink, t *lake.Table) error {
		p := &mirrorOutput{sink: s, table: t, rows: mirroring.Peek(out.Rows), out: out}
		p.out.Rows = p.rows
		attempt := func(st *state) error { return p.attempt(ctx, st) }
		err := withState(ctx, t, attempt)
		if errors.Is(err, lake.ErrNoTable) && p.staged == nil {
			if err = p.rows.Plan(func(truncates bool) error { return p.create(ctx, truncates) }); err == nil {
				err = withState(ctx, t, attempt)
			}
		}
		switch {
		case errors.Is(err, lake.ErrNoTable): // it has been dropped just now
			return errRestage
		case !p.committed:
			return err
		}
		return s.afterCommit(ctx, t)
	})
}

// mirrorOutput is one call of mirrored.Publish.
type mirrorOutput struct {
	sink  *Sink
	table *lake.Table
	rows  *mirroring.Rows
	out   connectors.Output

	staged    *staging
	schema    *ice.Schema // of the staged files
	committed bool
}

// create creates the missing table, if the output has all of its rows.
func (p *mirrorOutput) create(ctx context.Context, truncates bool) error {
	if !truncates {
		return errTableGone
	}
	schema, spec, err := p.sink.mirrorLayout(p.rows.Schema())
	if err != nil {
		return err
	}
	return p.sink.createTable(ctx, p.table, schema, spec)
}

// attempt commits the output to the loaded table. After a conflict, it is called again.
func (p *mirrorOutput) attempt(ctx context.Context, st *state) (err error) {
	t, id := p.table, p.out.ID
	if err := st.mayPublish(id); err != nil {
		return err
	}
	w := st.writer(id)
	if w.has(id) {
		return t.Announce(ctx)
	}
	var c *converter
	plan := func(truncates bool) (err error) {
		c, err = p.plan(ctx, w, truncates)
		return err
	}
	if p.staged == nil {
		if err := p.rows.Plan(plan); err != nil {
			return err
		}
		p.schema = t.CurrentSchema()
		if p.staged, err = p.sink.stage(ctx, t, c, p.out, w.tag()); err != nil {
			return err
		}
	} else if plan(p.rows.Truncates()) != nil || !t.CurrentSchema().Equals(p.schema) {
		return errRestage
	}
	change, err := p.staged.change(ctx)
	if err != nil {
		return err
	}
	w.Key, w.KeyIDs = p.sink.Key, p.staged.idsOf(p.sink.Key)
	if p.staged.upsert.truncated { // the rows of other runs are gone, which they notice by their last outputs
		st.Writers = slices.DeleteFunc(st.Writers, func(o *writer) bool { return o.Job != id.Job || o.Run != id.Run })
	}
	err = st.commitOutput(ctx, t, id, change)
	p.committed = err == nil
	return err
}

// plan proposes the schema for the output, and returns the converter of its rows.
func (p *mirrorOutput) plan(ctx context.Context, w *writer, truncates bool) (_ *converter, err error) {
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

// checkLastOutput is like checkHistory, but accepts a table with another UUID.
func checkLastOutput(ctx context.Context, t *lake.Table, w *writer, recorded connectors.Identity) error {
	now := historyOf(t, w)
	return checkHistory(ctx, t, w, connectors.Identity{Objects: now.Objects, LastOutput: recorded.LastOutput})
}
