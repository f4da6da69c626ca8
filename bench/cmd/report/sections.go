package main

// A section is one command, whose figures are recorded together. Commands run in the root of the
// repository after make bench-programs, and print each report.Figure as a line of JSON.
type section struct {
	name    string
	command string
	smoke   string // flags that -smoke appends
}

const (
	flink   = "bin/bench-flink -json "
	tpch    = "bin/sabot-bench tpch --json --duckdb .tools/duckdb "
	kafka   = "bin/sabot-bench kafka --json "
	cluster = "bin/sabot-bench cluster --json "
)

// onRequest lists the sections that run only if they are named, because they take long or need a server.
var onRequest = []string{"iceberg", "edits", "checkpoints", "choices", "in-place"}

// sections are sized so that a default run takes about an hour on two cores.
var sections = []section{
	// Each job takes Sabot at least five seconds.
	{"flink-heavy", flink + "-queries q18,q19,q20 -events 4M", "-events 100k"},
	{"flink-light", flink + "-queries q1,q4,q14,q21 -events 14M", "-events 100k"},
	{"tpch", tpch + "--scale 1 --no-views --runs 3", "--scale 0.01"},
	{"views", tpch + "--scale 0.25 --no-once", "--scale 0.01"},
	{"dbsp", "bin/sabot-bench dbsp --json --duckdb .tools/duckdb --events 2M", "--events 10k"},
	// PGHOST, PGPORT and PGUSER select the server.
	{"choices", "bin/sabot-bench choices --json --postgres postgres:///postgres", "--orders 5000 --updates 100"},
	{"in-place", "bin/sabot-bench in-place --json --postgres postgres:///postgres", "--orders 5000 --period 1s"},
	{"cliffs", "bin/sabot-bench cliffs --json --duckdb .tools/duckdb", "--rows 10k"},
	{"nested", "bin/sabot-bench nested --json --duckdb .tools/duckdb", "--events 10000"},
	// For latency, --quick only reduces the number of rounds to three.
	{"kafka-latency", kafka + "--only kafka.committed,kafka.immediate --quick", ""},
	{"kafka-models", kafka + "--only kafka.s3,kafka.express --quick", ""},
	{"kafka-throughput", kafka + "--only kafka.json.window", "--quick"},
	{"scaling", cluster + "--only lanes,speedup,bill", "--quick"},
	{"pauses", cluster + "--only pauses --minio .tools/minio", "--quick"},
	{"requests", cluster + "--only requests --minio .tools/minio", "--quick"},
	{"fanout", "env SABOT_TIER=full bin/bench-fanout -test.run TestSpeedup", ""},
	{"state", "bin/sabot-bench state --json --rows 6M --memory 224", "--keys 100k --rows 200k"},
	{"resume", "bin/sabot-bench resume --json --sizes 10,1000 --starts 3 --cuts 0", "--quick"},
	{"checkpoints", "bin/sabot-bench resume --json --sizes 10000 --starts 1 --cuts 1", "--quick"},
	{"pebble", "bin/bench-pebble -json", "-quick"},
	{"edits", "bin/sabot-bench edits --json", "--rows 100000"},
	{"iceberg", "bin/sabot-bench iceberg --json", "--appends 100000 --rows 100000 --upserts 1000"},
}
