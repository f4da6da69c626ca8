package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/sabot-stream/sabot/internal/cli/amount"
	"github.com/sabot-stream/sabot/internal/cli/cost"
)

type costCmd struct {
	Rate       amount.Rate   `help:"Events per second." required:"" placeholder:"N"`
	On         string        `help:"Platform: lambda, ecs or kubernetes (default: all)." enum:",lambda,ecs,kubernetes" default:"" placeholder:"NAME"`
	PerCPU     amount.Rate   `name:"per-cpu" help:"Events per second per vCPU (default ${default}). Measure this with your own job." default:"200k" placeholder:"N"`
	Every      time.Duration `help:"Time between Lambda invocations (default ${default})." default:"1m" placeholder:"DURATION"`
	Checkpoint time.Duration `help:"Checkpoint interval of a cluster (default ${default})." default:"5s" placeholder:"DURATION"`
	JSON       bool          `name:"json" help:"Print JSON."`
}

// estimate is the cost of a job on one platform.
type estimate struct {
	On      string      `json:"on"`
	Dollars float64     `json:"dollars"`
	Items   []cost.Item `json:"items"`
	Cannot  string      `json:"cannot,omitempty"` // why the job cannot run on this platform
}

// Run prints a job's estimated monthly cost.
func (c costCmd) Run(w io.Writer) error {
	if c.PerCPU <= 0 || c.Every < time.Minute || c.Checkpoint <= 0 {
		return errors.New("--per-cpu and --checkpoint must be positive, and --every must be at least 1m")
	}
	job := cost.Job{Rate: float64(c.Rate), PerCPU: float64(c.PerCPU), Interval: c.Every, Checkpoint: c.Checkpoint}
	all := []estimate{{On: "lambda"}, {On: "ecs", Items: job.ECS()}, {On: "kubernetes", Items: job.Kubernetes()}}
	var err error
	// A job that does not fit Lambda is not an error, because the other estimates still apply.
	if all[0].Items, err = job.Lambda(); err != nil {
		all[0].Cannot = err.Error()
	}
	var chosen []estimate
	for _, e := range all {
		if e.Dollars = cost.Total(e.Items); c.On == "" || c.On == e.On {
			chosen = append(chosen, e)
		}
	}
	if c.JSON {
		return json.NewEncoder(w).Encode(chosen)
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, e := range chosen {
		if e.Cannot != "" {
			fmt.Fprintf(t, "%s\t-\t%s\n", e.On, e.Cannot)
			continue
		}
		fmt.Fprintf(t, "%s\t$%.2f a month\t\n", e.On, e.Dollars)
		for _, i := range e.Items {
			fmt.Fprintf(t, "  %s\t$%.2f\t\n", i.Name, i.Dollars)
		}
	}
	if err := t.Flush(); err != nil {
		return err
	}
	_, err = fmt.Fprintln(w, "Excludes sources, sinks and cross-region traffic. See docs/cost.md for prices.")
	return err
}
