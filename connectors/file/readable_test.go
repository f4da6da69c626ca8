package file

import (
	"testing"

	"github.com/sabot-stream/sabot/connectors"
)

func TestProblemKeepsPercentSigns(t *testing.T) {
	const problem = "open city=New%20York/a.csv: permission denied"
	_, err := Source{}.readable(t.Context(), []connectors.Split{{Problem: problem, Ended: true}})
	if err == nil || err.Error() != problem {
		t.Errorf("got %v, want %s", err, problem)
	}
}
