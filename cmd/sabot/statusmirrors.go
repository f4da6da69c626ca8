package main

import (
	"fmt"
	"io"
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
			if len(t.DroppedColumns) > 0 {
				columns := strings.Join(t.DroppedColumns, ", ")
				printWrapped(w, "", t.Name+": the destination keeps the dropped columns "+columns)
			}
		}
	}
}

func printTables(w io.Writer, tables []mirrors.Table) {
	t := narrowTable(w)
	t.AppendHeader(table.Row{"table", "state", "rows read", "unpublished", "lag"})
	for _, x := range tables {
		t.AppendRow(table.Row{truncateLeft(x.Name, 44), x.Activity(), x.Rows, x.Waiting, formatLag(x.Lag)})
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
