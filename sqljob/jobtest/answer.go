package jobtest

import (
	"regexp"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/pmezard/go-difflib/difflib"

	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/sql/slt"
)

// answer is a session.Output that keeps the last result as cells.
type answer struct {
	columns []session.Column
	rows    [][]string
	tag     string
	ordered bool // the order of the rows is part of the result
}

func (a *answer) Begin(columns []session.Column) error {
	a.columns, a.rows = columns, nil
	return nil
}

func (a *answer) Rows(rows arrow.RecordBatch) error {
	for _, r := range rowsOf(rows) {
		cells := make([]string, len(a.columns))
		for c, column := range a.columns {
			cells[c] = r.cell(c, column)
		}
		a.rows = append(a.rows, cells)
	}
	return nil
}

func (a *answer) End(tag string) error {
	a.tag = tag
	return nil
}

var (
	// modifier matches the length or precision of a type, which headings omit.
	modifier = regexp.MustCompile(`\(\d+(, ?-?\d+)?\)`)
	// typeLetters matches the argument of a query in the original format, which has no heading.
	typeLetters = regexp.MustCompile(`^[A-Z?]+$`)
)

// compare returns the expected and the actual lines of a query in the same form and order.
func (a *answer) compare(query *slt.Record, expected []string) (want, got []string) {
	for _, line := range expected {
		cells := slt.Cells(line)
		for i := range cells { // columns may be aligned by hand
			cells[i] = strings.TrimSpace(cells[i])
		}
		want = append(want, slt.Row(cells))
	}
	for _, cells := range a.rows {
		got = append(got, slt.Row(cells))
	}
	headings := 0
	if slices.ContainsFunc(query.Args, typeLetters.MatchString) {
		want, got = a.withoutBars(want, got)
	} else {
		headings = 1
		got = slices.Insert(got, 0, a.heading(len(want) == 0 || strings.Contains(want[0], ":")))
	}
	if !a.ordered {
		slices.Sort(want[min(headings, len(want)):])
		slices.Sort(got[headings:])
	}
	return want, got
}

func (a *answer) heading(withTypes bool) string {
	var names, typeNames []string
	for _, c := range a.columns {
		name := strings.Replace(session.TypeName(c.Type), "bpchar", "character", 1)
		names, typeNames = append(names, c.Name), append(typeNames, modifier.ReplaceAllString(name, ""))
	}
	if withTypes {
		return slt.Heading(names, typeNames)
	}
	return slt.Row(names)
}

// withoutBars converts rows to the original format, in which spaces separate the values. The
// expected rows may also have one value on each line.
func (a *answer) withoutBars(want, got []string) (_, _ []string) {
	join := func(lines []string, perRow int) (rows []string) {
		for parts := range slices.Chunk(lines, perRow) {
			cells := slt.Cells(strings.Join(parts, " "))
			rows = append(rows, strings.Join(strings.Fields(strings.Join(cells, " ")), " "))
		}
		return rows
	}
	perRow := 1
	if len(a.columns) > 1 && len(want) == len(got)*len(a.columns) {
		perRow = len(a.columns)
	}
	return join(want, perRow), join(got, 1)
}

// diff returns the hunks of a unified diff.
func diff(want, got []string) string {
	var b strings.Builder
	write := func(prefix string, lines []string) {
		for _, line := range lines {
			b.WriteString(prefix + line + "\n")
		}
	}
	for i, hunk := range difflib.NewMatcher(want, got).GetGroupedOpCodes(10) {
		if i > 0 {
			b.WriteString("  ...\n")
		}
		for _, op := range hunk {
			if op.Tag == 'e' {
				write("  ", want[op.I1:op.I2])
				continue
			}
			write("- ", want[op.I1:op.I2])
			write("+ ", got[op.J1:op.J2])
		}
	}
	return b.String()
}
