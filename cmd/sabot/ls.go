package main

import (
	"context"
	"io"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/objstore"
)

type lsCmd struct {
	Bucket string `help:"Bucket of the jobs: a folder or URL (default ${default})." default:".sabot" placeholder:"URL"`
	JSON   bool   `help:"Print JSON."`
}

// jobRow is a job in the output of sabot ls.
type jobRow struct {
	Job        string       `json:"job"`
	State      health.State `json:"state"`
	Checkpoint uint64       `json:"checkpoint"`
	Committed  string       `json:"committed_at,omitempty"`
	RowsRead   int64        `json:"rows_read"`
	RowsDead   int64        `json:"rows_dead"`
	Bytes      int64        `json:"bytes"`
	Error      string       `json:"error,omitempty"` // why the job has failed, or cannot be read
}

// Run lists the jobs. A damaged job does not hide the others.
func (c lsCmd) Run(ctx context.Context, w io.Writer) error {
	bucket, err := openBucket(ctx, c.Bucket)
	if err != nil {
		return err
	}
	defer bucket.Close()
	names, err := checkpoint.ListJobs(ctx, bucket)
	if err != nil {
		return err
	}
	rows := make([]jobRow, len(names))
	for i, name := range names {
		rows[i] = describeJob(ctx, bucket, name)
	}
	if c.JSON {
		return printJSON(w, rows)
	}
	t := newTable(w)
	t.AppendHeader(table.Row{"job", "state", "checkpoint", "committed", "rows read", "dead", "size"})
	for _, r := range rows {
		t.AppendRow(table.Row{r.Job, r.State, r.Checkpoint, wholeSeconds(&r.Committed), r.RowsRead, r.RowsDead, size(r.Bytes)})
	}
	t.Render()
	for _, r := range rows {
		if cause, _, _ := strings.Cut(r.Error, "\n"); cause != "" {
			printWrapped(w, r.Job+": ", cause)
		}
	}
	return nil
}

func describeJob(ctx context.Context, bucket objstore.Bucket, name string) jobRow {
	job, err := readJob(ctx, bucket, name)
	if err != nil {
		return jobRow{Job: name, State: health.Unknown, Error: err.Error()}
	}
	s := checkpoint.Summarize(job.manifest)
	r := jobRow{Job: name, State: job.state, Checkpoint: s.Epoch, RowsRead: s.RowsRead, RowsDead: s.RowsDead, Bytes: s.Bytes}
	if s.Term > 0 { // otherwise it has never started
		r.Committed = s.CommittedAt
	}
	if job.report.Failure != nil {
		r.Error = job.report.Failure.Cause()
	}
	return r
}
