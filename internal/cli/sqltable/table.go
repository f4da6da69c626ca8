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
	"github.com/sabot-stream/sabot/sql"
)

// pageRows bounds the rows that are held to find the widths. Later rows can only widen the columns.
const pageRows = 10_000

// Output implements sql.Output. It prints the command tag of a statement without rows.
type Output struct {
	w       *bufio.Writer // keeps its first error for Flush
	inQuery bool
	columns []sql.Column
	widths  []int
	page    [][]string
	printed int // rows
}

// New returns an output that prints to w.
func New(w io.Writer) *Output { return &Output{w: bufio.NewWriter(w)} }

// Begin implements sql.Output.
func (o *Output) Begin(columns []sql.Column) error {
	*o = Output{w: o.w, inQuery: true, columns: columns, widths: make([]int, len(columns))}
	return nil
}

// Rows implements sql.Output.
func (o *Output) Rows(rec arrow.RecordBatch) error {
	vectors := make([]vector.Vector, len(o.columns))
	for c := range vectors {
		vectors[c].Reset(rec.Column(c))
	}
	for i := range int(rec.NumRows()) {
		row := make([]string, len(vectors))
		for c := range vectors {
			if !vectors[c].IsNull(i) {
				row[c] = printable(string(o.columns[c].AppendText(nil, vectors[c].Value(i))))
			}
		}
		o.page = append(o.page, row)
	}
	if len(o.page) >= pageRows {
		o.printPage()
	}
	return o.w.Flush()
}

// End implements sql.Output.
func (o *Output) End(tag string) error {
	if !o.inQuery {
		fmt.Fprintln(o.w, tag)
	} else {
		o.printPage()
		if o.printed == 1 {
			o.w.WriteString("(1 row)\n\n")
		} else {
			fmt.Fprintf(o.w, "(%d rows)\n\n", o.printed)
		}
	}
	o.inQuery = false
	return o.w.Flush()
}

func (o *Output) printPage() {
	names, rules := make([]string, len(o.columns)), make([]string, len(o.columns))
	for c, column := range o.columns {
		names[c] = printable(column.Name)
		o.widths[c] = max(o.widths[c], runewidth.StringWidth(names[c]))
		for _, row := range o.page {
			o.widths[c] = max(o.widths[c], runewidth.StringWidth(row[c]))
		}
		rules[c] = strings.Repeat("-", o.widths[c]+2)
	}
	if o.printed == 0 {
		o.printRow(names, true)
		fmt.Fprintln(o.w, strings.Join(rules, "+"))
	}
	for _, row := range o.page {
		o.printRow(row, false)
	}
	o.printed, o.page = o.printed+len(o.page), o.page[:0]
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
func printable(s string) string {
	if !strings.ContainsFunc(s, unicode.IsControl) {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		if unicode.IsControl(r) {
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
