package cluster

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/datagen"
	"github.com/sabot-stream/sabot/connectors/file"
)

const (
	visitSplits = 16
	inputFiles  = 8
	// With these, a session has about 30 rows, as in Nexmark's q11.
	keysPerFile = 1000
	sessionGap  = 35 * time.Millisecond
	visitStep   = 10 * time.Microsecond
)

type visit struct {
	Value   int64
	Payload string
}

type visitCount struct{ N int64 }

// visitSource generates rows of about 60 bytes.
func (p Params) visitSource() datagen.Source {
	return datagen.Source{Keys: p.Keys, Bytes: 32, Start: time.Unix(p.Start, 0).UTC(), Step: visitStep}
}

// visits counts the rows of each key and keeps the last payload. Reading costs almost nothing and
// rows cannot be pre-aggregated, so the shuffle weighs as much as it can.
func (p Params) visits(job *sabot.Job) {
	source := p.visitSource()
	source.Splits, source.Rate = visitSplits, p.Pace
	keyed := job.Source("rows", source, sabot.EventTime("at", sabot.Ordered())).KeyBy("key")
	sabot.Process(keyed, "visits", func(proc *sabot.Proc[int64, visit, visitCount]) {
		count, last := sabot.NewValue[int64](proc, "count"), sabot.NewValue[string](proc, "last")
		proc.OnRow(func(v visit) error {
			n, _ := count.Get()
			count.Put(n + 1)
			last.Put(v.Payload)
			if n%100 == 99 {
				proc.Emit(visitCount{n})
			}
			return nil
		})
	}).Sink("seen", sampler[visitCount]{})
}

// input writes the Parquet files that sessions reads. All cover the same period of event time, with
// different keys.
func (p Params) input(job *sabot.Job) {
	for i := range inputFiles {
		source := p.visitSource()
		source.Seed, source.Rows, source.Keys, source.Bytes = uint64(i), p.Rows/inputFiles, keysPerFile, 0
		job.Source(fmt.Sprint("rows", i), source).
			Select(sabot.Col("at"), sabot.Col("key").Add(i*keysPerFile).As("key"), sabot.Col("value")).
			Sink(fmt.Sprint("file", i), file.Sink{URL: filepath.Join(p.Files, fmt.Sprint(i))})
	}
}

// sessions aggregates the sessions of each key.
func (p Params) sessions(job *sabot.Job) {
	files := file.Source{URL: filepath.Join(p.Files, "*", "*.parquet")}
	job.Source("rows", files, sabot.EventTime("at", sabot.Ordered())).
		KeyBy("key").Window(sabot.Session(sessionGap)).
		Aggregate("sessions", sabot.Count().As("count"), sabot.Sum("value").As("value")).
		Sink("seen", sampler[windowRow]{})
}
