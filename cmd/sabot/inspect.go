package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/control/status"
)

// inspection describes the last checkpoint of a job.
type inspection struct {
	*checkpoint.Summary
	health.Report
	SlowSinks []string `json:"slow_sinks,omitempty"`

	isMirrored map[string]bool // by source
}

func inspect(manifest *pb.Manifest, report health.Report) *inspection {
	s, summary := status.Committed(manifest, clock.Real().Now(), 0), checkpoint.Summarize(manifest)
	summary.Warnings = s.Warnings
	return &inspection{summary, report, s.Slow, sourcesOf(s.Mirrors)}
}

func (s *inspection) print(w io.Writer) {
	t := newTable(w)
	state := "input remains"
	// A finished job has also ended its input, so Finished must be tested first.
	switch {
	case s.Failure != nil:
		state = "Failed"
	case s.Finished:
		state = "finished at " + *s.FinishedAt
	case s.Ended:
		state = "all input is read, publishing output"
	}
	t.AppendRows([]table.Row{
		{"job", s.Job},
		{"run", s.Run},
		{"state", state},
		{"epoch", s.Epoch},
		{"term", s.Term},
		{"committed", s.CommittedAt},
		{"watermark", orDash(s.Watermark)},
		{"rows read", s.RowsRead},
		{"rows late", s.RowsLate},
		{"rows dead", s.RowsDead},
	})
	if s.RowsFailing > 0 {
		t.AppendRow(table.Row{"rows failing", s.RowsFailing})
	}
	t.AppendRows([]table.Row{
		{"partitions", s.Partitions},
		{"references", s.References},
		{"bytes", s.Bytes},
		{"outputs", fmt.Sprintf("%d open, %d to publish", s.OutputsOpen, s.OutputsWaiting)},
	})
	t.Render()
	fmt.Fprintln(w)
	t = newTable(w)
	t.AppendHeader(table.Row{"source", "split", "rows", "dead", "done", "watermark", "position"})
	for _, sp := range s.Splits {
		if s.isMirrored[sp.Source] {
			continue
		}
		t.AppendRow(table.Row{sp.Source, sp.ID, sp.Rows, sp.Dead, fmt.Sprintf("%.0f %%", 100*sp.Done),
			orDash(sp.Watermark), text.Snip(sp.Position, 200, "...")})
	}
	if t.Length() > 0 || len(s.isMirrored) == 0 {
		t.Render()
	}
	if s.Building != nil {
		fmt.Fprintln(w, "build:", s.Building)
	}
	for _, backlog := range s.SlowSinks {
		fmt.Fprintln(w, "slow:", backlog)
	}
	for _, warning := range s.Warnings {
		fmt.Fprintln(w, "warning:", warning)
	}
	for _, u := range s.UnknownFields {
		fmt.Fprintf(w, "not read: field %q in %d records of source %q, because the source has no such column\n",
			u.Field, u.Records, u.Source)
	}
}

func orDash(s *string) string {
	switch {
	case s == nil:
		return "-"
	case *s == checkpoint.EndOfInput:
		return "end of input"
	}
	return *s
}

func newTable(w io.Writer) table.Writer {
	t := table.NewWriter()
	t.SetOutputMirror(w)
	t.SetStyle(table.StyleLight)
	t.Style().Format.Header = 0
	return t
}

func printJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

type fsckCmd struct {
	target `embed:""`
	JSON   bool `help:"Print JSON."`
}

// Run verifies every object that the job's manifest references.
func (c fsckCmd) Run(ctx context.Context, w io.Writer) error {
	bucket, job, err := c.open(ctx)
	if err != nil {
		return err
	}
	defer bucket.Close()
	r, err := checkpoint.Fsck(ctx, bucket, job)
	if err != nil {
		return err
	}
	if c.JSON {
		if err := printJSON(w, r); err != nil {
			return err
		}
	} else {
		for _, b := range r.Bad {
			fmt.Fprintf(w, "bad: %s: %s\n", b.Key, b.Reason)
		}
		fmt.Fprintf(w, "job %s, epoch %d: %d objects, %d ranges, %d bytes live, %d bytes retained, %d bytes garbage: ",
			r.Job, r.Epoch, r.Objects, r.Ranges,
			r.LiveBytes, r.RetainedBytes, r.GarbageBytes)
		if r.OK() {
			fmt.Fprintln(w, "all present and intact")
		} else {
			fmt.Fprintf(w, "%d bad objects\nRun sabot recover to find the newest intact state.\n", len(r.Bad))
		}
		if r.OK() && r.GarbageBytes > 0 && r.Unreferenced == 0 {
			fmt.Fprintln(w, "Every object is in use. Compaction reclaims the obsolete data inside them.")
		}
	}
	if !r.OK() {
		return errReported
	}
	return nil
}
