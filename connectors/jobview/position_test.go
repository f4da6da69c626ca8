package jobview_test

import (
	"testing"

	"github.com/sabot-stream/sabot/connectors/jobview"
)

// Buckets hold such positions, so all later versions must read them. Never change the text.
func TestRecordedPosition(t *testing.T) {
	const recorded = `{"log":"l","checkpoint":1,"applied":2,"copying":true,"key":"Aw==","copies":4,"open":true,"whole":5,` +
		`"skip_gap":true}`
	// This decodes the position, and sets only skip_gap.
	if got := (jobview.Source{InsertsOnly: true}).Resnapshot(recorded); got != recorded {
		t.Errorf("the position is read as %s", got)
	}
}
