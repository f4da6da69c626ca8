// Package jobs loads a job file or a built-in example for the programs in cmd.
package jobs

import (
	"errors"
	"fmt"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/examples"
	_ "github.com/sabot-stream/sabot/internal/base/nosubstrait" // for a fast start
	_ "github.com/sabot-stream/sabot/internal/base/startheap"   // for a fast start
	"github.com/sabot-stream/sabot/internal/storage/frames"
	"github.com/sabot-stream/sabot/lambda"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/azure"
	"github.com/sabot-stream/sabot/objstore/gcs"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/run/querytab"
	"github.com/sabot-stream/sabot/run/tracing"
	"github.com/sabot-stream/sabot/sqljob"
)

// Flags select the job.
type Flags struct {
	JobFile string            `help:"Job file to run: a path or the URL of an object." placeholder:"FILE"`
	Example string            `help:"Example to run instead of a job file: flights." placeholder:"NAME"`
	Param   map[string]string `help:"Parameters of the job file." placeholder:"NAME=VALUE;..."`
}

// Options returns the options of a program that links all optional features.
func Options(about string) []run.Option[Flags] {
	return []run.Option[Flags]{
		run.About[Flags](about),
		run.Buckets[Flags](Buckets()...),
		run.Reconnect[Flags](all.Reconnectors()...),
		run.Queries[Flags](querytab.Answer),
		run.Tracing[Flags](tracing.New),
	}
}

// Serve runs the job that the environment selects as a Lambda function. It does not return.
func Serve() {
	lambda.Main(Flags.Build, run.Buckets[Flags](Buckets()...), run.Tracing[Flags](tracing.New),
		run.Reconnect[Flags](all.Reconnectors()...))
}

// Buckets returns the optional object stores that these programs link.
func Buckets() []objstore.Scheme { return append(frames.Schemes(), gcs.Scheme(), azure.Scheme()) }

// Build returns the selected job. Errors are deferred to the job's Plan method.
func (f Flags) Build() *sabot.Job {
	switch {
	case f.JobFile != "" && f.Example != "":
		return invalidJob(errors.New("--job-file and --example both select a job: use one of them"))
	case f.JobFile != "":
		return sqljob.Load(f.JobFile, f.Param, Buckets(), all.Connectors()...)
	case f.Example == "flights":
		return sqljob.Parse("flights.sql", examples.Flights, f.Param)
	case f.Example != "":
		return invalidJob(fmt.Errorf("unknown example %q: the only one is flights", f.Example))
	}
	return invalidJob(errors.New("there is no job: name a job file (sabot run job.sql, or --job-file FILE), " +
		"or use --example flights"))
}

// invalidJob returns a job whose Plan returns err.
func invalidJob(err error) *sabot.Job {
	job := sabot.NewJob("")
	job.Problem("command line", err)
	return job
}
