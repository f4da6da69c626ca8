// Command delays is the demonstration that make run shows. It runs the job in delays.sql over a
// week of flights, and prints its materialized view. It then adds more flights, resumes the job in
// a new process, and prints how the view has changed. Run it in the root of the repository. Its
// queries name the view and its columns, so run a script with other names through the sabot
// command.
//
// With arguments, such as --help, it is the job's own program. The demonstration starts it that
// way.
package main

import (
	"context"
	_ "embed" // for go:embed
	"fmt"
	"os"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

//go:embed delays.sql
var script string

func delays(struct{}) *sabot.Job { return sqljob.Parse("delays.sql", script, nil) }

func main() {
	if len(os.Args) > 1 {
		run.Main(delays)
	}
	if err := demonstrate(context.Background(), os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}
