package view

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators"
	"github.com/sabot-stream/sabot/internal/operators/changelog"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/schemacodec"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// ErrNotCaptured is wrapped by the error for a scan of columns that no statement of the job reads.
var ErrNotCaptured = errors.New("the job stores only the tables and columns that its views read")

// ErrIncomplete is wrapped by the error for a scan of a table whose stored rows do not reflect whole transactions.
var ErrIncomplete = errors.New("try again later")

// MirroredTable is a table in the database of a mirror without a destination, as of one checkpoint. It is
// valid until its View is closed.
type MirroredTable struct {
	Name   string        // with its schema in the database
	Schema *arrow.Schema // as of the job's last listing, without excluded columns
	Key    []string
	// Problem says why no view can read the table, and is usually empty.
	Problem string

	view   *View
	snap   *version
	plan   *plan.Plan
	mirror string
	listed plan.MirrorTable
}

// MirroredTables returns the tables of the job's mirrors without a destination. All callers share them, so
// they must not be modified.
func (v *View) MirroredTables() ([]*MirroredTable, error) {
	all, err := v.current().mirrored()
	return slices.Clone(all), err
}

func (v *View) mirroredOf(s *version) (all []*MirroredTable, _ error) {
	job, err := checkpoint.PlanOf(s.manifest)
	if err != nil {
		return nil, err
	}
	for _, mirror := range job.Mirrors {
		tables, err := v.tablesOfMirror(s, job, mirror)
		if err != nil {
			return nil, err
		}
		all = append(all, tables...)
	}
	return all, s.err
}

func (v *View) tablesOfMirror(s *version, job *plan.Plan, mirror plan.Mirror) (all []*MirroredTable, _ error) {
	for _, t := range mirror.Tables {
		if !t.IsOnDemand() || t.Dropped {
			continue
		}
		var fields []arrow.Field
		for i, name := range t.Columns[:min(len(t.Columns), len(t.Types))] {
			typ, err := types.FromArrowName(t.Types[i])
			if err != nil {
				return nil, base.WithKind(base.Corrupt, fmt.Errorf("column %q of table %s: %w", name, t.Name(), err))
			}
			fields = append(fields, arrow.Field{Name: name, Type: typ, Nullable: true})
		}
		if fields == nil { // the job may not see them
			continue
		}
		m := &MirroredTable{Name: t.Name(), Schema: arrow.NewSchema(fields, nil), Problem: t.Problem}
		if t.Problem == "" {
			m.Key = t.Key
		}
		m.view, m.snap, m.plan = v, s, job
		m.mirror, m.listed = mirror.Name, t
		all = append(all, m)
	}
	return all, nil
}

// JSONCollations is like Materialized.JSONCollations. It is empty if no statement reads the table.
func (m *MirroredTable) JSONCollations() map[string]string {
	all := map[string]string{}
	for _, n := range m.plan.Nodes {
		if !n.QueriesTable(m.mirror, m.listed) {
			continue
		}
		if schema, err := schemacodec.Decode(checkpoint.SourceOf(m.snap.manifest, n.Name).GetSchema()); err == nil {
			maps.Copy(all, connectors.JSONCollations(schema))
		}
	}
	return all
}

// storedCopy is the state in which the job keeps the current rows of a table for its views.
type storedCopy struct {
	table *table
	node  *plan.Node
	rows  *operator.View
}

// copies returns the state of each source that reads the table. An edit may have added a second one.
func (m *MirroredTable) copies() (all []storedCopy, _ error) {
	for i, t := range m.snap.tables {
		n := m.plan.Node(t.Operator)
		if n.Normalize == nil || t.Kind != string(plan.KindNormalize) {
			continue
		}
		// No other operator may precede it, or it might lack rows.
		keyBy := m.plan.Nodes[n.Inputs[0]]
		if keyBy.Kind != plan.KindKeyBy || !m.plan.Nodes[keyBy.Inputs[0]].QueriesTable(m.mirror, m.listed) {
			continue
		}
		rows, err := operators.ViewOf(n, m.snap.manifest.Tables[i])
		if err != nil {
			return nil, err
		}
		all = append(all, storedCopy{table: t, node: n, rows: rows})
	}
	return all, nil
}

// indexOf returns the position of a column among the stored values, or -1. A column that a migration has given
// another type does not count.
func (c storedCopy) indexOf(column arrow.Field) int {
	stored := c.rows.Values[:len(c.rows.Values)-1] // without the number of copies
	return slices.IndexFunc(stored, func(f arrow.Field) bool {
		return f.Name == column.Name && arrow.TypeEqual(f.Type, column.Type) && operator.Contains(f.Type, column.Type)
	})
}

// isComplete reports whether a copy has all rows and values. A new table or column is read while the results
// that need it are being built.
func (m *MirroredTable) isComplete(c storedCopy) bool {
	manifest, source := m.snap.manifest, m.plan.Node(c.node.Normalize.Source)
	if !manifest.Checkpointed || slices.Contains(manifest.Copying, source.Name) {
		return false
	}
	// An edit may have added the source for a sink that continues, and so is not built.
	if splits := checkpoint.SourceOf(manifest, source.Name).GetSplits(); len(splits) == 0 || splits[0].Position == "" {
		return false
	}
	return !slices.Contains(manifest.GetBuild().GetSources(), source.Name)
}

// IsBeingRead reports whether the job is still reading rows or columns of the table for its views.
func (m *MirroredTable) IsBeingRead() bool {
	copies, _ := m.copies() // Scan reports the error
	return slices.ContainsFunc(copies, func(c storedCopy) bool { return !m.isComplete(c) })
}

// choose returns a complete copy that has some columns.
func (m *MirroredTable) choose(columns []arrow.Field) (storedCopy, error) {
	copies, err := m.copies()
	if err != nil {
		return storedCopy{}, err
	}
	name := m.Name
	err = base.WithKind(base.Invalid, fmt.Errorf("no view reads table %s, and %w", name, ErrNotCaptured))
	for _, c := range copies {
		var missing []string
		for _, f := range columns {
			if c.indexOf(f) < 0 {
				missing = append(missing, f.Name)
			}
		}
		switch {
		case missing != nil && errors.Is(err, ErrNotCaptured):
			err = base.WithKind(base.Invalid, fmt.Errorf("no view reads the columns (%s) of table %s, and %w",
				strings.Join(missing, ", "), name, ErrNotCaptured))
		case missing != nil: // another copy will have them
		case !m.isComplete(c):
			err = base.WithKind(base.Retry, fmt.Errorf("table %s is still being read for a view: %w", name, ErrIncomplete))
		case m.snap.manifest.Transaction != nil: // the job keeps earlier rows only for its views
			err = base.WithKind(base.Retry, fmt.Errorf("the job has applied only a part of a large transaction to "+
				"table %s: %w", name, ErrIncomplete))
		default:
			return c, nil
		}
	}
	return storedCopy{}, err
}

// Scan iterates over some columns of all rows, in no particular order. The rows reflect the same source
// transactions as the job's views. An error ends the iteration. It wraps ErrNotCaptured if the job does not
// store the columns, and ErrIncomplete if it does not have all of their rows.
func (m *MirroredTable) Scan(ctx context.Context, columns ...string) iter.Seq2[arrow.RecordBatch, error] {
	return func(yield func(arrow.RecordBatch, error) bool) {
		if err := m.scan(ctx, columns, yield); err != nil && !errors.Is(err, errStopped) {
			yield(nil, err)
		}
	}
}

// CheckStored returns the error with which a Scan of some columns would begin, without reading any rows.
func (m *MirroredTable) CheckStored(columns ...string) error {
	fields, err := m.fieldsOf(columns)
	if err == nil {
		_, err = m.choose(fields)
	}
	return err
}

func (m *MirroredTable) fieldsOf(columns []string) (fields []arrow.Field, _ error) {
	for _, name := range columns {
		f, ok := m.Schema.FieldsByName(name)
		if !ok {
			return nil, base.WithKind(base.Invalid, fmt.Errorf("table %q has no column %q", m.Name, name))
		}
		fields = append(fields, f[0])
	}
	return fields, nil
}

func (m *MirroredTable) scan(ctx context.Context, columns []string, yield func(arrow.RecordBatch, error) bool) error {
	fields, err := m.fieldsOf(columns)
	if err != nil {
		return err
	}
	c, err := m.choose(fields)
	if err != nil {
		return err
	}
	builder, pending := batch.NewBuilder(arrow.NewSchema(c.rows.Values, nil)), 0
	flush := func() error {
		stored, out := builder.Build(), make([]arrow.Array, len(fields))
		for i, f := range fields {
			out[i] = stored[c.indexOf(f)]
		}
		rows := array.NewRecordBatch(arrow.NewSchema(fields, nil), out, int64(pending))
		pending = 0
		if !yield(rows, nil) {
			return errStopped
		}
		return nil
	}
	add := func(_, suffix []byte, rows *segment.Rows, i int) error {
		if rows.Ops[i] == segment.Delete || !c.rows.Rows.Live(suffix, rows, i, operator.Instant{}) {
			return nil
		}
		if changelog.HasInvalidValue(c.node, rows, i, columns) {
			return base.WithKind(base.Invalid, fmt.Errorf("table %q has a value that the job cannot read: its dead "+
				"letters have the reason", m.Name))
		}
		for range changelog.CopiesOf(c.node, rows, i) {
			if err := c.rows.Rows.Show(builder, 0, suffix, rows, i, operator.Instant{}); err != nil {
				return err
			}
			pending++
			if operator.BatchFull(pending, builder.StringBytes()) {
				if err := flush(); err != nil {
					return err
				}
			}
		}
		return nil
	}
	partitions := m.snap.partitions(c.table)
	merges := m.view.mergesOf(ctx, m.snap, c.table, partitions)
	defer merges.Close()
	for i := range partitions {
		if err := merges.Scan(i, c.table.spec(), c.table.Key, add); err != nil {
			return m.view.readError(ctx, m.snap, m.Name, err)
		}
	}
	if pending == 0 {
		return nil
	}
	return flush()
}
