// Command coordinator runs the coordinator for a job file or an example. A job written in Go uses
// its own binary's coordinator subcommand instead.
package main

import (
	"github.com/sabot-stream/sabot/cmd/internal/jobs"
	"github.com/sabot-stream/sabot/run"
)

func main() {
	run.CoordinatorMain(jobs.Flags.Build, jobs.Options("Runs the coordinator of a job file.")...)
}
