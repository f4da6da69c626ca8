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
	Rate          amount.Rate   `name:"event-rate" aliases:"rate" env:"SABOT_EVENT_RATE,SABOT_RATE" help:"Events per second." required:"" placeholder:"N"`
	On            string        `help:"Platform: lambda, ecs or kubernetes (default: all)." enum:",lambda,ecs,kubernetes" default:"" placeholder:"NAME"`
	PerCPU        amount.Rate   `name:"per-cpu" help:"Events per second per vCPU (default ${default}). Measure this with your own job." default:"200k" placeholder:"N"`
	Every         time.Duration `name:"invoke-every" aliases:"every" env:"SABOT_INVOKE_EVERY,SABOT_EVERY" help:"Time between Lambda invocations (default ${default})." default:"1m" placeholder:"DURATION"`
	Checkpoint    time.Duration `help:"Checkpoint interval (default 1s; in a large cluster, 1s for every eight workers)." placeholder:"DURATION"`
	MaxWorkers    amount.Count  `help:"Lambda tasks that may run at the same time (default ${default}); 1: no fan-out." default:"16" env:"-" placeholder:"N"`
	Files         amount.Count  `help:"Number of files in the watched S3 folder (default ${default}); 0: the job watches none." default:"1000" placeholder:"N"`
	Watch         time.Duration `name:"list-every" aliases:"watch" env:"SABOT_LIST_EVERY,SABOT_WATCH" help:"Time between a cluster's listings of that folder (default ${default})." default:"10s" placeholder:"DURATION"`
	Notifications bool          `help:"S3 notifies the Lambda function of new files."`
	NewFiles      amount.Count  `help:"New files per hour, with --notifications (default ${default})." default:"60" placeholder:"N"`
	Relist        time.Duration `help:"Time between full listings, with --notifications (default ${default})." default:"1h" placeholder:"DURATION"`
	PublicIP      bool          `name:"public-ip" help:"ECS tasks have public IP addresses."`
	KMS           bool          `name:"kms" help:"The job has its own KMS key."`
	Secrets       amount.Count  `help:"Number of the job's own secrets in Secrets Manager." env:"-" placeholder:"N"`
	JSON          bool          `name:"json" help:"Print JSON."`
}

// estimate is the cost of a job on one platform.
type estimate struct {
	On      string      `json:"on"`
	Dollars float64     `json:"dollars"`
	Items   []cost.Item `json:"items"`
	Cannot  string      `json:"cannot,omitempty"` // why the job cannot run on this platform
}

func (c costCmd) job() cost.Job {
	return cost.Job{
		Rate:          float64(c.Rate),
		PerCPU:        float64(c.PerCPU),
		Interval:      c.Every,
		Checkpoint:    c.Checkpoint,
		MaxWorkers:    float64(c.MaxWorkers),
		Files:         float64(c.Files),
		NewFiles:      float64(c.NewFiles),
		Watch:         c.Watch,
		Notifications: c.Notifications,
		Relist:        c.Relist,
		PublicIP:      c.PublicIP,
		KMS:           c.KMS,
		Secrets:       float64(c.Secrets),
	}
}

// Run prints a job's estimated monthly cost.
func (c costCmd) Run(w io.Writer) error {
	if c.PerCPU <= 0 || c.Every < time.Minute || c.Checkpoint < 0 || min(c.Watch, c.Relist) <= 0 {
		return errors.New("--per-cpu, --checkpoint, --list-every and --relist must be positive, " +
			"and --invoke-every must be at least 1m")
	}
	job := c.job()
	all := []estimate{{On: "lambda"}, {On: "ecs", Items: job.ECS()}, {On: "kubernetes", Items: job.Kubernetes()}}
	var err error
	// A job that does not fit Lambda is not an error, because the other estimates still apply.
	if all[0].Items, err = job.Lambda(); err != nil {
		all[0].Cannot = err.Error()
	}
	var chosen []estimate
	for _, e := range all {
		e.Dollars = cost.Total(e.Items)
		if c.On == "" || c.On == e.On {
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
	_, err = fmt.Fprintln(w, "Excludes sources, sinks, storage, NAT, data transfer and free tiers. See docs/cost.md.")
	return err
}
