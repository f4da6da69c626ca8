package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/sabot-stream/sabot/internal/cli/amount"
	"github.com/sabot-stream/sabot/internal/cli/cost"
)

type costCmd struct {
	target        `embed:""`
	Rate          *amount.Rate  `name:"event-rate" help:"Events, or changed rows, per second (default: as in the last hour of the job in the bucket)." placeholder:"N"`
	StateSize     string        `help:"Size of the job's state, such as 2GB (default: that of the job, or too small to matter)." placeholder:"SIZE"`
	RowSize       string        `help:"Bytes of state that an event rewrites, in all tables together (default: as in the job, or 1kB with --state-size)." placeholder:"SIZE"`
	Disk          amount.Count  `help:"Size of the Lambda function's disk in MB (default: twice the state, from 512 to 10240)." env:"-" placeholder:"MB"`
	On            string        `help:"Platform: container (one task on ECS), lambda, ecs (a cluster) or kubernetes (default: all)." enum:",container,lambda,ecs,kubernetes" default:"" placeholder:"NAME"`
	PerCPU        amount.Rate   `name:"per-cpu" help:"Events per second per vCPU (default ${default}). Measure this with your own job." default:"200k" placeholder:"N"`
	Every         time.Duration `name:"invoke-every" help:"Time between Lambda invocations (default ${default})." default:"1m" placeholder:"DURATION"`
	Checkpoint    time.Duration `help:"Checkpoint interval (default 1s; 10s in one container; in a large cluster, 1s for every eight workers)." placeholder:"DURATION"`
	MaxWorkers    amount.Count  `help:"Lambda tasks that may run at the same time (default ${default}); 1: no fan-out." default:"16" env:"-" placeholder:"N"`
	Files         amount.Count  `help:"Number of files in the watched S3 folder (default ${default}); 0: the job watches none." default:"1000" placeholder:"N"`
	Watch         time.Duration `name:"list-every" help:"Time between a cluster's listings of that folder (default ${default})." default:"10s" placeholder:"DURATION"`
	Notifications bool          `help:"S3 notifies the Lambda function of new files."`
	NewFiles      amount.Count  `help:"New files per hour, with --notifications (default ${default})." default:"60" placeholder:"N"`
	Relist        time.Duration `help:"Time between full listings, with --notifications (default ${default})." default:"1h" placeholder:"DURATION"`
	Postgres      bool          `help:"The job keeps views over PostgreSQL, instead of watching a folder." env:"-"`
	Network       cost.Network  `help:"The network: public (tasks have public addresses), endpoints (the same, with a function in the VPC), nat (a NAT gateway) or existing (paid for already). Default: ${default}." enum:"public,endpoints,nat,existing" default:"public" env:"-" placeholder:"NAME"`
	KMS           bool          `name:"kms" help:"The job has its own KMS key."`
	Secrets       amount.Count  `help:"Number of the job's own secrets in Secrets Manager." env:"-" placeholder:"N"`
	SQLServers    amount.Count  `group:"SQL server" name:"sql-servers" help:"Number of SQL servers (default: one if there are queries or subscribers). The container has its own." env:"-" placeholder:"N"`
	QueryRate     amount.Rate   `group:"SQL server" help:"Queries of small views per second." env:"-" placeholder:"N"`
	FreshReads    bool          `group:"SQL server" help:"These queries set max_staleness = 0." env:"-"`
	Subscribed    bool          `group:"SQL server" help:"Clients subscribe to the job's views all the time." env:"-"`
	Metrics       []string      `group:"Measurement" help:"Count the requests of the running process with this --http address. May be repeated." env:"-" placeholder:"HOST:PORT"`
	MeasureFor    time.Duration `group:"Measurement" help:"How long to count them (default ${default})." default:"1m" env:"-" placeholder:"DURATION"`
	TokenFile     string        `group:"Measurement" name:"http-token-file" help:"File with the bearer token for these addresses (default: the token itself in $SABOT_HTTP_TOKEN)." placeholder:"FILE"`
	From          string        `group:"Mirror" help:"The job mirrors the database at this URL to Iceberg. Its catalog gives --tables and --size." env:"-" xor:"tables,size" placeholder:"URL"`
	Tables        amount.Count  `group:"Mirror" help:"The job mirrors this many tables to Iceberg. Its events are changed rows." env:"-" xor:"tables" placeholder:"N"`
	Size          string        `group:"Mirror" help:"Size of these tables in the database, such as 20GB." env:"-" xor:"size" placeholder:"SIZE"`
	BusyTables    amount.Count  `group:"Mirror" help:"Number of tables that change all the time (default: a tenth, but at least three)." env:"-" placeholder:"N"`
	JSON          bool          `name:"json" help:"Print JSON."`
}

// Help explains where the load comes from.
func (costCmd) Help() string {
	return "With a job, or without --event-rate, the size of the state, the shuffles and the rate come from the bucket."
}

// estimate is the cost of a job on one platform.
type estimate struct {
	On      string      `json:"on"`
	Dollars float64     `json:"dollars"`
	Items   []cost.Item `json:"items"`
	Cannot  string      `json:"cannot,omitempty"` // why the job cannot run on this platform
	// FirstCopy is the one-time cost of a mirror's first copy on Lambda. Dollars does not include
	// it.
	FirstCopy float64 `json:"first_copy_dollars,omitempty"`
	DiskMB    float64 `json:"disk_mb,omitempty"` // of the Lambda function
	// Measured has the requests per second that --metrics has counted, and MeasuredDollars their
	// price per month. Dollars does not include it.
	Measured        *cost.Requests `json:"measured_per_second,omitempty"`
	MeasuredDollars float64        `json:"measured_dollars,omitempty"`
}

// job returns the job that the flags describe, without its mirror.
func (c costCmd) job() (cost.Job, error) {
	job := cost.Job{
		DiskMB:        float64(c.Disk),
		PerCPU:        float64(c.PerCPU),
		Interval:      c.Every,
		Checkpoint:    c.Checkpoint,
		MaxWorkers:    float64(c.MaxWorkers),
		Files:         float64(c.Files),
		NewFiles:      float64(c.NewFiles),
		Watch:         c.Watch,
		Notifications: c.Notifications,
		Relist:        c.Relist,
		Postgres:      c.Postgres,
		Network:       c.Network,
		KMS:           c.KMS,
		Secrets:       float64(c.Secrets),
	}
	job.Servers = cost.Servers{Count: float64(c.SQLServers), Queries: float64(c.QueryRate), Subscribed: c.Subscribed,
		Fresh: c.FreshReads}
	if c.QueryRate > 0 || c.Subscribed {
		job.Servers.Count = max(1, job.Servers.Count)
	}
	if c.Rate != nil {
		job.Rate = float64(*c.Rate)
	}
	state, stateErr := humanize.ParseBytes(cmp.Or(c.StateSize, "0"))
	row, rowErr := humanize.ParseBytes(cmp.Or(c.RowSize, "0"))
	job.State = cost.State{Bytes: float64(state), RowBytes: float64(row)}
	switch {
	case stateErr != nil || rowErr != nil:
		return job, usageError("--state-size and --row-size need a size such as 2GB or 500B")
	case c.Disk != 0 && (c.Disk < 512 || c.Disk > 10240):
		return job, usageError("--disk must be between 512 and 10240")
	}
	return job, nil
}

// mirror returns the mirror that the flags describe, or nil.
func (c costCmd) mirror(ctx context.Context) (*cost.Mirror, error) {
	m := &cost.Mirror{Tables: float64(c.Tables), Busy: float64(c.BusyTables)}
	switch {
	case c.From != "":
		s, err := surveyDatabase(ctx, c.From, "cost", "cost")
		if err != nil {
			return nil, err
		}
		m.Tables, m.Bytes = float64(len(s.Tables)), float64(s.Size())
	case c.Size != "":
		bytes, err := humanize.ParseBytes(c.Size)
		if err != nil || (c.Tables == 0 && bytes > 0) {
			return nil, usageError("--size needs --tables, and a size such as 20GB")
		}
		m.Bytes = float64(bytes)
	case c.Tables == 0 && c.BusyTables > 0:
		return nil, usageError("--busy-tables needs --tables or --from")
	case c.Tables == 0:
		return nil, nil
	}
	return m, nil
}

// Run prints a job's estimated monthly cost.
func (c costCmd) Run(ctx context.Context, w io.Writer) error {
	if c.PerCPU <= 0 || c.Every < time.Minute || c.Checkpoint < 0 || min(c.Watch, c.Relist, c.MeasureFor) <= 0 {
		return errors.New("--per-cpu, --checkpoint, --list-every, --relist and --measure-for must be positive, " +
			"and --invoke-every must be at least 1m")
	}
	job, err := c.job()
	if err != nil {
		return err
	}
	var observed string
	if c.Arg != "" || c.Rate == nil {
		if observed, err = c.observe(ctx, &job); err != nil {
			return err
		}
	}
	var measured *cost.Requests
	if len(c.Metrics) > 0 {
		if measured, err = c.measure(ctx); err != nil {
			return err
		}
	}
	if job.Mirror, err = c.mirror(ctx); err != nil {
		return err
	}
	job.Postgres = job.Postgres || strings.HasPrefix(c.From, "postgres")
	if job.Mirror != nil || job.Postgres {
		job.Secrets = max(1, job.Secrets) // the URL of the database
		if describesFolder := job.Files != cost.Default().Files || job.Notifications; !describesFolder {
			job.Files = 0
		}
	}
	all := []estimate{
		{On: "lambda", DiskMB: job.Disk()},
		{On: "container"},
		{On: "ecs", Items: job.ECS()},
		{On: "kubernetes", Items: job.Kubernetes()},
	}
	// A job that does not fit a platform is not an error, because the other estimates still apply.
	if all[0].Items, err = job.Lambda(); err != nil {
		all[0].Cannot = err.Error()
	}
	if all[1].Items, err = job.Container(); err != nil {
		all[1].Cannot = err.Error()
	}
	var copyTime time.Duration
	if job.Mirror != nil {
		all[0].FirstCopy, copyTime = job.Mirror.FirstCopy()
	}
	var chosen []estimate
	for _, e := range all {
		e.Dollars = cost.Total(e.Items)
		if measured != nil {
			e.Measured, e.MeasuredDollars = measured, measured.Dollars()
		}
		if c.On == "" || c.On == e.On {
			chosen = append(chosen, e)
		}
	}
	if c.JSON {
		return json.NewEncoder(w).Encode(chosen)
	}
	if observed != "" {
		printWrapped(w, "", observed)
	}
	if err := printEstimates(w, chosen, copyTime); err != nil {
		return err
	}
	if measured != nil {
		printWrapped(w, "", fmt.Sprintf("Measured: %.1f reads and %.1f writes per second, which cost $%.2f a month.",
			measured.Reads, measured.Writes, measured.Dollars()))
	}
	if job.State.Bytes > 0 && job.Disk() > 512 && chosen[0].On == "lambda" {
		printWrapped(w, "", fmt.Sprintf("Assumes that the function has a disk of %.0f MB "+
			"(disk = %.0[1]f in Terraform), and that events change random rows.", job.Disk()))
	}
	excluded := "sources, sinks"
	if job.Mirror != nil {
		printWrapped(w, "", job.Mirror.Assumptions())
	}
	if job.Mirror != nil || job.Postgres {
		excluded = "the database"
	}
	if job.State.Bytes == 0 {
		excluded += ", large state (--state-size)"
	}
	_, err = fmt.Fprintf(w, "Excludes %s, data transfer and free tiers. See docs/operate/cost.md.\n", excluded)
	return err
}

// printEstimates prints a table of the line items. copyTime is the duration of a mirror's first
// copy.
func printEstimates(w io.Writer, estimates []estimate, copyTime time.Duration) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, e := range estimates {
		if e.Cannot != "" {
			fmt.Fprintf(t, "%s\t-\t%s\n", e.On, e.Cannot)
			continue
		}
		fmt.Fprintf(t, "%s\t$%.2f a month\t\n", e.On, e.Dollars)
		for _, i := range e.Items {
			fmt.Fprintf(t, "  %s\t$%.2f\t\n", i.Name, i.Dollars)
		}
		if e.FirstCopy > 0 {
			fmt.Fprintf(t, "  and once: the first copy\t$%.2f\tin about %s\n", e.FirstCopy,
				formatSeconds(copyTime.Seconds()))
		}
	}
	return t.Flush()
}
