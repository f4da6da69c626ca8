package jobcmd

import (
	"log/slog"
	"time"

	"github.com/alecthomas/kong"

	"github.com/sabot-stream/sabot/internal/cli/amount"
)

// Flags are the engine's flags. They control execution and never change results.
//
// The tag "commands" lists the commands that read a flag; without it, all do. The tag "action"
// marks a one-time action, which only a command line can ask for.
type Flags struct {
	Bucket         string          `help:"Bucket for state and checkpoints: a folder or URL (default ${default})." default:".sabot" placeholder:"URL"`
	As             string          `help:"Override the job's name. Required to run a clone." placeholder:"JOB"`
	Fresh          bool            `commands:"run plan check repair" action:"" env:"-" help:"Start over with empty state. Asks before it deletes published output, or state whose input may have expired."`
	Yes            bool            `commands:"run coordinator replay repair recover rm" help:"Do not ask before deleting state or published output."`
	ExistingOutput string          `commands:"run coordinator replay plan check repair" consent:"" help:"Policy for a folder, table or topic that another run or job owns: refuse to start, adopt it and keep its rows, or take it over and replace its files. For a table or compacted topic with a key, adopt keeps its rows after --fresh or a restore, and replace deletes them when a run begins. Both also accept a table or topic that has been replaced or restored." enum:"refuse,adopt,replace" default:"refuse"`
	AllowStateLoss bool            `commands:"run coordinator replay plan check repair" consent:"" help:"Resume a changed job even if that drops state or input positions. By default, the job lists the losses and exits."`
	NoSelfHealing  bool            `commands:"run coordinator worker replay plan check" help:"Stop instead of copying tables again after a lost log or damaged state, and instead of setting aside a result that a source has failed or that cannot be built again."`
	Resnapshot     []string        `commands:"run plan check repair" action:"" env:"-" help:"Take a new snapshot of a captured table and correct the results, for example if sabot verify finds a difference. May be repeated." placeholder:"TABLE"`
	Rebuild        []string        `commands:"run plan check repair" action:"" env:"-" help:"Build a materialized view or a failed result again. The view gets a new plan, so it may share the indexes of newer views. May be repeated." placeholder:"VIEW"`
	Claim          bool            `commands:"run plan check repair rm" action:"" env:"-" help:"Take over the replication slots and other objects that seem to belong to another copy of the job, as after its bucket has been moved."`
	Forget         []string        `commands:"run plan check repair rm" action:"" env:"-" help:"Stop keeping track of an object in another system that the job cannot remove. May be repeated." placeholder:"NAME"`
	UntilIdle      bool            `commands:"run coordinator worker replay plan check" help:"Read the available input, publish all final results, then stop. There is no time limit while the job makes progress. Incomplete windows stay open for the next run."`
	Relist         time.Duration   `commands:"run coordinator replay" help:"For functions that receive S3 notifications: list watched S3 folders in full only this often." placeholder:"DURATION"`
	Drain          bool            `commands:"run plan check" help:"Read no new input: process and publish everything committed, then stop. A changed job can then resume."`
	Checkpoint     time.Duration   `commands:"run coordinator replay" help:"Checkpoint interval (default 1s; in a large cluster, 1s for every eight workers). It grows while the job is behind." placeholder:"DURATION"`
	MinCheckpoint  time.Duration   `commands:"run coordinator replay" help:"Shortest time between the checkpoints that fresh reads request ahead of the interval (default: no limit)." placeholder:"DURATION"`
	Partitions     int             `commands:"run coordinator replay plan check" help:"Number of keyed partitions of a new run (default 1024). A resumed run keeps its partition count." placeholder:"N"`
	Retain         int             `commands:"run coordinator replay" help:"Number of earlier checkpoints to retain as restore points (default ${default}); 0: none." default:"3" placeholder:"N"`
	RetainEvery    time.Duration   `commands:"run coordinator replay" help:"Time between retained checkpoints (default ${default})." default:"5m" placeholder:"DURATION"`
	Lanes          int             `commands:"run coordinator worker replay" help:"Number of goroutines per stage (default: one per CPU, or fewer if --memory is low)." placeholder:"N"`
	Rate           amount.Count    `commands:"run worker replay verify" help:"Maximum number of rows to read per second, such as 500 or 10k; 0: no limit." default:"0" placeholder:"ROWS"`
	DisableRule    []string        `commands:"run coordinator worker replay plan check preview" help:"Turn off an optimization that the plan command lists. Results do not change." placeholder:"RULE"`
	Lease          time.Duration   `commands:"run coordinator replay" help:"Leader lease: how long an unresponsive process keeps the job before failover (default ${default})." default:"5s" placeholder:"DURATION"`
	TakeOver       bool            `commands:"run coordinator replay" help:"Take the job over from the process that is running it."`
	Wait           bool            `commands:"run replay" help:"If another process is running the job, wait as a standby instead of exiting."`
	OnBadRecord    string          `commands:"run worker replay" help:"Policy for bad records: continue (and write them to the dead letters) or fail." enum:"continue,fail" default:"continue"`
	MaxBad         percentage      `commands:"run coordinator replay" help:"Stop if more than ten of the recent records of a source or operator are bad or late, and exceed this percentage (default 10%, or as set by the job); 100%: never stop." placeholder:"PERCENT"`
	HTTP           string          `commands:"run coordinator worker replay healthcheck" help:"Listen address for the web UI, /metrics, /livez, /readyz and, on a coordinator, /v1/scaling (default: none)." placeholder:"HOST:PORT"`
	HTTPTokenFile  string          `commands:"run coordinator worker replay" name:"http-token-file" help:"File with the bearer token for all HTTP endpoints except /livez, /readyz and /startupz (default: the token itself in $SABOT_HTTP_TOKEN)." placeholder:"FILE"`
	Pprof          bool            `commands:"run coordinator worker replay" help:"Also serve /debug/pprof at the --http address."`
	Traces         string          `commands:"run coordinator worker replay" help:"OpenTelemetry collector for checkpoint and bucket request traces, such as http://localhost:4318 (default: none)." placeholder:"URL"`
	Memory         memorySize      `commands:"run coordinator worker replay" help:"Memory limit of the process, which should be at least 256MiB. Up to 30% of it caches state; other state is read from the bucket on demand. 0 means no limit (default: two thirds of the container's or machine's memory)." default:"auto" placeholder:"SIZE"`
	CacheDir       string          `commands:"run worker replay" help:"Folder of the disk cache for state (default: sabot in the user's cache folder, or no cache if the bucket is local)." placeholder:"DIR"`
	CacheSize      byteSize        `commands:"run worker replay" help:"Size limit of the disk cache, such as 20GiB (default: 10GiB, but at most a quarter of the free space); 0: no cache." default:"auto" placeholder:"SIZE"`
	LogLevel       slog.Level      `commands:"run coordinator worker replay plan check preview verify" help:"Minimum log level: debug, info, warn or error." default:"warn"`
	LogFormat      string          `commands:"run coordinator worker replay plan check preview verify" help:"Format of log messages: text or json." enum:"text,json" default:"text"`
	FetchFile      []string        `help:"Before loading the job, copy an object or an environment variable to a file, as in /tmp/ca.pem=s3://bucket/ca.pem or /tmp/key.pem=env:KEY. May be repeated." placeholder:"PATH=URL"`
	Config         kong.ConfigFlag `help:"YAML file that maps flag names to values." placeholder:"FILE"`
}

// MemoryLimit returns --memory in bytes, or 0 for none. auto is set if the machine determines it.
func (f Flags) MemoryLimit() (bytes int64, auto bool) {
	return max(0, int64(f.Memory)), f.Memory == memorySize(autoSize)
}

// CacheLimit returns --cache-size as in run.Options: 0 selects the default, and -1 disables the
// cache.
func (f Flags) CacheLimit() int64 {
	switch f.CacheSize {
	case autoSize:
		return 0
	case 0:
		return -1
	}
	return int64(f.CacheSize)
}
