package nexmark

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"

	"github.com/sabot-stream/sabot/bench/process"
	"github.com/sabot-stream/sabot/bench/report"
)

// sqlPairs is the number of alternating runs of the two versions of a query.
const sqlPairs = 3

// compareSQL prints the median ratio of the CPU times of each query in SQL and in Go, and their geometric
// mean. The tests of the queries check their results.
func (o Options) compareSQL(ctx context.Context, events, work string) error {
	logs := 0.0
	for _, q := range o.Queries {
		var ratios []float64
		for range sqlPairs {
			var cpu [2]float64
			for i := range cpu {
				m := o.request(q, events, filepath.Join(work, q))
				var err error
				m.SQL = i == 1
				if cpu[i], err = process.Spawn(ctx, o.Program, m, &figures{}); err != nil {
					return err
				}
				if err := os.RemoveAll(filepath.Join(work, q)); err != nil {
					return err
				}
			}
			ratios = append(ratios, cpu[1]/cpu[0])
		}
		logs += math.Log(report.Median(ratios))
		if err := o.printRatio(q, report.Median(ratios)); err != nil {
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
