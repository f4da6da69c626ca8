package conntest

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
)

// MirrorDestination is the initially empty target of a mirror under test.
type MirrorDestination struct {
	// Open returns a new sink, whose options have both {schema} and {table}.
	Open func() connectors.MirrorSink
	// Read returns the rows at a Location, as a consumer sees them.
	Read MirrorReader
	// Others are further consumers, by name. They may be slow, since they read only the result of each case.
	Others map[string]MirrorReader
	// Drop removes the table or topic at a Location.
	Drop func(t *testing.T, location string)
	// Refuses reports whether the destination cannot store a value of a type exactly, so that the sink must
	// refuse its row. It may be nil.
	Refuses func(t arrow.DataType, value string) bool
	// BadColumns lists sets of column names that the destination cannot have together.
	BadColumns [][]string
}

// MirrorReader returns the given columns of each row. A value has a form that types.Parse accepts for the
// type of its column. Nulls are left out.
type MirrorReader func(t *testing.T, location string, columns []arrow.Field) []map[string]string

// Mirror checks a connectors.MirrorSink. It takes tables through migrations, with retries and zombies,
// gives them values of all types and awkward names, and lets them keep their deleted rows.
func Mirror(t *testing.T, d MirrorDestination) {
	t.Helper()
	for _, m := range migrations {
		t.Run(m.name, func(t *testing.T) { migrate(t, d, m, connectors.MirrorChanges{}) })
	}
	for _, m := range keptHistories {
		t.Run(m.name, func(t *testing.T) { migrate(t, d, m.migration, m.changes) })
	}
	t.Run("random soft deletes", func(t *testing.T) { mirrorRandomDeletes(t, d) })
	t.Run("types", func(t *testing.T) { mirrorTypes(t, d) })
	t.Run("column names", func(t *testing.T) { mirrorColumnNames(t, d) })
	t.Run("table names", func(t *testing.T) { mirrorTableNames(t, d) })
	t.Run("dropped destination", func(t *testing.T) { mirrorDropped(t, d) })
	t.Run("replaced run", func(t *testing.T) { mirrorFenced(t, d) })
}

// mirroredTable drives the sink of one table as the engine does.
type mirroredTable struct {
	t      *testing.T
	d      MirrorDestination
	mirror connectors.MirrorSink
	target connectors.MirrorTarget
	id     connectors.OutputID // of the last output
	record connectors.Identity
}

func newMirroredTable(t *testing.T, d MirrorDestination, name string, key ...string) *mirroredTable {
	m := &mirroredTable{t: t, d: d, mirror: d.Open()}
	m.target = connectors.MirrorTarget{Name: connectors.TableName{Schema: "shop", Table: name}, Key: key}
	m.id = connectors.OutputID{Job: "job", Run: "r1x", Sink: "shop." + name, Range: "j"}
	t.Cleanup(m.close)
	return m
}

func (m *mirroredTable) sink() connectors.Sink { return m.mirror.Mirroring(m.target) }

func (m *mirroredTable) location() string { return m.sink().Capabilities().Location }

func (m *mirroredTable) close() {
	if c, ok := m.sink().(io.Closer); ok {
		if err := c.Close(); err != nil {
			m.t.Errorf("Close: %v", err)
		}
	}
}

// restart continues in another process.
func (m *mirroredTable) restart() {
	m.close()
	m.mirror = m.d.Open()
}

// check calls Inspect in a dry run, and then in earnest.
func (m *mirroredTable) check(schema *arrow.Schema) error {
	req := connectors.InspectRequest{Env: env(), Sink: m.id.Sink, Schema: schema, Identity: m.record}
	req.Job, req.Run, req.Published = m.id.Job, m.id.Run, m.id.Number > 0
	sink := m.sink().(connectors.Inspector)
	if _, err := sink.Inspect(dryrun.With(m.t.Context(), nil), req); err != nil {
		return err
	}
	found, err := sink.Inspect(m.t.Context(), req)
	if err != nil {
		return fmt.Errorf("after a dry run without an error: %v", err)
	}
	if err := req.Judge(found); err != nil {
		return err
	}
	m.record = m.record.Update(found.Identity)
	if m.record.LastOutput == nil && found.Identity.LastOutput != nil {
		m.record.LastOutput = new(uint64(0))
	}
	return nil
}

func (m *mirroredTable) mustCheck(schema *arrow.Schema) {
	m.t.Helper()
	if err := m.check(schema); err != nil {
		m.t.Fatalf("Inspect: %v", err)
	}
}

// send publishes an output with one batch for each row. No row may be refused.
func (m *mirroredTable) send(id connectors.OutputID, rows arrow.RecordBatch) error {
	m.t.Helper()
	sink := m.sink()
	if r, ok := sink.(connectors.Refuser); ok {
		refused, err := r.Refused(m.t.Context(), rows)
		if len(refused) > 0 || err != nil {
			m.t.Fatalf("refused %+v, error %v", refused, err)
		}
	}
	var batches []arrow.RecordBatch
	for i := range rows.NumRows() {
		batches = append(batches, rows.NewSlice(i, i+1))
		defer batches[i].Release()
	}
	if batches == nil {
		batches = append(batches, rows)
	}
	out := connectors.NewOutput(id, batches...)
	out.Identity = m.record
	return sink.Publish(m.t.Context(), out)
}

// publish sends the next output.
func (m *mirroredTable) publish(rows arrow.RecordBatch) error {
	m.t.Helper()
	next := m.id
	next.Number++
	if err := m.send(next, rows); err != nil {
		return err
	}
	m.id = next
	if m.record.LastOutput != nil {
		m.record.LastOutput = new(next.Number)
	}
	return nil
}

func (m *mirroredTable) mustPublish(rows arrow.RecordBatch) {
	m.t.Helper()
	if err := m.publish(rows); err != nil {
		m.t.Fatalf("Publish of output %d: %v", m.id.Number+1, err)
	}
}

// mustFail sends an output that the sink cannot apply without a new copy.
func (m *mirroredTable) mustFail(rows arrow.RecordBatch) {
	m.t.Helper()
	err := m.publish(rows)
	if _, isChanged := errors.AsType[*connectors.ChangeError](err); !isChanged {
		m.t.Fatalf("Publish returns %v, want a ChangeError", err)
	}
}

// judge returns the verdict on some facts.
func (m *mirroredTable) judge(want connectors.Facts) error {
	req := connectors.InspectRequest{Env: env(), Sink: m.id.Sink, Want: want, Identity: m.record}
	req.Job, req.Run = m.id.Job, m.id.Run
	found, err := connectors.Inspect(m.t.Context(), m.sink(), req)
	if err != nil {
		return err
	}
	return req.Judge(found)
}

// expectLost checks whether the sink reports its destination as lost.
func (m *mirroredTable) expectLost(isLost bool) {
	m.t.Helper()
	err := m.judge(connectors.WantIdentity)
	_, isChanged := errors.AsType[*connectors.ChangeError](err)
	if isChanged != isLost || isChanged != (err != nil) {
		m.t.Fatalf("after output %d, the verdict is %v; the destination is lost: %t", m.id.Number, err, isLost)
	}
}

// expect compares the destination with rows of text, in any order.
func (m *mirroredTable) expect(columns []arrow.Field, want [][]string) {
	m.t.Helper()
	m.expectFrom("a consumer", m.d.Read, columns, want)
}

// confirm is like expect for all consumers.
func (m *mirroredTable) confirm(columns []arrow.Field, want [][]string) {
	m.t.Helper()
	m.expect(columns, want)
	for name, read := range m.d.Others {
		m.expectFrom(name, read, columns, want)
	}
}

func (m *mirroredTable) expectFrom(name string, read MirrorReader, columns []arrow.Field, want [][]string) {
	m.t.Helper()
	var got [][]string
	for _, values := range read(m.t, m.location(), columns) {
		row := slices.Repeat([]string{nullText}, len(columns))
		for i, f := range columns {
			if text, ok := values[f.Name]; ok {
				row[i] = text
			}
		}
		got = append(got, row)
	}
	if diff := cmp.Diff(canonical(columns, want), canonical(columns, got), cmpopts.EquateEmpty()); diff != "" {
		m.t.Fatalf("after output %d, %s reads (-want +got):\n%s", m.id.Number, name, diff)
	}
}

// nullText stands for null in rows of text.
const nullText = "~"

// canonical spells each value as its type does, adds the name of its column, and sorts the rows.
func canonical(columns []arrow.Field, rows [][]string) (out [][]string) {
	for _, row := range rows {
		row = slices.Clone(row)
		for i, f := range columns {
			if v, ok := types.Parse(f.Type, row[i]); ok {
				row[i] = types.Format(f.Type, v)
			}
			row[i] = f.Name + "=" + row[i]
		}
		out = append(out, row)
	}
	slices.SortFunc(out, slices.Compare)
	return out
}

// parseColumns parses columns such as "id int32; price decimal(9, 2)".
func parseColumns(text string) (columns []arrow.Field) {
	for column := range strings.SplitSeq(text, "; ") {
		name, typeName, _ := strings.Cut(column, " ")
		columns = append(columns, arrow.Field{Name: name, Type: types.Named(typeName), Nullable: true})
	}
	return columns
}

// parseRows parses rows such as "1 a, 2 b".
func parseRows(text string) (rows [][]string) {
	for row := range strings.SplitSeq(text, ",") {
		if values := strings.Fields(row); len(values) > 0 {
			rows = append(rows, values)
		}
	}
	return rows
}

// changesOf returns a batch of changes. The first value of each row goes into connectors.OpColumn.
// Missing values are null.
func changesOf(t *testing.T, columns []arrow.Field, changes [][]string) arrow.RecordBatch {
	t.Helper()
	op := arrow.Field{Name: connectors.OpColumn, Type: types.String, Nullable: true}
	schema := arrow.NewSchema(append([]arrow.Field{op}, columns...), nil)
	b := vector.NewBuilder(schema)
	for _, values := range changes {
		for i, f := range schema.Fields() {
			if i >= len(values) || values[i] == nullText {
				b.AppendNull(i)
				continue
			}
			v, ok := types.Parse(f.Type, values[i])
			if !ok {
				t.Fatalf("%q is not a value of %s", values[i], f.Type)
			}
			b.Append(i, v)
		}
	}
	arrays := b.Build()
	defer vector.Release(arrays)
	rows := array.NewRecordBatch(schema, arrays, int64(len(changes)))
	t.Cleanup(rows.Release)
	return rows
}
