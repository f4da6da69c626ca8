package iceberg

import (
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
)

func TestAuditFollowsAnotherEngine(t *testing.T) {
	const (
		none      = ""
		two       = "it has 2 rows that the job has no record of writing"
		uncertain = "it may have rows that others have written"
	)
	add := func(e *otherEngine) { e.merge(byPosition, nil, []int64{8, 9}) }
	rewrite := func(e *otherEngine) {
		files := e.files()
		rows := []storedRow{{1, 1}, {2, 2}}
		e.commit(lake.Change{Added: e.write(rows), Removed: files, Rewrites: true})
	}
	for name, c := range map[string]struct {
		change func(e *otherEngine, publish func())
		want   string
	}{
		"added rows": {func(e *otherEngine, _ func()) { add(e) }, two},
		"added rows, whose snapshot has expired after an output": {func(e *otherEngine, publish func()) {
			add(e)
			publish()
			e.expire()
		}, two},
		"added rows, whose snapshot has expired unseen": {func(e *otherEngine, _ func()) {
			add(e)
			e.commit(lake.Change{})
			e.expire()
		}, uncertain},
		"a compaction that has outlived the last output": {func(e *otherEngine, _ func()) {
			rewrite(e)
			e.expire()
		}, none},
		"all rows were deleted before an output": {func(e *otherEngine, publish func()) {
			add(e)
			e.commit(lake.Change{Removed: e.files()})
			publish()
		}, none},
	} {
		t.Run(name, func(t *testing.T) {
			e, number := newOtherEngine(t), uint64(0)
			s := &Sink{Table: e.at, Key: []string{"k"}, Maintain: new(false)}
			publishRows := func() {
				number++
				publish(t, s, number, schemaOf(t, engineColumns), "1|1|0", "2|2|0")
				must(t, e.table.Load(t.Context()))
			}
			publishRows()
			c.change(e, publishRows)
			got := none
			if err := auditOf(t, s); err != nil {
				got = err.Error()
			}
			if got != c.want {
				t.Errorf("the verdict is %q, want %q", got, c.want)
			}
		})
	}
}

// auditOf returns the verdict on the foreign rows of a sink's table.
func auditOf(t *testing.T, s *Sink) error {
	req := connectors.InspectRequest{Want: connectors.WantForeignRows}
	req.Job, req.Run = output(1).Job, output(1).Run
	found, err := s.Inspect(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	return req.Judge(found)
}
