package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

type stateLsCmd struct {
	checkpointFlags `embed:""`
}

// tableRow summarizes one period of a table. Rows counts the puts and deletes in all its segments.
type tableRow struct {
	Stage      uint32  `json:"stage"`
	Table      string  `json:"table"`
	From       *string `json:"from"` // start of the period; null if the table has none
	To         *string `json:"to"`
	Partitions int     `json:"partitions"`
	References int     `json:"references"`
	Rows       int64   `json:"rows"`
	Bytes      int64   `json:"bytes"`
}

func (c stateLsCmd) Run(ctx context.Context, w io.Writer) error {
	v, done, err := c.view(ctx)
	if err != nil {
		return err
	}
	defer done()
	rows := tables(v.Manifest())
	if c.JSON {
		return printJSON(w, rows)
	}
	t := newTable(w)
	t.AppendHeader(table.Row{"stage", "table", "from", "to", "partitions", "references", "rows", "bytes"})
	for _, r := range rows {
		t.AppendRow(table.Row{r.Stage, r.Table, orDash(r.From), orDash(r.To), r.Partitions, r.References, r.Rows,
			r.Bytes})
	}
	t.Render()
	fmt.Fprintln(w, "Row counts include obsolete versions and tombstones until they are compacted.")
	return nil
}

// tables aggregates the manifest's segment references by stage, table and period, in that order.
func tables(manifest *pb.Manifest) []*tableRow {
	type period struct {
		stage  uint32
		table  string
		lo, hi int64
	}
	byPeriod := map[period]*tableRow{}
	segments := map[string]bool{} // several partitions may reference the same segment
	for st, p := range checkpoint.Partitions(manifest) {
		_, partitions := checkpoint.IndexOf(st, p)
		seen := map[period]bool{}
		for _, ref := range p.Refs {
			key := period{st.Id, ref.Table, ref.PeriodLo, ref.PeriodHi}
			row := byPeriod[key]
			if row == nil {
				row = &tableRow{Stage: st.Id, Table: ref.Table}
				if key.lo != 0 || key.hi != 0 {
					row.From, row.To = new(checkpoint.Instant(key.lo)), new(checkpoint.Instant(key.hi))
				}
				byPeriod[key] = row
			}
			row.References++
			// A manifest entry may cover several partitions and hold many references for one
			// period. Its partitions must be counted only once.
			if !seen[key] {
				seen[key] = true
				row.Partitions += partitions
			}
			if segment := fmt.Sprint(key, ref.Object, ref.Offset); !segments[segment] {
				segments[segment] = true
				row.Rows += ref.Rows
				row.Bytes += ref.Length
			}
		}
	}
	rows := []*tableRow{}
	for _, key := range slices.SortedFunc(maps.Keys(byPeriod), func(a, b period) int {
		return cmp.Or(cmp.Compare(a.stage, b.stage), strings.Compare(a.table, b.table), cmp.Compare(a.lo, b.lo))
	}) {
		rows = append(rows, byPeriod[key])
	}
	return rows
}
