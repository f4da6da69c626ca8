// Command sabot-bench measures Sabot's throughput, latency, cost and recovery time.
// docs/PERFORMANCE.md presents the main results, and bench/README.md lists the benchmarks.
//
// It is a separate program so that sabot links no benchmarks, test oracles or fake brokers. Most
// benchmarks measure child processes, which run this program's hidden commands.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/alecthomas/kong"

	_ "github.com/sabot-stream/sabot/internal/base/nosubstrait" // as in cmd/sabot
	_ "github.com/sabot-stream/sabot/internal/base/startheap"   // as in cmd/sabot
	"github.com/sabot-stream/sabot/internal/cli/command"
)

type cli struct {
	Choices    choicesCmd      `cmd:"" help:"Measure views over PostgreSQL, compared with a trigger, pg_ivm and REFRESH."`
	InPlace    inPlaceCmd      `cmd:"" help:"Measure a view that is kept current in its own database: the server's CPU time, and latencies."`
	Cliffs     cliffsCmd       `cmd:"" help:"Measure how the cost of ordinary views grows with their tables, and check them against DuckDB."`
	Cluster    clusterCmd      `cmd:"" help:"Measure a cluster: throughput, scaling, latency, request cost, recovery and pauses."`
	Compaction compactionCmd   `cmd:"" help:"Simulate an hour of snapshots and compactions, and report space, write and read amplification."`
	DBSP       dbspCmd         `cmd:"" name:"dbsp" help:"Measure views over change events, compared with Feldera's DBSP."`
	Edits      editsCmd        `cmd:"" help:"Measure adding a view over a stored table, compared with building it from the source."`
	Fresh      freshCmd        `cmd:"" help:"Measure the time from a commit in PostgreSQL to a fresh answer, for a running job and a function."`
	App        appCmd          `cmd:"" help:"Measure how much builds, copies and migrations delay the readers of an unrelated view."`
	Iceberg    icebergCmd      `cmd:"" help:"Measure appends to an Iceberg table, compared with Parquet files, and upserts into a large table."`
	Invoke     invokeCmd       `cmd:"" help:"Measure the reads of a function that applies a few changes to a large state, on a model of S3."`
	Kafka      kafkaCmd        `cmd:"" help:"Measure how fast a job reads Kafka topics, compared with the client alone."`
	Lookups    lookupsCmd      `cmd:"" help:"Measure lookups, COPY and many clients in the SQL server, compared with PostgreSQL."`
	Micro      microCmd        `cmd:"" help:"Measure the components of a job, each compared with a plain loop or map."`
	Nested     nestedCmd       `cmd:"" help:"Measure a job over nested JSON, compared with DuckDB."`
	Nexmark    nexmarkCmd      `cmd:"" help:"Measure the queries of the Nexmark benchmark, and check their results."`
	Files      nexmarkFilesCmd `cmd:"" name:"nexmark-files" help:"Write the events of the Nexmark benchmark to files, for examples/nexmark or another engine."`
	Resume     resumeCmd       `cmd:"" help:"Measure the time from start to first output with a large state, and the cost of checkpoints."`
	Setting    settingCmd      `cmd:"" name:"settings" help:"Measure the effect of the checkpoint interval, the partition count and TTLs."`
	Soak       soakCmd         `cmd:"" help:"Run a job with many checkpoints for a long time. Exit code 1 if its output is wrong or its bucket is damaged."`
	State      stateCmd        `cmd:"" help:"Measure a job whose state exceeds its memory limit."`
	TPCC       tpccCmd         `cmd:"" name:"tpcc" help:"Measure 13 reports over a PostgreSQL database with the transactions of TPC-C."`
	TPCH       tpchCmd         `cmd:"" name:"tpch" help:"Measure the queries of TPC-H, once and as views, compared with DuckDB."`
	Broker     brokerCmd       `cmd:"" hidden:"" help:"Run an in-memory Kafka broker until the standard input ends."`
	Case       caseCmd         `cmd:"" hidden:"" help:"Run one measurement in this process."`
	Query      queryCmd        `cmd:"" hidden:"" help:"Run one query of the Nexmark benchmark in this process."`
	Unnest     unnestCmd       `cmd:"" hidden:"" help:"Run the job over nested JSON in this process."`
	Statements statementsCmd   `cmd:"" hidden:"" help:"Run queries of TPC-H in this process."`
	Table      tableCmd        `cmd:"" hidden:"" help:"Run one job of the Iceberg benchmark in this process."`
	Script     scriptCmd       `cmd:"" hidden:"" help:"Run one job of the benchmark of edits in this process."`
	Serve      serveCmd        `cmd:"" hidden:"" help:"Run the SQL server of the benchmark of lookups in this process."`
	Job        jobCmd          `cmd:"" hidden:"" help:"Run a process of the measured job, in any role."`
}

// executable is the path of this program.
type executable string

func (e executable) command(name string) []string { return []string{string(e), name} }

func main() {
	parsed, code := command.Parse(&cli{}, os.Args[1:], os.Stdout, os.Stderr,
		kong.Name("sabot-bench"), kong.Description("Measures Sabot's speed, cost and recovery time."))
	if parsed == nil {
		os.Exit(code)
	}
	if err := run(parsed); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(parsed *kong.Context) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	ctx := context.Background()
	if !parsed.Selected().Hidden {
		// An interrupted benchmark must stop its child processes before it exits.
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
		defer stop()
	}
	parsed.BindTo(ctx, (*context.Context)(nil))
	return parsed.Run(executable(self))
}
