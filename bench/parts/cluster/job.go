package cluster

import (
	"hash/crc32"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/datagen"
	"github.com/sabot-stream/sabot/run"
)

// Params configures the benchmark job, which stores Value bytes per key and emits one in Emit rows.
type Params struct {
	Kind      string  `help:"Job to run." enum:"latest,visits,input,sessions,sql" default:"latest"`
	Files     string  `help:"Folder that the input job writes and the sessions or sql job reads." placeholder:"FOLDER"`
	Query     string  `help:"View of the sql job." enum:"sum,distinct,join,star" default:"star"`
	IdleViews int     `help:"Further views of the sql job, which get no sales."`
	Rows      int64   `help:"Number of rows; 0: unbounded." default:"0"`
	Keys      int64   `help:"Number of keys, a multiple of 8." default:"10000"`
	Value     int     `help:"Bytes of state for each key." default:"100"`
	Pace      float64 `help:"Rows per second; may change between restarts." default:"1000"`
	Emit      int64   `help:"Emit one in this many rows." default:"1"`
	Windows   bool    `help:"Count the rows of each key in windows as well."`
	Timers    bool    `help:"Set two timers for each row, one on each clock."`
	Immediate bool    `help:"Write the rows at once, instead of after their checkpoint."`
	Start     int64   `help:"Event time of the first row, in seconds since 1970." default:"1767225600"`
	Samples   string  `help:"Folder in which the sinks record their rows." placeholder:"FOLDER"`
}

const (
	splits = 8
	step   = time.Millisecond // event time between two rows
	window = 10 * time.Second
	delay  = 20 * time.Second // time between a row and its timers
)

// source returns the row generator. The key count is a multiple of the split count, so each key's
// rows are in a single split and arrive in order.
func (p Params) source() datagen.Source {
	return datagen.Source{Rows: p.Rows, Splits: splits, Rate: p.Pace, Start: time.Unix(p.Start, 0).UTC(), Step: step}
}

type sourceRow struct {
	Row     int64
	At      time.Time
	Value   int64
	Created time.Time
}

type keyedRow struct {
	Row     int64
	At      time.Time
	Value   int64
	Created time.Time
	UserKey int64 // key
}

// outputRow carries a row's sequence number within its key and a digest of the key's previous
// state, so that lost or duplicated updates are detectable.
type outputRow struct {
	Row     int64
	Created time.Time
	Nth     int64
	Before  int64
}

type windowRow struct {
	UserKey                int64
	WindowStart, WindowEnd time.Time
	Count, Value           int64
}

// Main runs Job in the role that the command line selects, and exits.
func Main() { run.Main(Job, run.About[Params]("The job that sabot-bench measures.")) }

// Job builds the job that p.Kind selects.
func Job(p Params) *sabot.Job {
	job := sabot.NewJob("bench")
	switch p.Kind {
	case "sql":
		return p.sqlJob()
	case "visits":
		p.visits(job)
	case "input":
		p.input(job)
	case "sessions":
		p.sessions(job)
	default:
		p.latestRows(job, p.source())
	}
	return job
}

// latestRows builds the default job: a generator, one shuffle, a process function and optional
// windows.
func (p Params) latestRows(job *sabot.Job, source connectors.Source) {
	at := sabot.EventTime("at", sabot.Ordered()) // generated times may run ahead of the clock
	keyed := sabot.Map(job.Source("rows", source, at), "key", func(m sourceRow) (keyedRow, error) {
		return keyedRow{m.Row, m.At, m.Value, m.Created, m.Row % p.Keys}, nil
	}).KeyBy("user_key")
	rows, seen := sabot.Process(keyed, "latest", p.latest), sampler[outputRow]{folder: p.Samples, line: outputRow.line}
	if p.Immediate {
		rows.Immediate("seen", seen)
	} else {
		rows.Sink("seen", seen)
	}
	if p.Windows {
		keyed.Window(sabot.Tumbling(window)).Aggregate("counts", sabot.Count().As("count"),
			sabot.Sum("value").As("value")).
			Sink("counted", sampler[windowRow]{folder: p.Samples, line: windowRow.line})
	}
}

// latest stores Value bytes per key, derived from the key's last row.
func (p Params) latest(proc *sabot.Proc[int64, keyedRow, outputRow]) {
	nth := sabot.NewValue[int64](proc, "nth")
	kept := sabot.NewValue[string](proc, "kept")
	buf := make([]byte, p.Value)
	var wall, event *sabot.Timer
	if p.Timers {
		nothing := func(time.Time) error { return nil }
		wall, event = proc.Timer("wall", sabot.ByProcessingTime, nothing), proc.Timer("event", sabot.ByEventTime,
			nothing)
	}
	proc.OnRow(func(v keyedRow) error {
		if p.Timers {
			wall.Set(time.Now().Add(delay))
			event.Set(v.At.Add(delay))
		}
		n, _ := nth.Get()
		if v.Row%p.Emit == 0 {
			before, _ := kept.Get()
			proc.Emit(outputRow{v.Row, v.Created, n + 1, digest(before)})
		}
		nth.Put(n + 1)
		fill(buf, v.Row)
		kept.Put(string(buf))
		return nil
	})
}

// fill fills buf with poorly compressible characters from an xorshift generator seeded by row.
func fill(buf []byte, row int64) {
	const letters = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz-_"
	h := uint64(row)*0x9e3779b97f4a7c15 + 1
	for i := 0; i < len(buf); {
		h ^= h << 13
		h ^= h >> 7
		h ^= h << 17
		for x := h; i < len(buf) && x != 0; x >>= 6 {
			buf[i] = letters[x&63]
			i++
		}
	}
}

// digest returns a checksum of s, which is 0 for the empty string.
func digest(s string) int64 { return int64(crc32.ChecksumIEEE([]byte(s))) }
