package checkpoint

import (
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

func TestFailureReason(t *testing.T) {
	for text, want := range map[string]string{
		"division by zero\nFix the job.":                         "division by zero",
		"Run this SQL:\n\ngrant a;\ngrant b;\n\nThen try again.": "Run this SQL: grant a; grant b;",
	} {
		if got := FailureReason(&pb.Result{Failure: &pb.ResultFailure{Error: text}}); got != want {
			t.Errorf("the reason for %q is %q, want %q", text, got, want)
		}
	}
}
