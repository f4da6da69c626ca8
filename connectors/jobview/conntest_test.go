package jobview_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/jobview"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/view"
)

const withHistory = "with (history = '1h')"

func eachHistory(t *testing.T, test func(t *testing.T, with string)) {
	t.Run("with a history", func(t *testing.T) { test(t, withHistory) })
	t.Run("without", func(t *testing.T) { test(t, "") })
}

func (w *world) source(name string) jobview.Source {
	return jobview.Source{Job: "a", View: name, Store: w.bucket, Poll: time.Millisecond}
}

func copies(with string) string {
	return fmt.Sprintf("create materialized view x %[1]s as table t0;"+
		"create materialized view y %[1]s as table t1", with)
}

func TestCapture(t *testing.T) {
	eachHistory(t, func(t *testing.T, with string) {
		w := newWorld(t)
		w.run("a", copies(with), run.Options{})
		sources := [2]connectors.CaptureSource{w.source("x"), w.source("y")}
		conntest.Capture(t, sources, func(changes []conntest.TableChange) {
			w.db.commit(changes...)
			w.run("a", copies(with), run.Options{})
		})
	})
}

func TestSourceIsReplayable(t *testing.T) {
	tier.Integration(t)
	w := newWorld(t)
	for i := range 12 {
		w.db.commit(put(0, i, i%5))
	}
	w.run("a", "create materialized view x "+withHistory+" as select value, value || '!' as loud from t0",
		run.Options{})
	v, err := view.Open(t.Context(), w.bucket, "a")
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	m, err := v.Find("x")
	if err != nil {
		t.Fatal(err)
	}
	var want []arrow.RecordBatch
	for rows, err := range m.Scan(t.Context(), "value", "loud") {
		if err != nil {
			t.Fatal(err)
		}
		want = append(want, rows)
	}
	conntest.Source(t, func() connectors.Source { return w.source("x") }, want...)
}

func TestProbing(t *testing.T) {
	w := newWorld(t)
	produce := func() { w.run("a", copies(withHistory), run.Options{}) }
	produce()
	source := w.source("x")
	source.Poll = time.Hour
	conntest.Probing(t, source, func(rows ...conntest.Row) {
		for _, r := range rows {
			w.db.commit(put(0, r.K, r.V))
		}
		produce()
	})
}

func TestChangingSource(t *testing.T) {
	tier.Integration(t)
	eachHistory(t, func(t *testing.T, with string) {
		conntest.ChangingSource(t, func(t *testing.T) (connectors.Source, conntest.Table) {
			w, columns := newWorld(t), ", value::bigint as v"
			produce := func(o run.Options) {
				w.run("a", "create materialized view x "+with+" as select id::bigint as k"+columns+" from t0", o)
			}
			redefine := func(to string) { columns = to; produce(run.Options{Fresh: true}) }
			produce(run.Options{})
			return w.source("x"), conntest.Table{
				Write: func(rows ...conntest.Row) {
					for _, r := range rows {
						w.db.commit(put(0, r.K, r.V))
					}
					produce(run.Options{})
				},
				Rename:  func() { redefine(", value::bigint as w") },
				Drop:    func() { redefine("") },
				Retype:  func() func() { redefine(", value as v"); return nil },
				Replace: func() { w.db.keep(0); redefine(columns) },
				Backup: func() func() {
					changes := len(w.db.changes)
					w.save("a")
					return func() { w.db.keep(changes); w.restore("a") }
				},
			}
		})
	})
}
