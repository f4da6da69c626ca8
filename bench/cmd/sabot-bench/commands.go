package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/sabot-stream/sabot/bench/parts/cluster"
	"github.com/sabot-stream/sabot/bench/parts/edits"
	"github.com/sabot-stream/sabot/bench/parts/freshreads"
	"github.com/sabot-stream/sabot/bench/parts/invoke"
	"github.com/sabot-stream/sabot/bench/parts/kafka"
	"github.com/sabot-stream/sabot/bench/parts/lake"
	"github.com/sabot-stream/sabot/bench/parts/lookups"
	"github.com/sabot-stream/sabot/bench/parts/merges"
	"github.com/sabot-stream/sabot/bench/parts/micro"
	"github.com/sabot-stream/sabot/bench/parts/state"
	"github.com/sabot-stream/sabot/bench/peers/dbsp"
	"github.com/sabot-stream/sabot/bench/workloads/cliffs"
	"github.com/sabot-stream/sabot/bench/workloads/nested"
	"github.com/sabot-stream/sabot/bench/workloads/nexmark"
	"github.com/sabot-stream/sabot/bench/workloads/tpcc"
	"github.com/sabot-stream/sabot/bench/workloads/tpch"
	"github.com/sabot-stream/sabot/internal/cli/amount"
)

type clusterCmd struct {
	cluster.Options `embed:""`
	Quick           bool     `help:"Use short runs and little state, as a smoke test."`
	Only            []string `help:"Parts to run: throughput, latency, requests, pauses, speedup, cpu, shuffle-latency, immediate-latency, manifest, recovery (default: all)." placeholder:"PART"`
}

func (c clusterCmd) Run(ctx context.Context, w io.Writer, self executable) error {
	c.Program, c.Figures = self.command("job"), w
	c.Options.Quick, c.Options.Only = c.Quick, c.Only
	return cluster.Run(ctx, c.Options)
}

type compactionCmd struct {
	Snapshots  int          `name:"cuts" help:"Number of snapshots, one per second of virtual time (default ${default})." default:"3600" placeholder:"N"`
	Rows       amount.Count `help:"Rows written per second (default ${default})." default:"2500" placeholder:"N"`
	Keys       amount.Count `help:"Number of updated keys (default ${default})." default:"500k" placeholder:"N"`
	Partitions int          `help:"Number of partitions (default ${default})." default:"8" placeholder:"N"`
	Lanes      int          `help:"Number of lanes (default ${default})." default:"2" placeholder:"N"`
	Throughput int64        `help:"MB per second that compactions read and write (default ${default})." default:"16" placeholder:"N"`
	Seed       uint64       `help:"Random seed; the same seed gives the same results (default ${default})." default:"1" placeholder:"N"`
	Only       []string     `help:"Workloads to run: uniform, zipf, expire, ttl (default: all)." placeholder:"NAME"`
	Quick      bool         `help:"Use 300 snapshots of 500 rows and 50000 keys, as a smoke test."`
	JSON       bool         `help:"Print one JSON object per result."`
}

func (c compactionCmd) Run(ctx context.Context, w io.Writer) error {
	o := merges.Options{
		Snapshots:  c.Snapshots,
		Rows:       int(c.Rows),
		Keys:       int64(c.Keys),
		Partitions: c.Partitions,
		Lanes:      c.Lanes,
		Throughput: c.Throughput * 1e6,
		Seed:       c.Seed,
		Only:       c.Only,
		Figures:    w,
		JSON:       c.JSON,
	}
	if c.Quick {
		o.Snapshots, o.Rows, o.Keys = 300, 500, 50_000
	}
	return merges.Bench(ctx, o)
}

type kafkaCmd struct {
	kafka.Options `embed:""`
}

func (c kafkaCmd) Run(ctx context.Context, w io.Writer, self executable) error {
	c.Program, c.Figures = self.command("broker"), w
	return kafka.Run(ctx, c.Options)
}

type brokerCmd struct{}

func (c brokerCmd) Run(w io.Writer) error { return kafka.Serve(os.Stdin, w) }

type microCmd struct {
	micro.Options `embed:""`
}

func (c microCmd) Run(ctx context.Context, w io.Writer) error {
	c.Figures = w
	return micro.Run(ctx, c.Options)
}

type soakCmd struct {
	cluster.Options `embed:""`
	Duration        time.Duration `help:"Duration of the run (default ${default})." default:"1h" placeholder:"DURATION"`
	Keys            amount.Count  `help:"Number of keys, a multiple of 8, with about 120 bytes of state each (default ${default})." default:"20k" placeholder:"N"`
}

func (c soakCmd) Run(ctx context.Context, w io.Writer, self executable) error {
	c.Program, c.Figures = self.command("job"), w
	return cluster.Soak(ctx, c.Options, c.Duration, int64(c.Keys))
}

type resumeCmd struct {
	Sizes     []int64       `help:"Sizes of the state in MB, measured one after the other (default ${default})." default:"10,5000" placeholder:"N"`
	Value     int           `help:"Incompressible bytes of state per key (default ${default})." default:"1000" placeholder:"N"`
	Rows      amount.Count  `help:"Rows that each of the two splits returns per read after a start (default ${default}); 0: no limit." default:"100" placeholder:"N"`
	Starts    int           `help:"Number of starts for each size (default ${default})." default:"5" placeholder:"N"`
	Snapshots int           `name:"cuts" help:"Number of checkpoints to measure with the largest state, each with changes to 1 % of the keys, after one with all keys (default ${default}); 0: none." default:"5" placeholder:"N"`
	Every     time.Duration `name:"checkpoint" help:"Checkpoint interval (default ${default})." default:"1s" placeholder:"DURATION"`
	Memory    int           `help:"Memory limit in MiB while state is created and checkpoints are measured (default ${default})." default:"2048" placeholder:"N"`
	MinIO     string        `name:"minio" help:"MinIO binary to start and to use instead of a folder." placeholder:"PATH"`
	Local     bool          `help:"Do not impose the latency and bandwidth of S3."`
	Folder    string        `help:"Folder for the state, which later runs with the same sizes reuse (default: a temporary folder)." placeholder:"FOLDER"`
	Profile   string        `name:"cpuprofile" help:"Folder for CPU profiles, one for each start." placeholder:"FOLDER"`
	Quick     bool          `help:"Use little state, as a smoke test."`
	JSON      bool          `help:"Print one JSON object per result."`
	Verbose   bool          `help:"Report progress on standard error."`
}

func (c resumeCmd) Run(ctx context.Context, w io.Writer, self executable) error {
	opt := state.LargeOptions{
		Program:   self.command("case"),
		Value:     c.Value,
		Memory:    int64(c.Memory) << 20,
		Starts:    c.Starts,
		Rows:      int(c.Rows),
		Interval:  c.Every,
		Snapshots: c.Snapshots,
		MinIO:     c.MinIO,
		Local:     c.Local,
		Folder:    c.Folder,
		Profile:   c.Profile,
		Figures:   w,
		JSON:      c.JSON,
		Logf:      func(string, ...any) {},
	}
	if c.Quick {
		c.Sizes, opt.Starts, opt.Snapshots = []int64{1, 40}, 1, min(1, c.Snapshots)
	}
	for _, mb := range c.Sizes {
		opt.Sizes = append(opt.Sizes, mb*1e6)
	}
	if c.Verbose {
		opt.Logf = func(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }
	}
	return state.BenchLarge(ctx, opt)
}

type stateCmd struct {
	Keys       amount.Count  `help:"Number of keys, even, with about 100 bytes of state in memory each (default ${default})." default:"4194304" placeholder:"N"`
	Rows       amount.Count  `help:"Number of rows of each run, even (default ${default})." default:"8M" placeholder:"N"`
	Memory     int           `help:"Memory limit in MiB of the constrained run (default ${default})." default:"128" placeholder:"N"`
	Checkpoint time.Duration `help:"Checkpoint interval (default ${default})." default:"1s" placeholder:"DURATION"`
	Profile    string        `name:"cpuprofile" help:"Folder for CPU profiles, one for each run." placeholder:"FOLDER"`
	JSON       bool          `help:"Print one JSON object per result."`
}

func (c stateCmd) Run(ctx context.Context, w io.Writer, self executable) error {
	return state.Bench(ctx, state.Options{
		Program:  self.command("case"),
		Keys:     int64(c.Keys),
		Rows:     int64(c.Rows),
		Memory:   int64(c.Memory) << 20,
		Interval: c.Checkpoint,
		Profile:  c.Profile,
		Figures:  w,
		JSON:     c.JSON,
	})
}

type settingCmd struct {
	Keys amount.Count `help:"Number of keys, even, with about 100 bytes of state in memory each (default ${default})." default:"1M" placeholder:"N"`
	Rows amount.Count `help:"Number of rows of each run, even (default ${default})." default:"10M" placeholder:"N"`
	JSON bool         `help:"Print one JSON object per result."`
}

func (c settingCmd) Run(ctx context.Context, w io.Writer, self executable) error {
	return state.BenchSettings(ctx, state.Options{Program: self.command("case"), Keys: int64(c.Keys),
		Rows: int64(c.Rows), Figures: w, JSON: c.JSON})
}

type caseCmd struct {
	Case string `arg:"" help:"Measurement to run, as JSON."`
}

func (c caseCmd) Run(ctx context.Context, w io.Writer) error {
	return state.RunCase(ctx, c.Case, w)
}

// jobCmd forwards its arguments to the parser in package run.
type jobCmd struct {
	Args []string `arg:"" optional:"" passthrough:"all"`
}

// Run runs the job and exits.
func (c jobCmd) Run() error {
	os.Args = append([]string{"sabot-bench job"}, c.Args...)
	cluster.Main()
	return nil
}

type nexmarkCmd struct {
	nexmark.Options `embed:""`
}

func (c nexmarkCmd) Run(ctx context.Context, w io.Writer, self executable) error {
	c.Program, c.Figures = self.command("query"), w
	return nexmark.Bench(ctx, c.Options)
}

type queryCmd struct {
	Query string `arg:"" help:"Query to run, as JSON."`
}

func (c queryCmd) Run(ctx context.Context, w io.Writer) error {
	return nexmark.RunMeasured(ctx, c.Query, w)
}

type nestedCmd struct {
	nested.Options `embed:""`
}

func (c nestedCmd) Run(ctx context.Context, w io.Writer, self executable) error {
	return nested.Bench(ctx, c.Options, self.command("unnest"), w)
}

type cliffsCmd struct {
	cliffs.Options `embed:""`
}

func (c cliffsCmd) Run(ctx context.Context, w io.Writer) error {
	return cliffs.Bench(ctx, c.Options, w)
}

type dbspCmd struct {
	dbsp.Options `embed:""`
}

func (c dbspCmd) Run(ctx context.Context, w io.Writer) error { return dbsp.Bench(ctx, c.Options, w) }

type invokeCmd struct {
	invoke.Options `embed:""`
}

func (c invokeCmd) Run(ctx context.Context, w io.Writer) error {
	return invoke.Bench(ctx, c.Options, w)
}

type editsCmd struct {
	edits.Options `embed:""`
}

func (c editsCmd) Run(ctx context.Context, w io.Writer, self executable) error {
	return edits.Bench(ctx, c.Options, self.command("script"), w)
}

type scriptCmd struct {
	Request string `arg:"" help:"The job, as JSON."`
}

func (c scriptCmd) Run(ctx context.Context, w io.Writer) error {
	return edits.RunMeasured(ctx, c.Request, w)
}

type icebergCmd struct {
	lake.Options `embed:""`
}

func (c icebergCmd) Run(ctx context.Context, w io.Writer, self executable) error {
	return lake.Bench(ctx, c.Options, self.command("table"), w)
}

type tableCmd struct {
	Request string `arg:"" help:"The job, as JSON."`
}

func (c tableCmd) Run(ctx context.Context, w io.Writer) error {
	return lake.RunMeasured(ctx, c.Request, w)
}

type lookupsCmd struct {
	lookups.Options `embed:""`
}

func (c lookupsCmd) Run(ctx context.Context, w io.Writer, self executable) error {
	return lookups.Bench(ctx, c.Options, self.command("serve"), w)
}

type serveCmd struct {
	Request string `arg:"" help:"The bucket, as JSON."`
}

func (c serveCmd) Run(ctx context.Context, w io.Writer) error {
	return lookups.Serve(ctx, c.Request, os.Stdin, w)
}

type freshCmd struct {
	freshreads.Options `embed:""`
}

func (c freshCmd) Run(ctx context.Context, w io.Writer) error {
	return freshreads.Bench(ctx, c.Options, w)
}

type appCmd struct {
	freshreads.Application `embed:""`
}

func (c appCmd) Run(ctx context.Context, w io.Writer, self executable) error {
	return c.Bench(ctx, self.command("serve"), w)
}

type choicesCmd struct {
	freshreads.Choices `embed:""`
}

func (c choicesCmd) Run(ctx context.Context, w io.Writer) error { return c.Bench(ctx, w) }

type inPlaceCmd struct {
	freshreads.InPlace `embed:""`
}

func (c inPlaceCmd) Run(ctx context.Context, w io.Writer) error { return c.Bench(ctx, w) }

type tpccCmd struct {
	tpcc.Options `embed:""`
}

func (c tpccCmd) Run(ctx context.Context, w io.Writer) error { return tpcc.Bench(ctx, c.Options, w) }

type tpchCmd struct {
	tpch.Options `embed:""`
}

func (c tpchCmd) Run(ctx context.Context, w io.Writer, self executable) error {
	return tpch.Bench(ctx, c.Options, self.command("statements"), w)
}

type statementsCmd struct {
	Request string `arg:"" help:"The tables and queries, as JSON."`
}

func (c statementsCmd) Run(ctx context.Context, w io.Writer) error {
	return tpch.RunMeasured(ctx, c.Request, w)
}

type unnestCmd struct {
	Request string `arg:"" help:"Paths of the job, as JSON."`
}

func (c unnestCmd) Run(ctx context.Context, w io.Writer) error {
	return nested.RunMeasured(ctx, c.Request, w)
}
