// Package edits measures an edit that adds a view over a stored table, compared with a new job that
// builds the same view from the table's source. That job must store the table as well, to retract
// its old rows.
//
// The source generates its rows, which costs much less than reading a database. Only the edited job
// gets updates. They pass through the lanes that replay the table, and into another view, which the
// benchmark keeps reading. Each job runs in a process of its own, and is measured from start to
// exit.
package edits

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/bench/harness/process"
	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// Options are the flags of the benchmark.
type Options struct {
	Rows       int64         `default:"10000000" help:"Number of rows in the table."`
	Memory     int64         `default:"512" help:"Memory limit of each job, in MiB."`
	Checkpoint time.Duration `default:"1s" help:"Checkpoint interval."`
	Only       string        `enum:",sums,copy" default:"" help:"The only view to add: sums or copy."`
	Profile    string        `help:"Prefix of the files for CPU profiles."`
	JSON       bool          `help:"Print the figures as JSON."`
}

const jobName = "shop"

// A definition is a materialized view. The sum of its column cents is that of the table.
type definition struct{ name, query string }

func (d definition) statement() string {
	return fmt.Sprintf("create materialized view %s as %s;\n", d.name, d.query)
}

// The edited job stores the table as a materialized view. The job that it is compared with does not.
const (
	stored = "create materialized view orders as table captured;\n"
	direct = "create view orders as table captured;\n"
)

// running is the view whose delay is measured.
var running = definition{"total", "select sum(cents)::bigint cents from orders"}

// added has a view that fits into memory, and one that is as large as the table.
var added = []definition{
	{"sums", "select customer, sum(cents)::bigint cents, count(*) orders from orders group by customer"},
	{"copy", "select id, upper(note) note, cents, 1::bigint orders from orders"},
}

// request is the argument of a child process.
type request struct {
	Options
	Log                  changeLog
	Name, Bucket, Script string
}

// usage is what a child process has used.
type usage struct {
	PeakRSS      int64 // bytes
	seconds, cpu float64
}

type benchmark struct {
	Options
	program []string
	dir     string
	w       io.Writer
	edited  request // the last run of the job that is being edited
}

// Bench stores the table, adds one view after the other, checks their rows and prints the figures. Program
// is the command that calls RunMeasured.
func Bench(ctx context.Context, o Options, program []string, w io.Writer) error {
	if o.Rows <= 0 || o.Checkpoint <= 0 {
		return errors.New("--rows and --checkpoint must be positive")
	}
	dir, err := os.MkdirTemp("", "sabot-edits-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	b := &benchmark{Options: o, program: program, dir: dir, w: w}
	b.edited = b.newJob("load", stored+running.statement())
	if _, err := b.spawn(ctx, b.edited); err != nil {
		return err
	}
	for _, d := range added {
		if o.Only != "" && o.Only != d.name {
			continue
		}
		if err := b.compare(ctx, d); err != nil {
			return fmt.Errorf("view %s: %w", d.name, err)
		}
	}
	return nil
}

// newJob returns a job with an empty bucket.
func (b *benchmark) newJob(name, script string) request {
	return request{b.Options, changeLog{Rows: b.Rows}, name, filepath.Join(b.dir, name), script}
}

func (b *benchmark) spawn(ctx context.Context, r request) (u usage, err error) {
	start := time.Now()
	u.cpu, err = process.Spawn(ctx, b.program, r, &u)
	u.seconds = time.Since(start).Seconds()
	return u, err
}

// compare builds a view in both ways.
func (b *benchmark) compare(ctx context.Context, d definition) error {
	fresh := b.newJob(d.name+"-from-source", direct+d.statement())
	fromSource, err := b.spawn(ctx, fresh)
	if err != nil {
		return err
	}
	if err := os.RemoveAll(fresh.Bucket); err != nil {
		return err
	}
	edit, delay, err := b.add(ctx, d)
	if err != nil {
		return err
	}
	return errors.Join(
		report.Compare(b.w, b.JSON, d.name+": CPU time", edit.cpu, fromSource.cpu),
		report.Print(b.w, b.JSON, d.name+": elapsed time", "s", edit.seconds),
		report.Print(b.w, b.JSON, d.name+": peak RSS", "MiB", float64(edit.PeakRSS>>20)),
		report.Print(b.w, b.JSON, d.name+": longest wait of an update", "intervals",
			float64(delay.longest)/float64(b.Checkpoint)),
		report.Print(b.w, b.JSON, d.name+": most checkpoints without an update", "checkpoints", float64(delay.missed)))
}

// add restarts the edited job with another view, and watches it until that is built.
func (b *benchmark) add(ctx context.Context, d definition) (u usage, _ delay, err error) {
	w, err := newWatcher(ctx, b.edited.Bucket)
	if err != nil {
		return u, delay{}, err
	}
	defer func() { err = errors.Join(err, w.close()) }()
	b.edited.Name, b.edited.Script = d.name+"-edit", b.edited.Script+d.statement()
	b.edited.Log.Updates, b.edited.Log.Resumed = w.updates, time.Now()
	exited, watched := make(chan struct{}), make(chan error)
	go func() { watched <- w.watch(ctx, b.edited.Log, exited) }()
	u, err = b.spawn(ctx, b.edited)
	close(exited)
	if err := errors.Join(err, <-watched); err != nil {
		return u, delay{}, err
	}
	return u, w.delay, w.check(ctx, d.name, b.Rows)
}

// RunMeasured is the entry point of a child process. It runs the JSON request in arg until the job has caught
// up, and writes its usage to w.
func RunMeasured(ctx context.Context, arg string, w io.Writer) error {
	var r request
	if err := json.Unmarshal([]byte(arg), &r); err != nil {
		return err
	}
	if r.Profile != "" {
		r.Profile += r.Name
	}
	err := process.Profiled(r.Profile, func() error {
		job := sabot.NewJob(jobName)
		s := sqljob.New(job)
		s.Table("captured", job.Source("orders", source{log: r.Log}))
		s.Exec("shop.sql", r.Script)
		o := run.Options{Bucket: r.Bucket, Memory: r.Memory << 20, Checkpoint: r.Checkpoint, UntilIdle: true}
		_, err := run.Run(ctx, job, o)
		return err
	})
	return errors.Join(err, json.NewEncoder(w).Encode(usage{PeakRSS: process.PeakRSS()}))
}
