package main

import (
	"cmp"
	"fmt"
	"html"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/bench/harness/report"
)

// A chart has a bar for the Ratio of each figure, and a line at 1 for the baseline.
type chart struct {
	name, title, subtitle, baseline string
	bars                            []report.Figure
}

func charts(all results) []chart {
	sorted := func(bars []report.Figure) []report.Figure {
		slices.SortStableFunc(bars, func(a, b report.Figure) int { return cmp.Compare(a.Ratio, b.Ratio) })
		return bars
	}
	return []chart{
		{"flink", "Throughput per CPU second, relative to Apache Flink",
			"Nexmark queries in SQL, on one core. Higher is better.",
			"Flink", sorted(all.All("flink", `\w+`))},
		{"tpch", "Speed of one-off queries, relative to DuckDB",
			"TPC-H from Parquet, by CPU time, on one thread. Higher is better.",
			"DuckDB", sorted(all.All("tpch", `(Q\d+) once`))},
	}
}

// The chart has its own background, so that it is legible on light and dark pages.
const chartStart = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 900 320" width="900" height="320" role="img"
     font-family="system-ui, 'Segoe UI', Helvetica, Arial, sans-serif" font-size="11" text-anchor="middle"
     fill="#111827">
  <title>%[1]s</title>
  <rect x=".5" y=".5" width="899" height="319" rx="10" fill="#f8f9fb" stroke="#d1d5db"/>
  <text x="20" y="32" text-anchor="start" font-size="16" font-weight="600">%[1]s</text>
  <text x="20" y="53" text-anchor="start" font-size="13" fill="#4b5563">%[2]s</text>
`

func (c chart) svg() string {
	const left, width, bottom, height = 20.0, 860.0, 288.0, 200.0
	bars := append([]report.Figure{{Name: c.baseline, Ratio: 1}}, c.bars...)
	scale, step := height/ratios(bars).Max, width/float64(len(bars))
	var b strings.Builder
	fmt.Fprintf(&b, chartStart, html.EscapeString(c.title), html.EscapeString(c.subtitle))
	fmt.Fprintf(&b, `  <path d="M%g %.1fh%g" stroke="#9ca3af" stroke-dasharray="4"/>`+"\n", left, bottom-scale, width)
	for i, bar := range bars {
		color, digits := "#2458c5", 1
		switch {
		case i == 0:
			color, digits = "#9ca3af", 0
		case bar.Ratio < 1:
			color, digits = "#c2570c", 2
		case bar.Ratio >= 10:
			digits = 0
		}
		// The conversions prevent fused operations, whose results would differ between CPUs.
		x, h := left+float64(step*(float64(i)+0.5)), float64(scale*max(0, bar.Ratio))
		fmt.Fprintf(&b, `  <path d="M%.1f %gv-%.1f" stroke="%s" stroke-width="%.0f"/>`, x, bottom, h, color,
			min(0.7*step, 90))
		fmt.Fprintf(&b, `<text x="%.1f" y="%.1f">%.*f×</text>`, x, bottom-h-5, digits, bar.Ratio)
		fmt.Fprintf(&b, `<text x="%.1f" y="%g">%s</text>`+"\n", x, bottom+17, html.EscapeString(bar.Name))
	}
	fmt.Fprintf(&b, `  <path d="M%g %gh%g" stroke="#9ca3af"/>`+"\n</svg>\n", left, bottom, width)
	return b.String()
}
