package startup

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// Many statements of clients change no dataflow, and neither do most changes of a database's catalog.
// The leader therefore compiles a change while its term continues. If each result keeps its query, the
// term commits the new statements and listings as an amendment, with the nodes of the stored plan. In any
// other case, and after any error that is not a client's mistake, the term ends, and a start decides.

// errNeedsStart ends the attempt at an amendment.
var errNeedsStart = fmt.Errorf("the change needs a new term: %w", connectors.ErrReplan)

// Term is the part of a running coordinator that an Amender uses. *coord.Driver implements it.
type Term interface {
	Manifest() *pb.Manifest
	Amend(context.Context, checkpoint.Amendment) error
}

// Amender applies the requests of clients and the listings of mirrors during one term. It is safe for
// concurrent use.
type Amender struct {
	env   *Env
	flags Flags
	plan  atomic.Pointer[plan.Plan]

	turn    chan struct{}   // holds a token during an amendment
	mirrors []plannedMirror // as they are committed
}

// NewAmender returns the Amender for the term that follows a start.
func NewAmender(env *Env, flags Flags, start Start) *Amender {
	a := &Amender{env: env, flags: flags, turn: make(chan struct{}, 1), mirrors: start.mirrors}
	a.plan.Store(start.Plan)
	return a
}

// Plan returns Start.Plan with the committed listings. The caller must not modify it.
func (a *Amender) Plan() *plan.Plan { return a.plan.Load() }

// SettleRequests settles the pending requests of a job. It returns an error that matches
// connectors.ErrReplan if the term must end, so that a start can settle the rest.
func (a *Amender) SettleRequests(ctx context.Context, term Term) error {
	var ofOwner []request.Request
	var reading sync.WaitGroup
	reading.Go(func() { ofOwner = readOrWarn(ctx, a.env, request.Owner) })
	ofClients := readOrWarn(ctx, a.env, request.Clients)
	reading.Wait()
	if slices.ContainsFunc(request.Owner.Pending(ofOwner, term.Manifest()), request.Request.IsRepair) {
		return errNeedsStart
	}
	if len(request.Clients.Pending(ofClients, term.Manifest())) == 0 {
		return nil
	}
	return a.inTurn(ctx, func() error { return a.settle(ctx, term, ofClients) })
}

// Relist commits the current listings of the job's mirrors. It returns an error that matches
// connectors.ErrReplan if a result uses something that has changed.
func (a *Amender) Relist(ctx context.Context, term Term) error {
	return a.inTurn(ctx, func() error {
		_, err := a.relist(ctx, term)
		return err
	})
}

// inTurn calls amend once no other amendment is in progress, and replaces any error with errNeedsStart.
func (a *Amender) inTurn(ctx context.Context, amend func() error) error {
	select {
	case a.turn <- struct{}{}:
		defer func() { <-a.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := amend(); err != nil {
		a.env.Log.Debug("a change cannot be made during the term", "reason", err)
		return errNeedsStart
	}
	return nil
}

// intent returns the intent of a start that would follow last without any request.
func (a *Amender) intent(last *pb.Manifest) (intent Intent, err error) {
	intent = LaterIntent(a.flags)
	intent.clients, err = storedClients(a.env, intent, last)
	return intent, err
}

// settle commits the outcomes of requests. It asks the databases only if an outcome depends on them,
// since a migration may have preceded the statement by a moment.
func (a *Amender) settle(ctx context.Context, term Term, requests []request.Request) error {
	attempt, isListed := Attempt{ofClients: requests}, false
	began := a.env.Clock.Now()
	for last := term.Manifest(); len(request.Clients.Pending(requests, last)) > 0; last = term.Manifest() {
		intent, err := a.intent(last)
		if err != nil {
			return err
		}
		intent = attempt.withStatements(intent, a.env.Job.Outline, last)
		clients := intent.clients
		if clients.outcomes == nil || intent.Rebuild != nil {
			return errNeedsStart
		}
		var next *plan.Plan
		if clients.applied != nil {
			next, err = a.compileRequests(ctx, intent, last)
		}
		_, isMistake := errors.AsType[planner.ClientErrors](err)
		if !isListed && (isMistake || (next != nil && clients.bindsToDatabase(next))) {
			isListed = true
			if hasChanged, err := a.relist(ctx, term); err != nil {
				return err
			} else if hasChanged {
				continue
			}
		}
		if err == nil {
			err = checkNotCanceled(ctx, a.env, clients, began)
		}
		if _, isCanceled := errors.AsType[canceledRequest](err); isMistake || isCanceled {
			attempt = attempt.blameStatements(clients, err)
			continue
		}
		if err != nil {
			return err
		}
		if err := commitAmendment(ctx, term, next, clients.outcomes); err != nil {
			return err
		}
		clients.noticeRefusals(a.env)
	}
	return nil
}

// relist lists the mirrors again, and reports whether it has committed a change.
func (a *Amender) relist(ctx context.Context, term Term) (hasChanged bool, err error) {
	last, running := term.Manifest(), a.Plan()
	intent, err := a.intent(last)
	if err != nil {
		return false, err
	}
	mirrors, err := planMirrors(ctx, a.env, intent, last)
	if err != nil {
		return false, err
	}
	relisted := new(*running)
	relisted.Mirrors = describeMirrors(mirrors)
	if plan.Hash(relisted.Mirrors) == plan.Hash(running.Mirrors) {
		return false, nil
	}
	for _, now := range relisted.Mirrors {
		hasSameTables := slices.EqualFunc(readTables(running, now), readTables(running, running.MirrorOf(now.Name)),
			isSameTable)
		if !hasSameTables || !reflect.DeepEqual(usesOf(relisted, now.Name), usesOf(running, now.Name)) {
			return false, errNeedsStart
		}
	}
	// A new object can also take the place of one that a result uses.
	next, err := a.compile(ctx, intent, last, mirrors, nil)
	if err != nil {
		return false, err
	}
	if err := commitAmendment(ctx, term, next, nil); err != nil {
		return false, err
	}
	a.plan.Store(relisted)
	a.mirrors = mirrors
	return true, nil
}

// readTables returns the tables of a listing that a plan queries, or that have a destination. Each of the
// latter has the record of a result, even if it is set aside.
func readTables(p *plan.Plan, m plan.Mirror) (tables []plan.MirrorTable) {
	for _, t := range m.Tables {
		isQueried := slices.ContainsFunc(p.Nodes, func(n *plan.Node) bool { return n.QueriesTable(m.Name, t) })
		if isQueried || !t.IsOnDemand() {
			tables = append(tables, t)
		}
	}
	return append(tables, m.Views...)
}

// commitAmendment commits the outcomes of requests, and a plan unless that is nil.
func commitAmendment(ctx context.Context, term Term, next *plan.Plan, outcomes []*pb.Outcome) (err error) {
	last := term.Manifest()
	amendment := checkpoint.Amendment{Plan: last.Plan, Instance: proto.CloneOf(last.Instance)}
	request.Clients.Settle(amendment.Instance, outcomes)
	if next != nil {
		if amendment.Plan, err = checkpoint.EncodePlan(next); err != nil {
			return err
		}
	}
	return term.Amend(ctx, amendment)
}
