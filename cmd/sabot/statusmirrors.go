package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/sabot-stream/sabot/internal/control/mirrors"
)

// shownTables is the number of a mirror's tables that the text lists without --tables.
const shownTables = 10

// printMirrors prints a summary of each mirror, and its first tables or all of them.
func printMirrors(w io.Writer, list []mirrors.Mirror, all bool) {
	for _, m := range list {
		fmt.Fprintln(w)
		printWrapped(w, "mirror "+m.Name+": ", m.Census())
		shown := m.Tables
		if !all {
			shown = shown[:min(len(shown), shownTables)]
		}
		if len(shown) > 0 {
			printTables(w, shown)
		}
		if more := len(m.Tables) - len(shown); more > 0 {
			fmt.Fprintf(w, " ... and %d more, which --tables lists\n", more)
		}
		for _, t := range shown {
			if all && t.Problem != "" { // the job's problems include only the first few
				fmt.Fprintf(w, "%s: %s\n", t.Name, t.Problem)
			}
			if note := t.Verified.Note(); note != "" {
				printWrapped(w, "", t.Name+": "+note)
			}
			if len(t.DroppedColumns) > 0 {
				columns := strings.Join(t.DroppedColumns, ", ")
				printWrapped(w, "", t.Name+": the destination keeps the dropped columns "+columns)
			}
		}
	}
}

func printTables(w io.Writer, tables []mirrors.Table) {
	t := narrowTable(w)
	header, nameWidth := table.Row{"table", "state", "rows read", "unpublished", "lag"}, 44
	isVerified := slices.ContainsFunc(tables, func(x mirrors.Table) bool { return x.Verified != nil })
	if isVerified {
		header, nameWidth = append(header, "found equal"), 32
	}
	t.AppendHeader(header)
	for _, x := range tables {
		row := table.Row{truncateLeft(x.Name, nameWidth), x.Activity(), x.Rows, x.Waiting, formatLag(x.Lag)}
		if v := x.Verified; v != nil && !v.EqualAt.IsZero() {
			row = append(row, v.EqualAt.UTC().Format("2006-01-02 15:04Z"))
		} else if isVerified {
			row = append(row, "never")
		}
		t.AppendRow(row)
	}
	t.Render()
}

// sourcesOf returns the set of the sources that copy the tables.
func sourcesOf(list []mirrors.Mirror) map[string]bool {
	sources := map[string]bool{}
	for _, m := range list {
		for _, t := range m.Tables {
			sources[t.Source] = true
		}
	}
	return sources
}
