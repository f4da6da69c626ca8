package nexmark

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"

	"github.com/sabot-stream/sabot/bench/harness/process"
	"github.com/sabot-stream/sabot/bench/harness/report"
)

// A variant is one of the two sides of a comparison.
type variant struct {
	program []string
	sql     bool
}

// A pair holds the results of two consecutive runs of a query.
type pair struct{ baseline, subject queryResult }

// alternate runs a query in pairs, so that a change in the machine's load affects both variants.
// They take turns at running first. A CPU profile is written only for the subject.
func (o Options) alternate(ctx context.Context, query, events, work string, baseline, subject variant) ([]pair, error) {
	dir := filepath.Join(work, query)
	pairs := make([]pair, o.Pairs)
	for i := range pairs {
		for turn := range 2 {
			m := o.request(query, events, dir)
			v, result := subject, &pairs[i].subject
			if turn == i%2 {
				v, result = baseline, &pairs[i].baseline
				m.Profile = ""
			}
			m.SQL = v.sql
			var err error
			if result.CPU, err = process.Spawn(ctx, v.program, m, &result.figures); err != nil {
				return nil, fmt.Errorf("%s: %w", v.program[0], err)
			}
			if err := os.RemoveAll(dir); err != nil {
				return nil, err
			}
		}
	}
	return pairs, nil
}

// A comparison summarizes one figure over all pairs.
type comparison struct {
	Query  string  `json:"query"`
	Figure string  `json:"figure"`
	Base   float64 `json:"base"` // median of the baseline
	New    float64 `json:"new"`  // median of the subject
	// The median and the range of subject / baseline. All are 0 if the baseline is always 0.
	Ratio   float64 `json:"ratio"`
	Lowest  float64 `json:"lowest_ratio"`
	Highest float64 `json:"highest_ratio"`
}

func summarize(pairs []pair, figure func(queryResult) float64) comparison {
	var baselines, subjects, ratios []float64
	for _, p := range pairs {
		baseline, subject := figure(p.baseline), figure(p.subject)
		baselines = append(baselines, baseline)
		subjects = append(subjects, subject)
		if baseline > 0 { // peak memory is 0 outside Linux
			ratios = append(ratios, subject/baseline)
		}
	}
	return comparison{
		Base:    report.Median(baselines),
		New:     report.Median(subjects),
		Ratio:   report.Median(ratios),
		Lowest:  report.Quantile(ratios, 0),
		Highest: report.Quantile(ratios, 1),
	}
}

func cpuTime(r queryResult) float64 { return r.CPU }

var comparedFigures = []struct {
	name string
	of   func(queryResult) float64
}{
	{"CPU s", cpuTime},
	{"elapsed s", func(r queryResult) float64 { return r.Seconds }},
	{"memory MB", func(r queryResult) float64 { return float64(r.Memory) / 1e6 }},
	{"state MB", func(r queryResult) float64 { return float64(r.State) / 1e6 }},
}

const comparisonLine = "%-5s %-10s %9s %9s  %s\n"

// compareBuilds prints the figures of each query for the program o.Base and for this one.
func (o Options) compareBuilds(ctx context.Context, events, work string) error {
	base := variant{program: append([]string{o.Base}, o.Program[1:]...), sql: o.SQL}
	if !o.JSON {
		fmt.Fprintf(o.Figures, comparisonLine, "query", "median", "base", "new", "new / base (range)")
	}
	for _, q := range o.Queries {
		pairs, err := o.alternate(ctx, q, events, work, base, variant{program: o.Program, sql: o.SQL})
		if err != nil {
			return err
		}
		for _, figure := range comparedFigures {
			c := summarize(pairs, figure.of)
			c.Query = q
			c.Figure = figure.name
			if err := o.printComparison(c); err != nil {
				return err
			}
		}
	}
	return nil
}

func (o Options) printComparison(c comparison) error {
	if o.JSON {
		return json.NewEncoder(o.Figures).Encode(c)
	}
	ratio := "-"
	if c.Base > 0 {
		ratio = fmt.Sprintf("%.2f (%.2f to %.2f)", c.Ratio, c.Lowest, c.Highest)
	}
	_, err := fmt.Fprintf(o.Figures, comparisonLine, c.Query, c.Figure, report.Format(c.Base), report.Format(c.New), ratio)
	return err
}

// compareSQL prints the median ratio of the CPU times of each query in SQL and in Go, and their
// geometric mean. The tests of the queries check their results.
func (o Options) compareSQL(ctx context.Context, events, work string) error {
	logs := 0.0
	for _, q := range o.Queries {
		pairs, err := o.alternate(ctx, q, events, work, variant{program: o.Program}, variant{program: o.Program, sql: true})
		if err != nil {
			return err
		}
		ratio := summarize(pairs, cpuTime).Ratio
		logs += math.Log(ratio)
		if err := o.printRatio(q, ratio); err != nil {
			return err
		}
	}
	return o.printRatio("mean", math.Exp(logs/float64(len(o.Queries))))
}

func (o Options) printRatio(query string, ratio float64) error {
	if o.JSON {
		return json.NewEncoder(o.Figures).Encode(map[string]any{"query": query, "sql_over_go": ratio})
	}
	_, err := fmt.Fprintf(o.Figures, "%-5s %5.2f\n", query, ratio)
	return err
}
