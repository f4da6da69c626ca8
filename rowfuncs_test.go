package sabot_test

import (
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/sabottest"
)

type reading struct {
	At    time.Time
	Value int64
}

// A function on batches that drops all rows of a batch is refused like one that drops some of them. Otherwise it
// would work until a batch has rows of both kinds.
func TestMapBatchKeepsRows(t *testing.T) {
	schema := arrow.NewSchema([]arrow.Field{{Name: "value", Type: arrow.PrimitiveTypes.Int64}}, nil)
	for name, f := range map[string]func(arrow.RecordBatch) (arrow.RecordBatch, error){
		"nil":     func(arrow.RecordBatch) (arrow.RecordBatch, error) { return nil, nil },
		"no rows": func(b arrow.RecordBatch) (arrow.RecordBatch, error) { return onlyValue(b, schema).NewSlice(0, 0), nil },
	} {
		t.Run(name, func(t *testing.T) {
			job := func() *sabot.Job {
				job := sabot.NewJob("readings")
				in := job.Source("readings", sabottest.Source[reading](), sabot.EventTime("at"))
				sabot.MapBatch(in, "drop", schema, f).Sink("out", sabottest.Sink[struct{ Value int64 }]())
				return job
			}
			sabottest.Run(t, job, func(h *sabottest.Harness) {
				sabottest.Feed(h, "readings", reading{time.Unix(0, 0), 1})
				err := sabottest.WantError(h, sabot.Invalid)
				if err == nil || !strings.Contains(err.Error(), `func "drop": it returned 0 rows for 1`) {
					t.Errorf("got the error %v", err)
				}
			})
		})
	}
}

func onlyValue(b arrow.RecordBatch, schema *arrow.Schema) arrow.RecordBatch {
	columns := []arrow.Array{b.Column(b.Schema().FieldIndices("value")[0])}
	return array.NewRecordBatch(schema, columns, b.NumRows())
}

// State can only be declared in the set-up of a process function.
func TestStateDeclaredInHandler(t *testing.T) {
	job := func() *sabot.Job {
		job := sabot.NewJob("readings")
		in := job.Source("readings", sabottest.Source[reading]())
		sabot.Process(in.KeyBy("value"), "count", func(p *sabot.Proc[int64, reading, reading]) {
			p.OnRow(func(reading) error {
				sabot.NewCounter(p, "rows").Inc()
				return nil
			})
		}).Sink("out", sabottest.Sink[reading]())
		return job
	}
	sabottest.Run(t, job, func(h *sabottest.Harness) {
		sabottest.Feed(h, "readings", reading{time.Unix(0, 0), 1})
		_, err := sabottest.Rows[reading](h, "out")
		if err == nil || !strings.Contains(err.Error(), `declare state and timers in the setup function`) {
			t.Errorf("got the error %v", err)
		}
	})
}
