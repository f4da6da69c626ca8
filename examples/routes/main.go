// Command routes finds gaps of more than six hours between consecutive flights on a route.
package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/examples/internal/show"
	"github.com/sabot-stream/sabot/run"
)

// quiet is the longest gap that is not reported.
const quiet = 6 * time.Hour

type params struct {
	Input  string `help:"Flight records: a path, glob or file:// URL." default:"testdata/flights.parquet"`
	Output string `help:"Folder in which Parquet files are published." default:"out/routes"`
}

type route struct{ Origin, Destination string }

type flight struct {
	Date time.Time
}

// spell is a period without flights. A route's last spell is open-ended.
type spell struct {
	Origin, Destination string
	QuietFrom           time.Time
	ResumedAt           *time.Time
	GapMinutes          *int64
}

// spells compares each flight with the route's previous flight. Rows arrive in event time order.
func spells(p *sabot.Proc[route, flight, spell]) {
	last := sabot.NewValue[time.Time](p, "last")
	finish := p.Timer("finish", sabot.ByEventTime, func(time.Time) error {
		at, _ := last.Get()
		k := p.Key()
		p.Emit(spell{k.Origin, k.Destination, at, nil, nil})
		last.Clear()
		return nil
	})
	p.OnRow(func(f flight) error {
		before, known := last.Get()
		if !known {
			finish.Set(sabot.EndOfTime)
		} else if f.Date.After(before.Add(quiet)) {
			k, minutes := p.Key(), int64(f.Date.Sub(before)/time.Minute)
			p.Emit(spell{k.Origin, k.Destination, before, &f.Date, &minutes})
		}
		last.Put(f.Date)
		return nil
	})
}

func routes(p params) *sabot.Job {
	return build(file.Source{URL: p.Input}, file.Sink{URL: p.Output, Format: file.Parquet})
}

func build(in connectors.Source, out connectors.Sink) *sabot.Job {
	job := sabot.NewJob("routes")
	flights := job.Source("flights", in, sabot.EventTime("date", sabot.MaxDelay(time.Minute), sabot.Ordered()))
	sabot.Process(flights.KeyBy("origin", "destination"), "spells", spells, sabot.InTimeOrder()).Sink("parquet", out)
	return job
}

// longest prints the longest quiet spells, computed from the published Parquet files.
func longest(ctx context.Context, p params, w io.Writer) error {
	const limit = 10
	longer := func(a, b spell) int {
		return cmp.Or(cmp.Compare(*b.GapMinutes, *a.GapMinutes), cmp.Compare(a.Origin, b.Origin),
			cmp.Compare(a.Destination, b.Destination))
	}
	var top []spell // the longest so far, in order
	n := 0
	err := show.Batches(ctx, p.Output, func(rec arrow.RecordBatch) error {
		gaps := rec.Column(rec.Schema().FieldIndices("gap_minutes")[0]).(*array.Int64)
		n += gaps.Len() - gaps.NullN()
		for i, gap := range gaps.Int64Values() {
			if gaps.IsNull(i) || (len(top) == limit && gap < *top[limit-1].GapMinutes) {
				continue // skip decoding rows that cannot make the list
			}
			row := rec.NewSlice(int64(i), int64(i)+1)
			rows, err := sabot.Rows[spell](row)
			row.Release()
			if err != nil {
				return err
			}
			at, _ := slices.BinarySearchFunc(top, rows[0], longer)
			top = slices.Insert(top, at, rows[0])
			top = top[:min(limit, len(top))]
		}
		return nil
	})
	if err != nil {
		return err
	}
	var rows [][]any
	for _, s := range top {
		rows = append(rows, []any{s.Origin + " - " + s.Destination, s.QuietFrom.Format(time.DateTime),
			s.ResumedAt.Format(time.DateTime),
			time.Duration(*s.GapMinutes) * time.Minute})
	}
	show.Table(w, fmt.Sprintf("The longest of %d quiet spells, from %s:", n, p.Output),
		[]any{"route", "quiet from", "resumed at", "gap"}, rows)
	return nil
}

func main() {
	run.Main(routes, run.AfterEnd(longest),
		run.About[params]("Finds quiet spells: more than six hours between two consecutive flights of a route."))
}
