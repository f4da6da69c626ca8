package sabottest

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/stateless"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/plan"
)

// A division returns the number of rows in the next batch of a source. Nil stands for one row.
type division func() int

// divisions returns the ways in which the input is divided again. In the first one, all rows come
// together.
func divisions(seed uint64) []division {
	r := rand.New(rand.NewPCG(seed, 0))
	few := func() int { return 1 + r.IntN(3) }
	some := func() int { return 1 + r.IntN(12) }
	return []division{func() int { return 1 << 30 }, few, some}
}

// compareBatches runs the job again with the same rows in larger batches, and fails the test if a sink
// gets other rows.
func (h *Harness) compareBatches() {
	h.t.Helper()
	if h.BatchesMatter != "" {
		return
	}
	seed := h.Seed
	if seed == 0 {
		seed = 1 + rand.Uint64N(1<<32)
	}
	for _, d := range divisions(seed) {
		again := newHarness(h.t, h.build, nil)
		again.Memory, again.fed, again.divide, again.bucket = h.Memory, h.fed, d, mem.New()
		if err := again.start(); err != nil {
			h.t.Fatalf("sabottest: the job fails if its input comes in larger batches: %v", err)
		}
		for _, sink := range again.sinks(h) {
			if diff := cmp.Diff(h.texts(sink), again.texts(sink)); diff != "" {
				h.t.Fatalf("sink %q gets other rows if the input comes in larger batches, which depends on the load and on "+
					"restarts.\nIf a process function compares a row with earlier ones, or expects a timer to have fired, "+
					"pass sabot.InTimeOrder() to sabot.Process.\nIf the rows may differ, say why in Harness.BatchesMatter. "+
					"Harness.Seed = %d repeats this run.\n(-one by one +in batches):\n%s", sink, seed, diff)
			}
		}
	}
}

// sinks returns the names of the sinks that have published rows in one of two runs.
func (h *Harness) sinks(other *Harness) (names []string) {
	for _, published := range []map[string]map[string]reflect.Value{h.published, other.published} {
		for name := range published {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// texts returns the published rows of a sink as sorted text.
func (h *Harness) texts(sink string) (lines []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, rows := range h.published[sink] {
		for i := range rows.Len() {
			lines = append(lines, textOf(rows.Index(i)))
		}
	}
	slices.Sort(lines)
	return lines
}

// textOf formats a row by its values. Unlike %+v, it follows the pointers that stand for nullable columns.
func textOf(row reflect.Value) string {
	var b strings.Builder
	for _, f := range reflect.VisibleFields(row.Type()) {
		if !f.IsExported() || f.Anonymous && f.Type.Kind() == reflect.Struct && f.Type != reflect.TypeFor[time.Time]() {
			continue // the fields of an embedded struct follow
		}
		v := row.FieldByIndex(f.Index)
		if v.Kind() == reflect.Pointer && !v.IsNil() {
			v = v.Elem()
		}
		value := v.Interface()
		if t, ok := value.(time.Time); ok {
			value = t.UTC().Format(time.RFC3339Nano)
		}
		fmt.Fprintf(&b, "%s:%v ", f.Name, value)
	}
	return strings.TrimSpace(b.String())
}

// tardy returns which rows of a source come after the watermark has passed them, if they are read one by
// one. Such a row begins a batch, so that it comes after the same watermark in every run: whether it is
// late may then not depend on the batches.
func tardy(spec *plan.SourceSpec, schema *arrow.Schema, cols []arrow.Array, n int) ([]bool, error) {
	out := make([]bool, n)
	program, err := stateless.EventTime(spec, schema)
	if program == nil || err != nil || n == 0 {
		return out, err
	}
	times, err := program.Eval(cols, n)
	if times == nil {
		return out, err
	}
	defer times.Release() // rows without a time become dead letters, and are null here
	latest := base.NoTime
	delay := base.Time(spec.MaxDelay.Microseconds())
	for i, t := range times.(*array.Timestamp).TimestampValues() {
		if times.IsNull(i) {
			continue
		}
		at := base.Time(t)
		out[i] = latest != base.NoTime && at < latest-delay
		latest = max(latest, at)
	}
	return out, nil
}
