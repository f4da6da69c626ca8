package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	benchcluster "github.com/sabot-stream/sabot/bench/cluster"
	benchkafka "github.com/sabot-stream/sabot/bench/kafka"
	benchcompact "github.com/sabot-stream/sabot/bench/merges"
	benchmicro "github.com/sabot-stream/sabot/bench/micro"
	benchstate "github.com/sabot-stream/sabot/bench/state"
	"github.com/sabot-stream/sabot/internal/cli/amount"
)

type benchCmd struct {
	Cluster    benchClusterCmd    `cmd:"" help:"Measure a cluster: throughput, latency, requests and their price, recovery and pauses."`
	Compaction benchCompactionCmd `cmd:"" help:"Simulate an hour of cuts and compactions, and report space, bytes written and reads per lookup."`
	Kafka      benchKafkaCmd      `cmd:"" help:"Measure how fast a job reads Kafka topics, compared with the client alone."`
	Micro      benchMicroCmd      `cmd:"" help:"Measure the components of a job, each compared with a plain loop or map."`
	Nexmark    benchNexmarkCmd    `cmd:"" help:"Measure the queries of the Nexmark benchmark, and check their results."`
	Resume     benchResumeCmd     `cmd:"" help:"Measure the time from start to first output with a large state, and the cost of checkpoints."`
	Setting    benchSettingCmd    `cmd:"" name:"settings" help:"Measure the effect of settings that concern state."`
	Soak       benchSoakCmd       `cmd:"" help:"Run a job with many checkpoints for a long time. Exit code 1 if its output is wrong or its bucket is damaged."`
	State      benchStateCmd      `cmd:"" help:"Measure a job whose state exceeds its memory limit."`
	Broker     benchBrokerCmd     `cmd:"" hidden:"" help:"Run an in-memory Kafka broker until the standard input ends."`
	Case       benchCaseCmd       `cmd:"" hidden:"" help:"Run one measurement in this process."`
	Query      benchQueryCmd      `cmd:"" hidden:"" help:"Run one query of the Nexmark benchmark in this process."`
	Job        benchJobCmd        `cmd:"" hidden:"" help:"Run a process of the measured job, in any role."`
}

// benchFlags select the bucket and the form of the results.
type benchFlags struct {
	Bucket  string `help:"Empty bucket to use: a folder or URL (default: a temporary folder)." placeholder:"URL"`
	MinIO   string `name:"minio" help:"MinIO binary to start and to use as the bucket." placeholder:"PATH"`
	JSON    bool   `help:"Print one JSON object per result."`
	Verbose bool   `help:"Report progress on standard error."`
	Keep    bool   `help:"Keep the logs of all processes, and print their location."`
}

// options converts the flags to options.
func (f benchFlags) options(w io.Writer) (benchcluster.Options, error) {
	self, err := os.Executable()
	opt := benchcluster.Options{
		Program: []string{self, "bench", "job"},
		Bucket:  f.Bucket,
		MinIO:   f.MinIO,
		Figures: w,
		JSON:    f.JSON,
		Keep:    f.Keep,
	}
	if f.Verbose || f.Keep {
		opt.Progress = os.Stderr
	}
	return opt, err
}

// untilSignal returns a context that an interrupt cancels. All processes started by a benchmark
// end with it.
func untilSignal(ctx context.Context) (context.Context, context.CancelFunc) {
	return signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
}

type benchClusterCmd struct {
	benchFlags `embed:""`
	Quick      bool     `help:"Use short runs and little state, to check that the benchmark works."`
	Only       []string `help:"Parts to run: throughput, latency, requests, pauses (default: all)." placeholder:"PART"`
}

// Run runs the benchmark.
func (c benchClusterCmd) Run(ctx context.Context, w io.Writer) error {
	opt, err := c.options(w)
	if err != nil {
		return err
	}
	opt.Quick, opt.Only = c.Quick, c.Only
	ctx, stop := untilSignal(ctx)
	defer stop()
	return benchcluster.Run(ctx, opt)
}

type benchCompactionCmd struct {
	Cuts       int          `help:"Number of cuts, one per second of virtual time (default ${default})." default:"3600" placeholder:"N"`
	Rows       amount.Count `help:"Rows written per second (default ${default})." default:"2500" placeholder:"N"`
	Keys       amount.Count `help:"Number of updated keys (default ${default})." default:"500k" placeholder:"N"`
	Partitions int          `help:"Number of partitions (default ${default})." default:"8" placeholder:"N"`
	Lanes      int          `help:"Number of lanes (default ${default})." default:"2" placeholder:"N"`
	Throughput int64        `help:"MB per second that compactions read and write (default ${default})." default:"16" placeholder:"N"`
	Seed       uint64       `help:"Random seed; the same seed gives the same results (default ${default})." default:"1" placeholder:"N"`
	Only       []string     `help:"Workloads to run: uniform, zipf, expire, ttl (default: all)." placeholder:"NAME"`
	Quick      bool         `help:"Use 300 cuts of 500 rows and 50000 keys, to check that the benchmark works."`
	JSON       bool         `help:"Print one JSON object per result."`
}

// Run runs the simulation.
func (c benchCompactionCmd) Run(ctx context.Context, w io.Writer) error {
	ctx, stop := untilSignal(ctx)
	defer stop()
	o := benchcompact.Options{
		Snapshots:  c.Cuts,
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
	return benchcompact.Bench(ctx, o)
}

type benchKafkaCmd struct {
	Brokers []string `help:"Brokers of a running Kafka, in which topics bench-* are created (default: an in-memory broker)." placeholder:"HOST:PORT"`
	JSON    bool     `help:"Print one JSON object per result."`
	Quick   bool     `help:"Use fewer rounds and rows, to check that the benchmark works."`
	Only    []string `help:"Run only measurements whose names start with one of these prefixes (default: all)." placeholder:"PREFIX"`
}

// Run runs the benchmark.
func (c benchKafkaCmd) Run(ctx context.Context, w io.Writer) error {
	ctx, stop := untilSignal(ctx)
	defer stop()
	self, err := os.Executable()
	if err != nil {
		return err
	}
	return benchkafka.Run(ctx, benchkafka.Options{
		Options: benchmicro.Options{Only: c.Only, Quick: c.Quick, JSON: c.JSON, Figures: w},
		Brokers: c.Brokers,
		Program: []string{self, "bench", "broker"},
	})
}

type benchBrokerCmd struct{}

// Run runs the broker.
func (c benchBrokerCmd) Run(w io.Writer) error { return benchkafka.Serve(os.Stdin, w) }

type benchMicroCmd struct {
	JSON  bool     `help:"Print one JSON object per result."`
	Quick bool     `help:"Use fewer rounds, less state and short jobs, to check that the benchmark works."`
	Only  []string `help:"Run only measurements whose names start with one of these prefixes (default: all)." placeholder:"PREFIX"`
}

// Run runs the benchmark.
func (c benchMicroCmd) Run(ctx context.Context, w io.Writer) error {
	ctx, stop := untilSignal(ctx)
	defer stop()
	return benchmicro.Run(ctx, benchmicro.Options{Only: c.Only, Quick: c.Quick, JSON: c.JSON, Figures: w})
}

type benchSoakCmd struct {
	benchFlags `embed:""`
	Duration   time.Duration `help:"Duration of the run (default ${default})." default:"1h" placeholder:"DURATION"`
	Keys       amount.Count  `help:"Number of keys, a multiple of 8, with about 120 bytes of state each (default ${default})." default:"20k" placeholder:"N"`
}

// Run runs the soak test.
func (c benchSoakCmd) Run(ctx context.Context, w io.Writer) error {
	opt, err := c.options(w)
	if err != nil {
		return err
	}
	ctx, stop := untilSignal(ctx)
	defer stop()
	return benchcluster.Soak(ctx, opt, c.Duration, int64(c.Keys))
}

type benchResumeCmd struct {
	Sizes   []int64       `help:"Sizes of the state in MB, measured one after the other (default ${default})." default:"10,5000" placeholder:"N"`
	Value   int           `help:"Incompressible bytes of state per key (default ${default})." default:"1000" placeholder:"N"`
	Rows    amount.Count  `help:"Rows that each of the two splits returns per read after a start (default ${default}); 0: no limit." default:"100" placeholder:"N"`
	Starts  int           `help:"Number of starts for each size (default ${default})." default:"5" placeholder:"N"`
	Cuts    int           `help:"Number of checkpoints to measure with the largest state, each with changes to 1 % of the keys (default ${default}); 0: none." default:"5" placeholder:"N"`
	Every   time.Duration `name:"checkpoint" help:"Time between checkpoints (default ${default})." default:"1s" placeholder:"DURATION"`
	Memory  int           `help:"Memory limit in MiB while state is created and checkpoints are measured (default ${default})." default:"2048" placeholder:"N"`
	MinIO   string        `name:"minio" help:"MinIO binary to start and to use instead of a folder." placeholder:"PATH"`
	Latency time.Duration `help:"Latency to add to each request after a start (default ${default})." default:"0s" placeholder:"DURATION"`
	Folder  string        `help:"Folder for the state, which later runs with the same sizes reuse (default: a temporary folder)." placeholder:"FOLDER"`
	Profile string        `name:"cpuprofile" help:"Folder for CPU profiles, one for each start." placeholder:"FOLDER"`
	Quick   bool          `help:"Use little state, to check that the benchmark works."`
	JSON    bool          `help:"Print one JSON object per result."`
	Verbose bool          `help:"Report progress on standard error."`
}

// Run runs the benchmark.
func (c benchResumeCmd) Run(ctx context.Context, w io.Writer) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	opt := benchstate.LargeOptions{
		Program:   []string{self, "bench", "case"},
		Value:     c.Value,
		Memory:    int64(c.Memory) << 20,
		Starts:    c.Starts,
		Rows:      int(c.Rows),
		Every:     c.Every,
		Snapshots: c.Cuts,
		MinIO:     c.MinIO,
		Latency:   c.Latency,
		Folder:    c.Folder,
		Profile:   c.Profile,
		Figures:   w,
		JSON:      c.JSON,
		Told:      func(string, ...any) {},
	}
	if c.Quick {
		c.Sizes, opt.Starts, opt.Snapshots = []int64{1, 40}, 1, min(1, c.Cuts)
	}
	for _, mb := range c.Sizes {
		opt.Sizes = append(opt.Sizes, mb*1e6)
	}
	if c.Verbose {
		opt.Told = func(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }
	}
	ctx, stop := untilSignal(ctx)
	defer stop()
	return benchstate.BenchLarge(ctx, opt)
}

type benchStateCmd struct {
	Keys       amount.Count  `help:"Number of keys, even, with about 100 bytes of state in memory each (default ${default})." default:"4194304" placeholder:"N"`
	Rows       amount.Count  `help:"Number of rows of each run, even (default ${default})." default:"8M" placeholder:"N"`
	Memory     int           `help:"Memory limit in MiB of the constrained run (default ${default})." default:"128" placeholder:"N"`
	Checkpoint time.Duration `help:"Time between checkpoints (default ${default})." default:"1s" placeholder:"DURATION"`
	Profile    string        `name:"cpuprofile" help:"Folder for CPU profiles, one for each run." placeholder:"FOLDER"`
	JSON       bool          `help:"Print one JSON object per result."`
}

// Run runs the benchmark.
func (c benchStateCmd) Run(ctx context.Context, w io.Writer) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	ctx, stop := untilSignal(ctx)
	defer stop()
	return benchstate.Bench(ctx, benchstate.Options{
		Program: []string{self, "bench", "case"},
		Keys:    int64(c.Keys),
		Rows:    int64(c.Rows),
		Memory:  int64(c.Memory) << 20,
		Every:   c.Checkpoint,
		Profile: c.Profile,
		Figures: w,
		JSON:    c.JSON,
	})
}

type benchSettingCmd struct {
	Keys amount.Count `help:"Number of keys, even, with about 100 bytes of state in memory each (default ${default})." default:"1M" placeholder:"N"`
	Rows amount.Count `help:"Number of rows of each run, even (default ${default})." default:"10M" placeholder:"N"`
	JSON bool         `help:"Print one JSON object per result."`
}

// Run runs the benchmark.
func (c benchSettingCmd) Run(ctx context.Context, w io.Writer) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	ctx, stop := untilSignal(ctx)
	defer stop()
	return benchstate.BenchSettings(ctx, benchstate.Options{Program: []string{self, "bench", "case"}, Keys: int64(c.Keys),
		Rows: int64(c.Rows), Figures: w, JSON: c.JSON})
}

type benchCaseCmd struct {
	Case string `arg:"" help:"Measurement to run, as JSON."`
}

// Run runs the measurement.
func (c benchCaseCmd) Run(ctx context.Context, w io.Writer) error {
	return benchstate.RunCase(ctx, c.Case, w)
}

// benchJobCmd passes all its flags on: they are those of every job's binary.
type benchJobCmd struct {
	Args []string `arg:"" optional:"" passthrough:"all"`
}

// Run runs the job and exits.
func (c benchJobCmd) Run() error {
	os.Args = append([]string{"sabot bench job"}, c.Args...)
	benchcluster.Main()
	return nil
}
