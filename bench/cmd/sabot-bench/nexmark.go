package main

import (
	"context"
	"io"
	"time"

	"github.com/sabot-stream/sabot/bench/nexmark"
	"github.com/sabot-stream/sabot/internal/cli/amount"
)

type nexmarkCmd struct {
	Queries    []string      `help:"Queries to run, such as q0,q5 (default: all)." placeholder:"QUERY"`
	Events     amount.Count  `help:"Number of events, such as 500k or 10M (default ${default})." default:"1M" placeholder:"N"`
	Cores      int           `help:"Number of processors that a query may use (default ${default})." default:"1" placeholder:"N"`
	Checkpoint time.Duration `help:"Time between checkpoints (default ${default})." default:"1s" placeholder:"DURATION"`
	Dir        string        `help:"Folder for the generated events, which later runs with as many reuse (default: a temporary folder)." placeholder:"DIR"`
	Check      bool          `help:"Compare the results with those of plain loops over the events, which need some GB of memory for 10M (default: true)." default:"true" negatable:""`
	Profile    string        `name:"cpuprofile" help:"Folder for CPU profiles, one for each query." placeholder:"FOLDER"`
	JSON       bool          `help:"Print one JSON object per query."`
}

func (c nexmarkCmd) Run(ctx context.Context, w io.Writer, self executable) error {
	return nexmark.Bench(ctx, nexmark.Options{
		Program:    self.command("query"),
		Queries:    c.Queries,
		Events:     c.Events,
		Cores:      c.Cores,
		Checkpoint: c.Checkpoint,
		Dir:        c.Dir,
		Profile:    c.Profile,
		Unchecked:  !c.Check,
		JSON:       c.JSON,
		Figures:    w,
	})
}

type queryCmd struct {
	Query string `arg:"" help:"Query to run, as JSON."`
}

func (c queryCmd) Run(ctx context.Context, w io.Writer) error {
	return nexmark.RunMeasured(ctx, c.Query, w)
}
