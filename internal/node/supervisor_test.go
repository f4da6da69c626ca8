package node

import (
	"errors"
	"slices"
	"testing"

	"github.com/sabot-stream/sabot/internal/startup/teardown"
)

func TestWhichFailuresAProcessSurvives(t *testing.T) {
	failed := errors.New("failed")
	for name, c := range map[string]struct {
		ending ending
		want   []storedKind
	}{
		"a first start":          {ending{err: failed}, []storedKind{servable, damagedJob}},
		"a refused flag":         {ending{err: failed, hasDemands: true}, nil},
		"a job that has run":     {ending{err: failed, hasRun: true}, []storedKind{servable, damagedJob, unknownJob}},
		"after an accepted flag": {ending{err: failed, hasRun: true, hasDemands: true}, []storedKind{servable, damagedJob, unknownJob}},
		"a stop that fails":      {ending{err: failed, hasRun: true, stopRequested: true}, nil},
		"a takeover":             {ending{err: takenOver("job"), hasRun: true}, nil},
		"a removal":              {ending{err: teardown.ErrRemoved, hasRun: true}, nil},
		"an abort":               {ending{err: ErrAborted, hasRun: true}, nil},
	} {
		for kind := servable; kind <= unknownJob; kind++ {
			if got := c.ending.survives(kind); got != slices.Contains(c.want, kind) {
				t.Errorf("%s, with a stored job of kind %d: survives is %t", name, kind, got)
			}
		}
	}
}
