package startup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/mirror"
	"github.com/sabot-stream/sabot/internal/worker"
	"github.com/sabot-stream/sabot/plan"
)

// A publication notices that its destination has been dropped or replaced, but a table that never changes has
// none. So each listing of a mirror also verifies some destinations. They take turns, because each costs
// requests, and a mirror may have thousands.

const (
	// verifiedAtStart is the number of destinations that a process verifies first. Its later listings verify
	// one each. So do those of a function, which starts as often as others list.
	verifiedAtStart = 50
	// verifyTimeout bounds the time that unreachable destinations add to a listing.
	verifyTimeout = 5 * time.Second
)

// lostDestinations returns a rejection for each table whose turn it is, and whose destination has been dropped
// or replaced. The result is by the names of the tables' sinks.
func (p *mirrorPlanner) lostDestinations(ctx context.Context, m *mirror.Mirror) map[string]mirror.Rejection {
	lost := map[string]mirror.Rejection{}
	if p.last == nil || p.flags.Fresh || p.last.Cloned || p.last.Recovery != nil { // all tables are copied anyway
		return lost
	}
	// A waiting output may be about to create its destination, and otherwise reports the loss itself.
	waiting := map[string]bool{}
	for _, o := range p.last.Outputs {
		waiting[o.Sink] = true
	}
	quiet := slices.DeleteFunc(slices.Clone(p.was.MirrorOf(m.Name).Tables), func(t plan.MirrorTable) bool {
		return !t.Active() || waiting[t.Sink]
	})
	first := verifiedAtStart
	switch {
	case p.env.DryRun:
		first = len(quiet)
	case p.flags.Invocation:
		first = 1
	}
	turns := p.env.turnsOf(m.Name)
	due := turns.take(quiet, first)

	if !p.env.DryRun { // the check command has its own limit
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, verifyTimeout)
		defer cancel()
	}
	errs := make([]error, len(due))
	_ = forEach(len(due), func(i int) error { // errs has the errors
		errs[i] = verify(ctx, p.last, due[i], m.SinkOf(due[i]))
		return nil
	})
	var again []string
	for i, t := range due {
		if change, ok := errors.AsType[*connectors.ChangeError](errs[i]); ok {
			lost[t.Sink], again = mirror.Rejection{Error: change.Error(), Changed: true}, append(again, t.Sink)
			p.env.noticeOnce(fmt.Sprintf("Warning: mirror %q: table %s must be copied again: %v.", m.Name, t.Name(), change))
		} else if errs[i] != nil {
			p.env.Log.Warn("cannot verify the destination of a mirrored table", "sink", t.Sink, "error", errs[i])
		}
	}
	turns.repeat(again)
	return lost
}

// verify compares the destination of a table with its record in a manifest.
func verify(ctx context.Context, manifest *pb.Manifest, t plan.MirrorTable, sink connectors.Sink) error {
	verifier, ok := sink.(connectors.Verifier)
	caps := sink.Capabilities()
	if !ok || caps.Location != t.Destination { // an edit has moved it, so it gets a copy
		return nil
	}
	id := connectors.OutputID{Job: manifest.Job, Run: manifest.Run, Sink: t.Sink}
	return verifier.Verify(ctx, id, worker.RecordedIdentity(manifest, t.Sink, caps))
}

// turns selects the tables of a mirror round-robin. It is safe for concurrent use.
type turns struct {
	mu      sync.Mutex
	next    int
	started bool
	// again has the sinks that have failed their last turn. A running job finds them in one listing, and its
	// next plan must find them in another.
	again []string
}

// turnsOf returns the turns of a mirror in this process. They begin at a random table, so that short runs reach
// all tables too.
func (e *Env) turnsOf(mirror string) *turns {
	start, _ := strconv.ParseInt(e.Clock.Random(3), 16, 0) // it is hexadecimal
	t, _ := e.turns.LoadOrStore(mirror, &turns{next: int(start)})
	return t.(*turns)
}

// take returns the tables that are due: the given number at the first call, and then one.
func (t *turns) take(tables []plan.MirrorTable, first int) (due []plan.MirrorTable) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := 1
	if !t.started {
		n = first
	}
	for i := range tables {
		if table := tables[(t.next+i)%len(tables)]; i < n || slices.Contains(t.again, table.Sink) {
			due = append(due, table)
		}
	}
	t.next += n
	t.started = true
	return due
}

// repeat makes the tables with the given sinks due at the next call of take.
func (t *turns) repeat(sinks []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.again = sinks
}
