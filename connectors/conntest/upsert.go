package conntest

import (
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/sabot-stream/sabot/connectors"
)

// Upserts checks a sink with a key, including truncation and audits if the sink supports them. The sink gets
// the string columns k, which must be its key, and v. Its destination must be empty. Content returns
// the current v of each k, as a consumer sees it.
func Upserts(t *testing.T, sink connectors.Sink, content func() map[string]string) {
	t.Helper()
	type step struct {
		number  uint64
		changes string
		want    map[string]string
	}
	// Keys change several times within one output, to catch sinks that reorder writes and deletes.
	steps := []step{
		{2, "insert a 1, insert b 2, update a 3, insert c 4, delete c", map[string]string{"a": "3", "b": "2"}},
		{3, "delete a, delete x, delete b, insert b 5, insert d 6", map[string]string{"b": "5", "d": "6"}},
	}
	for _, conflict := range sinkConflicts(sink) {
		t.Errorf("Capabilities: %s", conflict)
	}
	if sink.Capabilities().Truncates {
		const twice = "insert e 7, truncate, insert f 8, truncate, insert b 9, insert g 1, delete g"
		steps = append([]step{{1, "truncate", nil}}, steps...)
		steps = append(steps,
			step{4, twice, map[string]string{"b": "9"}},
			step{5, "insert h 2", map[string]string{"b": "9", "h": "2"}},
			step{4, twice, map[string]string{"b": "9", "h": "2"}}, // a retry deletes nothing
			step{6, "truncate", nil})
	}
	isAudited := false
	for i, s := range steps {
		rows, id := changeRows(t, s.changes), firstID()
		if i == 0 {
			req := connectors.InspectRequest{Env: env(), Schema: rows.Schema()}
			if _, err := connectors.Inspect(t.Context(), sink, req); err != nil {
				t.Fatalf("Inspect: %v", err)
			}
			isAudited = sink.Capabilities().Truncates && judge(t, sink, connectors.WantForeignRows) == nil
		}
		if r, ok := sink.(connectors.Refuser); ok {
			if refused, err := r.Refused(t.Context(), rows); err != nil || len(refused) > 0 {
				t.Fatalf("%s: refused %+v, error %v", s.changes, refused, err)
			}
		}
		id.Number = s.number
		publish(t, sink, id, rows)
		if len(s.want) > 0 && judge(t, sink, connectors.WantEmpty) == nil {
			t.Fatalf("after output %d, the destination is reported as empty", s.number)
		}
		if diff := cmp.Diff(s.want, content(), cmpopts.EquateEmpty()); diff != "" {
			t.Fatalf("after output %d (%s): content (-want +got):\n%s", s.number, s.changes, diff)
		}
		if isAudited {
			if err := judge(t, sink, connectors.WantForeignRows); err != nil {
				t.Fatalf("after output %d: %v", s.number, err)
			}
		}
	}
	if isAudited {
		guards(t, sink, content)
	}
}

// judge returns the verdict on some facts, for the run of firstID.
func judge(t *testing.T, sink connectors.Sink, want connectors.Facts) error {
	t.Helper()
	req := connectors.InspectRequest{Env: env(), Want: want}
	req.Job, req.Run = firstID().Job, firstID().Run
	found, err := connectors.Inspect(t.Context(), sink, req)
	if err != nil {
		t.Fatalf("Inspect: %v", err)
	}
	return req.Judge(found)
}

// guards checks that a sink finds the rows of another job, and that a guarded output deletes none of them.
// The destination must be empty.
func guards(t *testing.T, sink connectors.Sink, content func() map[string]string) {
	t.Helper()
	own, renamed, other := firstID(), firstID(), firstID()
	renamed.Sink = "renamed"
	other.Job, other.Run = "other", "r2x"
	const guarded, unguarded = true, false
	for i, s := range []struct {
		id      connectors.OutputID
		guarded bool
		changes string
		want    map[string]string
		foreign int64 // rows afterwards
	}{
		{own, unguarded, "insert a 1, insert b 2", map[string]string{"a": "1", "b": "2"}, 0},
		{renamed, guarded, "truncate, insert b 3, insert c 4", map[string]string{"b": "3", "c": "4"}, 0},
		{other, unguarded, "insert x 5, insert y 6", map[string]string{"b": "3", "c": "4", "x": "5", "y": "6"}, 2},
		{own, unguarded, "delete b, update c 7", map[string]string{"c": "7", "x": "5", "y": "6"}, 2},
		{own, guarded, "truncate, insert d 8", map[string]string{"c": "7", "x": "5", "y": "6"}, 2},
		{own, unguarded, "truncate, insert d 8", map[string]string{"d": "8"}, 0},
		{own, guarded, "truncate, insert e 9", map[string]string{"e": "9"}, 0},
	} {
		check := func(call string, err error) {
			t.Helper()
			found, ok := errors.AsType[*connectors.ForeignRowsError](err)
			if (s.foreign == 0 && err != nil) || (s.foreign > 0 && (!ok || found.Rows != s.foreign)) {
				t.Fatalf("step %d (%s): %s returns %v, want %d foreign rows", i, s.changes, call, err, s.foreign)
			}
		}
		s.id.Number += uint64(i)
		if s.guarded {
			out := connectors.NewOutput(s.id, changeRows(t, s.changes))
			out.Guarded = true
			check("Publish", sink.Publish(t.Context(), out))
		} else {
			publish(t, sink, s.id, changeRows(t, s.changes))
		}
		check("Inspect", judge(t, sink, connectors.WantForeignRows))
		if diff := cmp.Diff(s.want, content()); diff != "" {
			t.Fatalf("step %d (%s): content (-want +got):\n%s", i, s.changes, diff)
		}
	}
}

// changeRows parses changes such as "insert a 1, delete b". Missing values are null.
func changeRows(t *testing.T, changes string) arrow.RecordBatch {
	var fields []arrow.Field
	for _, name := range []string{connectors.OpColumn, "k", "v"} {
		fields = append(fields, arrow.Field{Name: name, Type: arrow.BinaryTypes.String, Nullable: true})
	}
	b := array.NewRecordBuilder(memory.DefaultAllocator, arrow.NewSchema(fields, nil))
	defer b.Release()
	for change := range strings.SplitSeq(changes, ",") {
		values := strings.Fields(change)
		for i, column := range b.Fields() {
			if i < len(values) {
				column.(*array.StringBuilder).Append(values[i])
			} else {
				column.AppendNull()
			}
		}
	}
	rows := b.NewRecordBatch()
	t.Cleanup(rows.Release)
	return rows
}

// Refusals checks that values which a destination cannot hold never block a job. The sink must
// refuse exactly the rows at the indexes in bad, each once and with a reason, and publish the
// others. It must refuse the same rows when the output is retried after it was published.
func Refusals(t *testing.T, sink connectors.Sink, rows arrow.RecordBatch, bad ...int) {
	t.Helper()
	for range 2 {
		if diff := cmp.Diff(bad, publishAccepted(t, sink, rows), cmpopts.EquateEmpty()); diff != "" {
			t.Fatalf("refused rows (-want +got):\n%s", diff)
		}
	}
}

// extremeValues publishes nulls and the extremes of each column's type. The sink may refuse any of
// them, but must not fail.
func extremeValues(t *testing.T, d Destination, schema *arrow.Schema) {
	b := array.NewRecordBuilder(memory.DefaultAllocator, schema)
	defer b.Release()
	for i, column := range b.Fields() {
		switch c := column.(type) {
		case *array.StringBuilder:
			c.AppendValues([]string{"", "\x00\\\"\n/\U0001F600", strings.Repeat("x", 2<<20)}, nil)
		case *array.Int64Builder:
			c.AppendValues([]int64{math.MinInt64, math.MaxInt64, 0}, nil)
		case *array.Float64Builder:
			c.AppendValues([]float64{math.NaN(), math.Inf(-1), math.MaxFloat64}, nil)
		case *array.TimestampBuilder:
			c.AppendValues([]arrow.Timestamp{math.MinInt64, math.MaxInt64, 0}, nil)
		default:
			c.AppendEmptyValues(3)
		}
		if schema.Field(i).Nullable {
			column.AppendNull()
		} else {
			column.AppendEmptyValue()
		}
	}
	rows := b.NewRecordBatch()
	defer rows.Release()
	publishAccepted(t, d.Open(), rows)
}

// publishAccepted publishes rows as the engine does, and returns the indexes of the refused rows.
func publishAccepted(t *testing.T, sink connectors.Sink, rows arrow.RecordBatch) (bad []int) {
	t.Helper()
	var refused []connectors.Refusal
	if r, ok := sink.(connectors.Refuser); ok {
		var err error
		if refused, err = r.Refused(t.Context(), rows); err != nil {
			t.Fatalf("Refused: %v", err)
		}
	}
	for i, r := range refused {
		if r.Reason == "" || (i > 0 && r.Row <= refused[i-1].Row) {
			t.Fatalf("refusals must have reasons and ascending rows: %+v", refused)
		}
		bad = append(bad, r.Row)
	}
	id := firstID()
	for _, part := range connectors.Accepted(rows, refused) {
		publish(t, sink, id, part)
		part.Release()
		id.Number++
	}
	return bad
}
