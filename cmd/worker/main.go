// Command worker runs a worker for a job file or an example. A job written in Go uses its own
// binary's worker subcommand instead.
package main

import (
	"github.com/sabot-stream/sabot/cmd/internal/jobs"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/run/tracing"
)

func main() {
	run.WorkerMain(jobs.Flags.Build, run.About[jobs.Flags]("Runs a worker of a job file."),
		run.Buckets[jobs.Flags](jobs.Buckets()...), run.Tracing[jobs.Flags](tracing.New))
}
