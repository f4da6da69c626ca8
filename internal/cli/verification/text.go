package verification

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/sabot-stream/sabot/internal/control/verify"
)

// printResult prints a line for a table, and one for each difference. when follows the table's
// name.
func printResult(w io.Writer, r verify.Result, when string) {
	name, where := r.Mirror+"."+r.Table, "at the destination"
	if r.View != "" {
		name, where = "view "+r.View, "in the view"
	}
	fmt.Fprintln(w, printable(name+when+": "+headline(r)))
	for _, d := range r.Differences {
		fmt.Fprintf(w, "  %s\n", printable(describe(d, where)))
	}
	if more := r.Differing - len(r.Differences); more > 0 && len(r.Differences) > 0 {
		fmt.Fprintf(w, "  ... and %s more\n", humanize.Comma(int64(more)))
	}
}

// printable replaces control characters, because clients choose the names of views and columns.
func printable(line string) string {
	return strings.Join(strings.FieldsFunc(line, unicode.IsControl), " ")
}

func headline(r verify.Result) (text string) {
	differing := rows(int64(r.Differing)) + english.PluralWord(r.Differing, " differs", " differ")
	if r.Truncated {
		differing = "at least " + differing
	}
	switch r.Verdict {
	case verify.Equal:
		text = "equal, " + rows(r.Rows)
	case verify.Different:
		text = strings.TrimSuffix(differing+": "+r.Reason, ": ")
	case verify.Unconfirmed:
		return differing + ", unconfirmed: " + r.Reason
	case verify.Skipped:
		return "skipped: " + r.Reason
	default:
		return "not verified: " + r.Reason
	}
	if r.Changing > 0 {
		text += "; " + rows(int64(r.Changing)) + " kept changing, and could not be compared"
	}
	return text
}

func rows(n int64) string { return humanize.Comma(n) + english.PluralWord(int(n), " row", " rows") }

func describe(d verify.Difference, where string) string {
	var key, details []string
	for _, f := range d.Key {
		key = append(key, f.Column+" = "+quote(f.Value))
	}
	for _, m := range d.Columns {
		details = append(details, fmt.Sprintf("%s is %s at the source, %s %s",
			m.Column, quote(m.Source), quote(m.Destination), where))
	}
	if max(d.AtSource, d.AtDestination) > 1 {
		details = append(details, fmt.Sprintf("%d at the source, %d at the destination", d.AtSource, d.AtDestination))
	}
	text := fmt.Sprintf("%-7s (%s)", d.Kind, strings.Join(key, ", "))
	if details != nil {
		text += ": " + strings.Join(details, "; ")
	}
	return text
}

// quote also escapes control characters, since anybody may have written the value.
func quote(value *string) string {
	if value == nil {
		return "null"
	}
	return strconv.Quote(*value)
}

func printCounts(w io.Writer, noun string, results []verify.Result) {
	if len(results) == 0 {
		return
	}
	counts := map[verify.Verdict]int{}
	for _, r := range results {
		counts[r.Verdict]++
	}
	var parts []string
	order := []verify.Verdict{verify.Equal, verify.Different, verify.Unconfirmed, verify.Failed, verify.Skipped}
	for _, v := range order {
		if counts[v] > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", counts[v], v))
		}
	}
	fmt.Fprintf(w, "%s: %s.\n", english.Plural(len(results), noun, ""), strings.Join(parts, ", "))
}

func printAdvice(w io.Writer, tables []Table) {
	mayBeBehind := func(t Table) bool { return t.latest().Verdict == verify.Unconfirmed && t.latest().IsRepairable() }
	if slices.ContainsFunc(tables, mayBeBehind) {
		fmt.Fprintln(w, "Unconfirmed rows may be changes that the job has yet to publish. All other rows are equal. "+
			"To decide, verify again while the job runs.")
	}
	switch {
	case slices.ContainsFunc(tables, func(t Table) bool { return t.Repair == Requested }):
		fmt.Fprintln(w, "The repair is requested. The job carries it out as soon as it runs.")
	case slices.ContainsFunc(tables, func(t Table) bool { return t.Repair == "" && t.Verdict == verify.Different }):
		fmt.Fprintln(w, "Add --repair to have the job read these rows again.")
	}
}
