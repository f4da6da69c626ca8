package main

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/control/status"
)

// statusWidth is the maximum width of the status in columns.
const statusWidth = 100

// printStatus prints a summary with one line for each view, sink and worker. allTables is as for
// printMirrors.
func printStatus(w io.Writer, s *status.Job, allTables bool) {
	defer printHealth(w, s.Report)
	if s.FromBucket && s.Term == 0 {
		fmt.Fprintf(w, "Job %s has never started.\n", s.Job)
		return
	}
	fmt.Fprintf(w, "job %s, run %s, term %d: checkpoint %d, committed %s ago\n", s.Job, s.Run, s.Term, s.Epoch,
		formatSeconds(s.CommitAge))
	missing := ""
	if s.RowsFailing > 0 {
		missing = fmt.Sprintf(", %d failing", s.RowsFailing)
	}
	if s.RowsLost > 0 {
		missing += fmt.Sprintf(", %d lost", s.RowsLost)
	}
	fmt.Fprintf(w, "%d rows read, %d late, %d dead%s; watermark %s\n\n", s.RowsRead, s.RowsLate, s.RowsDead, missing,
		orDash(s.Watermark))
	printResults(w, s.Results)
	t := narrowTable(w)
	t.AppendHeader(table.Row{"worker", "splits", "parts", "lag rows", "lag", "busy", "blocked", "queue", "state",
		"activity"})
	for i, x := range s.Workers {
		t.AppendRow(table.Row{
			workerName(s, i), x.Splits, x.Partitions, count(x.LagRows), formatLag(x.Lag),
			percent(x.Busy), percent(x.Blocked), percent(x.Queue), size(x.StateBytes), activity(x),
		})
	}
	if s.FromBucket {
		fmt.Fprintln(w, "No coordinator responds, so this status comes from the bucket.")
	} else {
		t.Render()
	}
	if s.ExchangeBytes > 0 {
		fmt.Fprintf(w, "%s in transit between workers\n", size(s.ExchangeBytes))
	}
	printMirrors(w, s.Mirrors, allTables)
	if s.Building != nil && len(s.Building.Results) > countBuilding(s.Results) { // an index has no line above
		printWrapped(w, "build: ", s.Building.String())
	}
	for _, log := range s.RetainedLogs {
		line := fmt.Sprintf("%s retains %s for %q", log.Holder, size(log.Bytes), log.Source)
		if log.Limit > 0 {
			line += "; the limit is " + size(log.Limit)
		}
		printWrapped(w, "log:   ", line)
	}
	for _, why := range s.Stuck {
		printWrapped(w, "stuck: ", why)
	}
	for _, why := range s.Slow {
		printWrapped(w, "slow:  ", why)
	}
	for _, key := range s.HotKeys {
		printWrapped(w, "hot:   ", key)
	}
	for _, warning := range s.Warnings {
		printWrapped(w, "input: ", warning)
	}
}

// printResults prints the state of each view and sink.
func printResults(w io.Writer, results []checkpoint.ResultSummary) {
	width := 0
	for _, r := range results {
		width = max(width, text.StringWidthWithoutEscSequences(r.Name))
	}
	for _, r := range results {
		state := string(r.State)
		if detail := cmp.Or(r.Progress, r.Reason); detail != "" {
			state += ": " + detail
		}
		fmt.Fprintf(w, "%s %s  %s\n", r.Kind, text.Pad(r.Name, width, ' '), state)
	}
	if len(results) > 0 {
		fmt.Fprintln(w)
	}
}

func countBuilding(results []checkpoint.ResultSummary) (n int) {
	for _, r := range results {
		if r.State == checkpoint.ResultBuilding {
			n++
		}
	}
	return n
}

// printAssignments lists every split and partition with its worker, except for the tables of
// mirrors.
func printAssignments(w io.Writer, s *status.Job) {
	isMirrored := sourcesOf(s.Mirrors)
	fmt.Fprintln(w)
	t := narrowTable(w)
	t.AppendHeader(table.Row{"source", "split", "worker", "rows", "unread", "lag", "watermark"})
	for _, x := range s.Splits {
		if isMirrored[x.Source] {
			continue
		}
		mark := wholeSeconds(x.Watermark)
		switch {
		case x.Ended:
			mark = "ended"
		case x.Idle:
			mark = "idle"
		}
		t.AppendRow(table.Row{truncateLeft(x.Source, 12), truncateLeft(x.ID, 24),
			truncateLeft(cmp.Or(x.Worker, "unassigned"), 16), x.Rows, backlog(x), formatLag(x.Lag), mark})
	}
	t.Render()
	fmt.Fprintln(w)
	t = narrowTable(w)
	t.AppendHeader(table.Row{"stage", "part", "worker", "watermark", "segments", "state"})
	for _, x := range s.Partitions {
		part := any(x.Partition)
		if x.Partitions > 1 {
			part = fmt.Sprintf("%d-%d", x.Partition, x.Partition+x.Partitions-1)
		}
		t.AppendRow(table.Row{x.Stage, part, truncateLeft(cmp.Or(x.Worker, "unassigned"), 24), wholeSeconds(x.Watermark),
			x.Segments, size(x.StateBytes)})
	}
	t.Render()
}

// backlog formats a split's lag in rows or, if that is unknown, in bytes.
func backlog(x status.Split) string {
	if x.LagRows == nil && x.LagBytes != nil {
		return size(*x.LagBytes)
	}
	return count(x.LagRows)
}

// narrowTable returns a table without borders or column separators.
func narrowTable(w io.Writer) table.Writer {
	t := newTable(w)
	t.Style().Options.DrawBorder, t.Style().Options.SeparateColumns = false, false
	return t
}

// activity describes a worker's state in a word or two.
func activity(x status.Worker) string {
	switch {
	case x.HeartbeatAge > silentAfter:
		return "silent " + formatSeconds(x.HeartbeatAge)
	case !x.HasGroup:
		return "unassigned"
	case x.Outage != "":
		return "bucket " + formatSeconds(x.OutageFor)
	case x.Leaving:
		return "draining"
	case x.Snapshot != 0 && x.SnapshotPhase == "":
		return "snapshot " + formatSeconds(x.SnapshotFor)
	case x.Snapshot != 0:
		return x.SnapshotPhase + " " + formatSeconds(x.SnapshotFor)
	case x.Ended:
		return "input read"
	}
	return "running"
}

// silentAfter is the number of seconds without a message after which a worker is shown as silent.
const silentAfter = 3

// workerName returns a worker's name, or its id if another worker has the same name.
func workerName(s *status.Job, i int) string {
	for k, x := range s.Workers {
		if k != i && x.Name == s.Workers[i].Name {
			return truncateLeft(s.Workers[i].ID, 16)
		}
	}
	return truncateLeft(s.Workers[i].Name, 16)
}

// wholeSeconds drops the fractional seconds of an RFC 3339 timestamp.
func wholeSeconds(instant *string) string {
	whole, _, fraction := strings.Cut(orDash(instant), ".")
	if fraction {
		whole += "Z"
	}
	return whole
}

// truncateLeft shortens s to limit characters. It keeps the end, where names usually differ.
func truncateLeft(s string, limit int) string {
	r := []rune(s)
	if len(r) <= limit {
		return s
	}
	return "…" + string(r[len(r)-limit+1:])
}

// formatSeconds formats a duration, with less precision for longer durations.
func formatSeconds(seconds float64) string {
	d := time.Duration(seconds * float64(time.Second))
	switch {
	case d < 10*time.Second:
		return d.Round(100 * time.Millisecond).String()
	case d < time.Hour:
		return d.Round(time.Second).String()
	}
	return strings.TrimSuffix(d.Round(time.Minute).String(), "0s")
}

func formatLag(seconds *float64) string {
	if seconds == nil {
		return "-"
	}
	return formatSeconds(*seconds)
}

func count(n *int64) string {
	if n == nil {
		return "-"
	}
	if *n >= 1_000_000 {
		return fmt.Sprintf("%.1fM", float64(*n)/1e6)
	}
	return fmt.Sprint(*n)
}

func percent(x *float64) string {
	if x == nil {
		return "-"
	}
	return fmt.Sprintf("%.0f %%", 100**x)
}

func size(n int64) string { return humanize.IBytes(uint64(n)) }

// printWrapped prints a labeled line with a hanging indent.
func printWrapped(w io.Writer, word, line string) {
	lines := strings.Split(text.WrapSoft(line, statusWidth-len(word)), "\n")
	for i, l := range lines {
		lead := word
		if i > 0 {
			lead = strings.Repeat(" ", len(word))
		}
		fmt.Fprintln(w, lead+strings.TrimRight(l, " "))
	}
}
