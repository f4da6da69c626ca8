package operators

import (
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/plan"
)

// kinds lists all kinds of operator.
var kinds = map[plan.NodeKind]Kind{
	plan.KindSource:    sourceKind{},
	plan.KindFilter:    filterKind{},
	plan.KindProject:   projectKind{},
	plan.KindFunc:      funcKind{},
	plan.KindUnion:     unionKind{},
	plan.KindKeyBy:     keyByKind{},
	plan.KindWindow:    windowKind{},
	plan.KindSession:   sessionKind{},
	plan.KindAggregate: aggregateKind{},
	plan.KindClock:     keyWindowKind{clock: true},
	plan.KindCount:     keyWindowKind{},
	plan.KindLateRows:  lateKind{},
	plan.KindProcess:   processKind{},
	plan.KindChanges:   changesKind{},
	plan.KindFinal:     finalKind{},
	plan.KindSink:      sinkKind{},
	plan.KindSinkNow:   sinkKind{},
	plan.KindJoin:      joinKind{},
	plan.KindOver:      overKind{},
	plan.KindTop:       topKind{},
	plan.KindAsOf:      asOfKind{},
	plan.KindLookup:    lookupKind{},
	plan.KindNormalize: normalizeKind{},
	plan.KindInserts:   insertsKind{},
}

// KindOf returns the kind of a node. The error is Invalid if this version does not know it.
func KindOf(n *plan.Node) (Kind, error) {
	if k := kinds[n.Kind]; k != nil {
		return k, nil
	}
	return nil, base.WithKind(base.Invalid,
		fmt.Errorf("this version of sabot does not know the kind %q of operator %q", n.Kind, n.Name))
}

// StatefulKinds returns the kinds of operator that keep state and that a job can add to a stream, in
// alphabetical order. Tests run over this list.
func StatefulKinds() []plan.NodeKind {
	return slices.Sorted(func(yield func(plan.NodeKind) bool) {
		for name, kind := range kinds {
			if _, ok := kind.(interface{ isStateless() }); !ok && name != plan.KindNormalize && !yield(name) {
				return
			}
		}
	})
}
