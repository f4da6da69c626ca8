// Package sqltable prints the results of SQL statements as aligned tables, in the layout of psql.
package sqltable

import (
	"bufio"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/mattn/go-runewidth"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/sql/session"
)

// pageRows bounds the rows that are held to find the widths. Later rows can only widen the columns.
const pageRows = 10_000

// Layout is an arrangement of rows.
type Layout int

// The layouts.
const (
	Aligned  Layout = iota // a line for each row
	Expanded               // a line for each value
	Auto                   // Expanded if the first page would be wider than the window, or else Aligned
	Text                   // only the values, with their line breaks
)

// Output implements session.Output. It prints the command tag of a statement without rows.
type Output struct {
	w      *bufio.Writer // keeps its first error for Flush
	layout Layout
	window int

	inQuery  bool
	expanded bool // set by the first page
	columns  []session.Column
	widths   []int
	page     [][]string
	printed  int // rows
}

// New returns an output that prints to w. window is its width in characters, or 0 if it has none.
func New(w io.Writer, layout Layout, window int) *Output {
	return &Output{w: bufio.NewWriter(w), layout: layout, window: window}
}

// Begin implements session.Output.
func (o *Output) Begin(columns []session.Column) error {
	*o = Output{w: o.w, layout: o.layout, window: o.window, inQuery: true, columns: columns,
		widths: make([]int, len(columns))}
	return nil
}

// Rows implements session.Output.
func (o *Output) Rows(rec arrow.RecordBatch) error {
	vectors := make([]vector.Vector, len(o.columns))
	for c := range vectors {
		vectors[c].Reset(rec.Column(c))
	}
	for i := range int(rec.NumRows()) {
		row := make([]string, len(vectors))
		for c := range vectors {
			if !vectors[c].IsNull(i) {
				row[c] = o.printable(string(o.columns[c].AppendText(nil, vectors[c].Value(i))))
			}
		}
		o.page = append(o.page, row)
	}
	if len(o.page) >= pageRows {
		o.printPage()
	}
	return o.w.Flush()
}

// End implements session.Output.
func (o *Output) End(tag string) error {
	if !o.inQuery {
		fmt.Fprintln(o.w, tag)
	} else {
		o.printPage()
		o.printFooter()
	}
	o.inQuery = false
	return o.w.Flush()
}

func (o *Output) printFooter() {
	switch {
	case o.layout == Text, o.expanded && o.printed > 0: // records have their numbers
		o.w.WriteString("\n")
	case o.printed == 1:
		o.w.WriteString("(1 row)\n\n")
	default:
		fmt.Fprintf(o.w, "(%d rows)\n\n", o.printed)
	}
}

func (o *Output) printPage() {
	names, rules := make([]string, len(o.columns)), make([]string, len(o.columns))
	for c, column := range o.columns {
		names[c] = o.printable(column.Name)
		o.widths[c] = max(o.widths[c], runewidth.StringWidth(names[c]))
		for _, row := range o.page {
			o.widths[c] = max(o.widths[c], runewidth.StringWidth(row[c]))
		}
		rules[c] = strings.Repeat("-", o.widths[c]+2)
	}
	rule := strings.Join(rules, "+")
	if o.printed == 0 {
		tooWide := o.window > 0 && len(rule) > o.window && len(names) > 1 // one column would only get wider
		o.expanded = o.layout == Expanded || (o.layout == Auto && tooWide)
	}
	switch {
	case o.layout == Text:
		for _, row := range o.page {
			fmt.Fprintln(o.w, strings.Join(row, " "))
		}
	case o.expanded:
		o.printRecords(names)
	default:
		if o.printed == 0 {
			o.printRow(names, true)
			fmt.Fprintln(o.w, rule)
		}
		for _, row := range o.page {
			o.printRow(row, false)
		}
	}
	o.printed, o.page = o.printed+len(o.page), o.page[:0]
}

// printRecords prints the page in the expanded layout.
func (o *Output) printRecords(names []string) {
	nameWidth, valueWidth := 0, 0
	for c, name := range names {
		nameWidth = max(nameWidth, runewidth.StringWidth(name))
		for _, row := range o.page {
			valueWidth = max(valueWidth, runewidth.StringWidth(row[c]))
		}
	}
	rule := strings.Repeat("-", nameWidth) + "-+-" + strings.Repeat("-", valueWidth)
	if o.window > 0 { // one long value must not wrap the rule of every record
		rule = rule[:min(len(rule), o.window)]
	}
	for i, row := range o.page {
		title := fmt.Sprintf("-[ RECORD %d ]", o.printed+i+1)
		fmt.Fprintln(o.w, title+rule[min(len(title), len(rule)):])
		for c, name := range names {
			fmt.Fprintln(o.w, runewidth.FillRight(name, nameWidth), "|", row[c])
		}
	}
}

// printRow centers the header, and aligns numbers to the right.
func (o *Output) printRow(cells []string, header bool) {
	for c, cell := range cells {
		spare, left := o.widths[c]-runewidth.StringWidth(cell), 0
		if header {
			left = spare / 2
		} else if types.IsNumeric(o.columns[c].Type) {
			left = spare
		}
		o.w.WriteString(strings.Repeat(" ", left+1) + cell)
		if c < len(cells)-1 {
			o.w.WriteString(strings.Repeat(" ", spare-left+1) + "|")
		}
	}
	o.w.WriteByte('\n')
}

// printable escapes control characters, so that a row stays on one line and cannot control the
// terminal.
func (o *Output) printable(s string) string {
	if !strings.ContainsFunc(s, unicode.IsControl) {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		keep := o.layout == Text && (r == '\n' || r == '\t')
		if unicode.IsControl(r) && !keep {
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
