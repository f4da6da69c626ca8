package eventtime_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/eventtime"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// evaluate returns the microseconds of an expression over the column at.
func evaluate(t *testing.T, e plan.Expr, times []int64) []int64 {
	t.Helper()
	schema := arrow.NewSchema([]arrow.Field{{Name: "at", Type: types.TimestampTZ}}, nil)
	program, err := kernel.Compile(plan.Cast(e, types.TimestampTZ), schema)
	if err != nil {
		t.Fatal(err)
	}
	in := vector.Vector{Type: types.TimestampTZ, Layout: types.Int, Len: len(times), Ints: times}
	out, err := program.Eval([]arrow.Array{in.Array()}, len(times))
	if err != nil {
		t.Fatal(err)
	}
	return batch.Int64s(out)
}

// A deadline that is too early would drop punctual rows, so the bounds are checked against the evaluated expressions.
func TestOffsetsAndDeadlinesBoundTheEventTime(t *testing.T) {
	at := plan.Col("at")
	expressions := map[string]plan.Expr{
		"shifted":        at.Sub(time.Hour),
		"truncated":      plan.TruncateTime(at, 7*time.Minute).Add(7 * time.Minute),
		"date":           plan.Cast(at.Add(time.Minute), types.Date),
		"week":           plan.Call("date_trunc", "week", at),
		"quarter":        plan.Call("date_trunc", "quarter", at),
		"day of an hour": plan.Call("date_trunc", "day", plan.Call("date_trunc", "hour", at)),
	}
	// Havana repeats its midnight, Santiago skips it, and Lord Howe changes its clocks by half an hour.
	for _, zone := range []string{"Europe/Berlin", "America/Havana", "America/Santiago", "Australia/Lord_Howe", "Pacific/Kiritimati"} {
		local := plan.Call("timezone", zone, at)
		expressions["date in "+zone] = plan.Cast(local, types.Date)
		expressions["local hour in "+zone] = plan.Call("date_trunc", "hour", local)
		expressions["local month in "+zone] = plan.Call("date_trunc", "month", local)
		for _, unit := range []string{"hour", "day", "month"} {
			expressions[unit+" in "+zone] = plan.Call("date_trunc", unit, at, zone)
		}
	}
	var times []int64
	r := rand.New(rand.NewPCG(1, 2))
	for step := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC); step.Year() == 2026; step = step.Add(time.Hour) {
		times = append(times, step.UnixMicro(), step.UnixMicro()-1, step.UnixMicro()+r.Int64N(3600e6))
	}
	scope := eventtime.Scope{Trait: eventtime.Of("at"), IsInstant: func(e plan.Expr) bool { return e.Column == "at" }}
	for name, e := range expressions {
		t.Run(name, func(t *testing.T) {
			column, ok := scope.Describe(e)
			if !ok {
				t.Fatal("it has no offset")
			}
			deadline, _ := scope.With("key", column).DeadlineOf("key")
			values, lasts := evaluate(t, e, times), evaluate(t, deadline.Last(plan.Cast(e, types.TimestampTZ)), times)
			for i, eventTime := range times {
				offset := time.Duration(values[i]-eventTime) * time.Microsecond
				wait := time.Duration(lasts[i]-eventTime) * time.Microsecond
				if offset < column.Offset.Lo || offset > column.Offset.Hi || wait < 0 || wait > deadline.Length {
					t.Fatalf("at %s, the offset is %s, and the deadline %s away; want %v, and up to %s",
						time.UnixMicro(eventTime).UTC(), offset, wait, column.Offset, deadline.Length)
				}
			}
		})
	}
}
