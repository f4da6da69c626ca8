package conformance

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/sql/slt"
)

// outcome is a result in the terms of a recorded file.
type outcome struct {
	names, types []string
	rows         []string // see slt.Row
	state        string   // the SQLSTATE of a failure; otherwise empty
	message      string   // of a failure in Sabot
}

func (o outcome) failed() bool { return o.state != "" }

// modifier matches the length or precision in the name of a type, which is not recorded.
var modifier = regexp.MustCompile(`\(\d+(, ?-?\d+)?\)`)

func outcomeOf(a answer) (o outcome) {
	if e, ok := errors.AsType[*session.Error](a.err); ok {
		return outcome{state: string(e.State), message: e.Message}
	}
	if a.err != nil {
		return outcome{state: string(sqlstate.SystemError), message: a.err.Error()}
	}
	for _, c := range a.columns {
		o.names = append(o.names, c.Name)
		// The recorded name of a type ignores its length, and so does not tell these two apart.
		name := strings.Replace(session.TypeName(c.Type), "bpchar", "character", 1)
		o.types = append(o.types, modifier.ReplaceAllString(name, ""))
	}
	o.rows = linesOf(a.rows)
	return o
}

func linesOf(rows [][]string) (lines []string) {
	for _, row := range rows {
		cells := slices.Repeat([]string{slt.Null}, len(row))
		for c, value := range row {
			if value != null {
				cells[c] = slt.Cell(value)
			}
		}
		lines = append(lines, slt.Row(cells))
	}
	return lines
}

// recordedOutcome returns the outcome that a statement or a query had in Postgres.
func recordedOutcome(t *testing.T, r *slt.Record) (o outcome) {
	state, fails := r.ExpectedError()
	if state != "" || (r.Command == "statement" && !fails) {
		return outcome{state: state}
	}
	if r.Results == nil || r.Results[0].Lines == nil {
		t.Fatalf("%s has no answer: run the test with -record", place(r))
	}
	lines := r.Results[0].Lines
	o.names, o.types = slt.ParseHeading(lines[0])
	o.rows = lines[1:]
	return o
}

// The aspects in which an outcome can differ from that of Postgres. Markers name them, so that a query
// with the wrong type, for example, still has to return the right rows.
const (
	refused     = "refused"  // only Sabot fails
	accepted    = "accepted" // only Postgres fails
	wrongState  = "sqlstate"
	wrongNames  = "names"
	wrongTypes  = "types"
	wrongRows   = "rows"
	wrongOrder  = "order"
	wrongDigits = "digits" // numbers differ in their scale, or beyond the sixth decimal place
)

// mismatch describes how two outcomes differ. The zero value means that they agree.
type mismatch struct {
	aspects []string
	reason  string // what Sabot has returned, on one line
}

// maxReason is the number of characters after which a part of a reason is cut off.
const maxReason = 90

func (m *mismatch) add(aspect, format string, args ...any) {
	if m.aspects != nil {
		m.reason += "; "
	}
	m.aspects = append(m.aspects, aspect)
	reason := fmt.Sprintf("%.*s", maxReason, fmt.Sprintf(format, args...))
	m.reason += strings.Join(strings.Fields(reason), " ")
}

// without drops the aspects that another mismatch has.
func (m mismatch) without(known mismatch) mismatch {
	rest := mismatch{reason: m.reason}
	for _, aspect := range m.aspects {
		if !slices.Contains(known.aspects, aspect) {
			rest.aspects = append(rest.aspects, aspect)
		}
	}
	return rest
}

func compare(want, got outcome, ordered bool) (m mismatch) {
	switch {
	case want.failed() && !got.failed():
		m.add(accepted, "got %s", strings.Join(got.rows, ", "))
	case got.failed() && !want.failed():
		m.add(refused, "%s %s", got.state, got.message)
	case got.state != want.state:
		m.add(wrongState, "%s %s", got.state, got.message)
	}
	if want.failed() || got.failed() {
		return m
	}
	if !slices.Equal(want.names, got.names) {
		m.add(wrongNames, "%s", strings.Join(got.names, ", "))
	}
	if !slices.Equal(want.types, got.types) {
		m.add(wrongTypes, "%s", strings.Join(got.types, ", "))
	}
	if slices.Equal(arranged(want.rows, ordered), arranged(got.rows, ordered)) {
		return m
	}
	w, g := rounded(want.rows, want.types), rounded(got.rows, want.types)
	switch {
	case slices.Equal(arranged(w, ordered), arranged(g, ordered)):
		m.add(wrongDigits, "%s", firstDifference(want.rows, got.rows))
	case slices.Equal(arranged(w, false), arranged(g, false)):
		m.add(wrongOrder, "got %s", strings.Join(got.rows, ", "))
	default:
		m.add(wrongRows, "%s", firstDifference(w, g))
	}
	return m
}

// arranged sorts rows unless their order matters.
func arranged(rows []string, ordered bool) []string {
	if ordered {
		return rows
	}
	return slices.Sorted(slices.Values(rows))
}

// rounded rounds the columns that have fractions to six places, or to 14 digits if they are large.
func rounded(rows, types []string) (out []string) {
	for _, row := range rows {
		cells := slt.Cells(row)
		for c := range min(len(cells), len(types)) {
			x, err := strconv.ParseFloat(cells[c], 64)
			if err != nil || (types[c] != "numeric" && types[c] != "double precision") {
				continue
			}
			if math.Abs(x) < 1e8 {
				x = math.Round(x*1e6+math.Pi/100)/1e6 + 0 // the offset avoids ties, and adding 0 removes -0
			}
			cells[c] = strconv.FormatFloat(x, 'g', 14, 64)
		}
		out = append(out, slt.Row(cells))
	}
	return out
}

// firstDifference describes how two bags of rows differ.
func firstDifference(want, got []string) string {
	missing := slices.Clone(want)
	for _, row := range arranged(got, false) {
		i := slices.Index(missing, row)
		if i < 0 {
			return "got " + row
		}
		missing = slices.Delete(missing, i, i+1)
	}
	if len(missing) == 0 {
		return "got another order"
	}
	return "lacks " + missing[0]
}

func TestCompareNamesTheAspects(t *testing.T) {
	table := func(heading string, rows ...string) (o outcome) {
		o.names, o.types = slt.ParseHeading(heading)
		o.rows = rows
		return o
	}
	want := table("n:numeric", "1.5", "2")
	for _, c := range []struct {
		want, got outcome
		aspects   string
	}{
		{want, want, ""},
		{want, table("m:text", "1.5", "2"), "names types"},
		{want, table("n:numeric", "1.5", "2.0"), "digits"},
		{want, table("n:numeric", "2", "1.5"), "order"},
		{want, table("n:numeric", "1.5", "2.00001"), "rows"},
		{want, table("n:numeric", "1.5", "2", "2"), "rows"},
		{table("s:text", "1"), table("s:text", "1.0"), "rows"},
		{want, outcome{state: "0A000"}, "refused"},
		{outcome{state: "22012"}, want, "accepted"},
		{outcome{state: "22012"}, outcome{state: "22003"}, "sqlstate"},
	} {
		if got := strings.Join(compare(c.want, c.got, true).aspects, " "); got != c.aspects {
			t.Errorf("%v differs from %v in %q, want %q", c.got, c.want, got, c.aspects)
		}
	}
}
