// Command flights counts flights and averages their delays, per airport and hour. It reads flight
// records and publishes Parquet files.
package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/examples/internal/show"
	"github.com/sabot-stream/sabot/lambda"
	"github.com/sabot-stream/sabot/run"
)

type params struct {
	Input  string        `help:"Flight records: a path, glob or file:// URL." default:"testdata/flights.parquet"`
	Watch  time.Duration `help:"How often to look for new files. By default, the job ends after the files that exist." placeholder:"DURATION"`
	Output string        `help:"Folder in which Parquet files are published." default:"out/flights"`
}

func flights(p params) *sabot.Job {
	job := sabot.NewJob("flights")
	// The files are sorted by date, so windows can close while they are being read.
	date := sabot.EventTime("date", sabot.MaxDelay(time.Minute), sabot.Ordered())
	job.Source("flights", file.Source{URL: p.Input, Watch: p.Watch}, date).
		KeyBy("origin").
		Window(sabot.Tumbling(time.Hour)).
		Aggregate("hourly", sabot.Count().As("flights"), sabot.Avg("delay").As("avg_delay"),
			sabot.Max("delay").As("max_delay")).
		Sink("parquet", file.Sink{URL: p.Output, Format: file.Parquet})
	return job
}

// minFlights is the minimum number of flights for an airport to be listed.
const minFlights = 100

// mostDelayed prints the airports with the highest mean delay, computed from the published Parquet
// files.
func mostDelayed(ctx context.Context, p params, w io.Writer) error {
	type airport struct {
		name    string
		flights int64
		delay   float64 // total
		worst   int64
	}
	// The job publishes hourly means, so weight each mean by its flight count.
	airports := map[string]*airport{}
	err := show.Batches(ctx, p.Output, func(rec arrow.RecordBatch) error {
		column := func(name string) arrow.Array { return rec.Column(rec.Schema().FieldIndices(name)[0]) }
		origins := column("origin").(*array.String)
		means, worst := column("avg_delay").(*array.Float64), column("max_delay").(*array.Int64)
		for i, flights := range column("flights").(*array.Int64).Int64Values() {
			name := "unknown"
			if origins.IsValid(i) {
				name = origins.Value(i)
			}
			a := airports[name]
			if a == nil {
				a = &airport{name: strings.Clone(name)}
				airports[a.name] = a
			}
			a.flights += flights
			if means.IsValid(i) {
				a.delay += means.Value(i) * float64(flights)
				a.worst = max(a.worst, worst.Value(i))
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	var list []*airport
	for _, a := range airports {
		if a.flights >= minFlights {
			list = append(list, a)
		}
	}
	mean := func(a *airport) float64 { return a.delay / float64(a.flights) }
	slices.SortFunc(list, func(a, b *airport) int {
		return cmp.Or(cmp.Compare(mean(b), mean(a)), cmp.Compare(a.name, b.name))
	})
	var rows [][]any
	for _, a := range list[:min(10, len(list))] {
		rows = append(rows, []any{a.name, a.flights, fmt.Sprintf("%.1f", mean(a)), a.worst})
	}
	show.Table(w, fmt.Sprintf("The most delayed airports with at least %d flights, from %s:", minFlights, p.Output),
		[]any{"airport", "flights", "mean delay (min)", "worst (min)"}, rows)
	return nil
}

func main() {
	lambda.Main(flights, run.AfterEnd(mostDelayed),
		run.About[params]("Counts flights and averages their delays, for each airport and hour."))
}
