package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/alecthomas/kong"
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/cli/amount"
	"github.com/sabot-stream/sabot/internal/cli/command"
	"github.com/sabot-stream/sabot/view"
)

// checkpointFlags select a checkpoint of a job.
type checkpointFlags struct {
	target `embed:""`
	At     string `help:"Name, id or number of a savepoint or retained checkpoint (see sabot savepoint ls) to read instead of the latest checkpoint." placeholder:"CHECKPOINT"`
	JSON   bool   `help:"Print JSON."`
}

// view opens a view of the checkpoint. The caller must call done.
func (c checkpointFlags) view(ctx context.Context) (v *view.View, done func(), err error) {
	bucket, job, err := c.open(ctx)
	if err != nil {
		return nil, nil, err
	}
	newest, err := view.Open(ctx, bucket, job, view.Follow())
	if err != nil {
		bucket.Close()
		return nil, nil, err
	}
	done = func() {
		newest.Close()
		bucket.Close()
	}
	if c.At == "" {
		return newest, done, nil
	}
	if v, err = newest.Named(ctx, c.At); err != nil {
		done()
		return nil, nil, err
	}
	return v, done, nil
}

type stateGetCmd struct {
	checkpointFlags `embed:""`
	Table           string   `arg:"" optional:"" needed:"" help:"Name of the table; sabot state ls lists them."`
	Key             []string `arg:"" optional:"" needed:"" help:"One value for each column of the key, optionally followed by a map key, the end of a window or the time of a timer. Write null for null, times in RFC 3339 and bytes as 0x...; put -- before a key that starts with a dash."`
}

// Validate counts the arguments, because a key may be the empty string.
func (stateGetCmd) Validate(k *kong.Context) error {
	isSecond := func(p *kong.Path) bool { return p.Positional != nil && p.Positional.Position == 1 }
	if !slices.ContainsFunc(k.Path, isSecond) {
		return errors.New("expected a table and a key")
	}
	return nil
}

// beginsWithJob reports whether the first argument is a job. A table may have the name of its job, and
// a key any number of values, so the second argument must also be a table of that job.
func (c stateGetCmd) beginsWithJob(ctx context.Context) bool {
	if isJobFile(c.Arg) || len(c.Key) == 0 {
		return isJobFile(c.Arg)
	}
	v, done, err := c.view(ctx)
	if err != nil {
		return false
	}
	defer done()
	_, firstErr := v.Table(c.Arg)
	_, secondErr := v.Table(c.Table)
	return firstErr != nil || secondErr == nil
}

// Run shows the rows of a key. The exit code is 1 if there are none.
func (c stateGetCmd) Run(ctx context.Context, k *kong.Context, w io.Writer) error {
	if !c.beginsWithJob(ctx) {
		c.Arg, c.Table, c.Key = "", c.Arg, append([]string{c.Table}, c.Key...)
	}
	v, done, err := c.view(ctx)
	if err != nil {
		return err
	}
	defer done()
	t, err := v.Table(c.Table)
	if err != nil {
		return err
	}
	key, err := t.ParseKey(c.Key...)
	if err != nil {
		return err
	}
	rows, err := v.Get(ctx, c.Table, key...)
	if err != nil {
		return err
	}
	warnOfOmissions(k.Stderr, v, c.Table)
	if len(rows) == 0 {
		if !c.JSON {
			fmt.Fprintf(w, "Table %s has no rows for this key at checkpoint %d.\n", c.Table, v.Epoch())
		}
		return errReported
	}
	p := printer{w: w, json: c.JSON}
	if err := p.print(view.RecordOf(rows)); err != nil {
		return err
	}
	p.end()
	return nil
}

type stateScanCmd struct {
	checkpointFlags `embed:""`
	Table           string       `arg:"" optional:"" needed:"" help:"Name of the table; sabot state ls lists them."`
	Limit           amount.Count `help:"Maximum number of rows to show (default ${default}); 0: all." default:"100" placeholder:"N"`
}

// Run shows rows in key hash order.
func (c stateScanCmd) Run(ctx context.Context, k *kong.Context, w io.Writer) error {
	if err := c.require("table", &c.Table); err != nil {
		return err
	}
	v, done, err := c.view(ctx)
	if err != nil {
		return err
	}
	defer done()
	p := printer{w: w, json: c.JSON}
	left, more := int64(c.Limit), false
	for rec, err := range v.Batches(ctx, c.Table) {
		if err != nil {
			return err
		}
		if c.Limit > 0 {
			if more = rec.NumRows() > left || left == 0; more {
				rec = rec.NewSlice(0, left)
			}
			left -= rec.NumRows()
		}
		if err := p.print(rec); err != nil {
			return err
		}
		if more {
			break
		}
	}
	p.end()
	warnOfOmissions(k.Stderr, v, c.Table)
	if more && !c.JSON {
		fmt.Fprintf(w, "These are the first %d rows, in no particular order. To see all, use --limit 0.\n", c.Limit)
	}
	return nil
}

// warnOfOmissions prints a warning if a table holds a materialized view that lacks rows.
func warnOfOmissions(w io.Writer, v *view.View, name string) {
	t, _ := v.Table(name) // the caller has just read it
	for _, message := range t.Omitted.Warnings("view " + t.View) {
		fmt.Fprintln(w, "WARNING:", command.Printable(message))
	}
}

// printer prints batches of one table.
type printer struct {
	w    io.Writer
	json bool
	t    table.Writer
}

func (p *printer) print(rec arrow.RecordBatch) error {
	rec, err := view.ReadableRows(rec)
	if err != nil {
		return err
	}
	if p.json {
		var b bytes.Buffer
		if err := text.WriteJSONLines(&b, rec); err != nil {
			return err
		}
		_, err := p.w.Write(b.Bytes())
		return err
	}
	if p.t == nil {
		p.t = newTable(p.w)
		header := table.Row{}
		for _, f := range rec.Schema().Fields() {
			header = append(header, f.Name)
		}
		p.t.AppendHeader(header)
	}
	for i := range int(rec.NumRows()) {
		r := table.Row{}
		for _, c := range rec.Columns() {
			r = append(r, view.Text(c, i))
		}
		p.t.AppendRow(r)
	}
	return nil
}

func (p *printer) end() {
	if p.t != nil {
		p.t.Render()
	}
}

type stateExportCmd struct {
	checkpointFlags `embed:""`
	Table           string `arg:"" optional:"" needed:"" help:"Name of the table; sabot state ls lists them."`
	Out             string `help:"File to write: .parquet, .arrow, .csv or .jsonl. An existing file is replaced once the new one is complete." required:"" placeholder:"FILE"`
}

// Run streams a table to a file.
func (c stateExportCmd) Run(ctx context.Context, w io.Writer) error {
	if err := c.require("table", &c.Table); err != nil {
		return err
	}
	f, err := file.FormatOf(c.Out)
	if err != nil {
		return err
	}
	v, done, err := c.view(ctx)
	if err != nil {
		return err
	}
	defer done()
	t, err := v.Table(c.Table)
	if err != nil {
		return err
	}
	// Go structs and slices are stored in an internal encoding that other tools cannot read.
	schema, err := view.Readable(t.Schema())
	if err != nil {
		return err
	}
	var written int64
	// The writer pulls one batch at a time, so the table is not collected in memory first. A read
	// error fails WriteFile, which then leaves an existing file untouched.
	rows := array.ReaderFromIter(schema, func(yield func(arrow.RecordBatch, error) bool) {
		for rec, err := range v.Batches(ctx, c.Table) {
			if err == nil {
				written += rec.NumRows()
				rec, err = view.ReadableRows(rec)
			}
			if !yield(rec, err) {
				return
			}
		}
	})
	defer rows.Release()
	if err := file.WriteFile(c.Out, f, rows); err != nil {
		return err
	}
	if c.JSON {
		return printJSON(w, map[string]any{"table": c.Table, "checkpoint": v.Epoch(), "rows": written, "file": c.Out})
	}
	_, err = fmt.Fprintf(w, "Wrote %d rows of table %s at checkpoint %d to %s.\n", written, c.Table, v.Epoch(), c.Out)
	return err
}
