package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/published"
	"github.com/sabot-stream/sabot/internal/worker/inline"
	"github.com/sabot-stream/sabot/view"
)

// LiveOutput is an Output that can take the result of SUBSCRIBE, which has no end.
type LiveOutput interface {
	Output
	// Commit follows the rows of each checkpoint. The output must pass them on.
	Commit() error
	// Idle is called before the subscription waits, and at least once an hour. The output must pass
	// on any warnings. An error ends the subscription.
	Idle() error
}

// outsideHistory is the SQLSTATE for changes that are not kept: object_not_in_prerequisite_state.
const outsideHistory = sqlstate.WrongState

// opCommit is the operation of the row that ends a checkpoint.
const opCommit = "commit"

// changeColumns returns the columns of a subscription to a query.
func changeColumns(query []Column) []Column {
	return append([]Column{{Name: "_checkpoint", Type: types.Int64}, {Name: connectors.OpColumn, Type: types.String}},
		query...)
}

// subscription feeds the changes of one job's views into the flow of a query.
//
// The number of a checkpoint is the token for resuming, so the server keeps nothing for an absent
// client, and any server can resume it. A gap in the history is an error, because the client then
// has rows that the server cannot name. Each subscription has its own state.
type subscription struct {
	*execution
	out LiveOutput

	job      string
	inlined  inlinedQuery // zero if the query inlines nothing
	views    []*subscribedView
	follower *view.Follower // nil while the subscription waits
	cached   *view.View     // the commit that the follower has begun with; likewise
	flow     *inline.Flow
	columns  []Column
	changes  *bag  // of the result since the last commit
	isDirty  bool  // the flow has taken a step since then
	hasBegun bool  // out has the columns
	outage   error // the last one of which the client has been warned
	// knowsFailure is set if the client has been warned that the job of this process has failed.
	knowsFailure bool
}

// subscribe sends the rows of a query, and then their changes, until ctx ends or an error occurs.
func (x *execution) subscribe(ctx context.Context, n *parser.Subscribe, out Output) error {
	live, ok := out.(LiveOutput)
	if !ok {
		return problem(sqlstate.Unsupported, "SUBSCRIBE has no end, so its rows cannot be fetched in parts: "+
			"use COPY (SUBSCRIBE ...) TO STDOUT")
	}
	for attempt := 1; ; attempt++ {
		s := &subscription{execution: x, out: live}
		x.subscription, x.memory = s, x.budget(x.share)
		clear(x.fetched)
		x.stallChecks = nil
		err := s.run(ctx, n)
		switch missing, isMissing := errors.AsType[*view.MissingError](err); {
		case isMissing:
			return problem(outsideHistory, "view %s.%s has been renamed or dropped: subscribe again, without AFTER",
				missing.Job, missing.Name)
		case errors.Is(err, view.ErrNoHistory):
			return problem(outsideHistory, "%v; subscribe without AFTER", err)
		case !errors.Is(err, view.ErrStale):
			return err
		case attempt == maxAttempts:
			return problem(sqlstate.SerializationFailure, "job %s keeps deleting the commit that this statement "+
				"is reading: run it again", s.job)
		}
		x.jobs.NeedsNewest = true // The cache may still have the deleted commit.
	}
}

// run returns view.ErrStale only before it has sent anything.
func (s *subscription) run(ctx context.Context, n *parser.Subscribe) error {
	defer s.close()
	if cause := s.db.jobFailure.Load(); cause != nil {
		s.knowsFailure = *cause != "" // The start warns of it, as for any read.
	}
	err := s.withinTimeout(ctx, func(ctx context.Context) error {
		err := s.start(ctx, n)
		if err == nil {
			s.warnOfStalls() // their checks end with ctx
		}
		return err
	})
	if err != nil {
		return err
	}
	watch, leave := s.db.watches.Join(s.db.cache, s.job, s.cached)
	defer leave()
	s.jobs.Reset()
	clear(s.fetched)
	for {
		var caughtUp bool
		err := s.withinTimeout(ctx, func(ctx context.Context) (err error) {
			caughtUp, err = s.advance(ctx)
			return err
		})
		// A view may be unreadable for a while, as may the bucket.
		if caughtUp || (base.KindOf(err) == base.Retry && !errors.Is(err, view.ErrStale)) {
			if err = s.idle(); err == nil {
				s.memory.Settle()
				err = s.wait(ctx, watch, caughtUp)
			}
		}
		if err != nil {
			return err
		}
	}
}

// idle warns of a new outage or failure, and lets the output flush.
func (s *subscription) idle() error {
	if outage := s.db.cache.Outage(s.job); outage != nil && !errors.Is(outage, s.outage) && s.Warn != nil {
		s.outage = outage
		s.Warn(s.withhold(fmt.Sprintf("the changes of job %s are delayed until its bucket can be read", s.job), outage))
	}
	cause := s.db.hostedFailure(s.db.cache.Known(s.job))
	if cause != "" && !s.knowsFailure && s.Warn != nil {
		s.Warn(fmt.Sprintf("the changes of job %s are delayed, because it has failed: %s", s.job,
			s.summarizeFailure(s.job, cause)))
	}
	s.knowsFailure = cause != ""
	return s.out.Idle()
}

const retryInterval = 250 * time.Millisecond

// wait pauses until there may be something to send, and then follows the newest commit.
func (s *subscription) wait(ctx context.Context, watch *published.Watch, caughtUp bool) (err error) {
	commit := s.follower.View()
	hasOvertaken := commit != s.cached
	s.stopFollower()
	switch {
	case hasOvertaken: // The cache must not lead it back.
		_, err = s.db.cache.Newest(ctx, s.job)
		for base.KindOf(err) == base.Retry && clock.Real().Sleep(ctx, retryInterval) == nil {
			_, err = s.db.cache.Newest(ctx, s.job)
		}
	case caughtUp:
		commit, err = s.sleep(ctx, watch, commit)
	default:
		err = clock.Real().Sleep(ctx, retryInterval)
	}
	s.follow(cmp.Or(s.db.cache.Known(s.job), commit))
	if err := cmp.Or(context.Cause(ctx), watch.Err(), err); err != nil {
		return err
	}
	return s.withinTimeout(ctx, s.checkDefinitions)
}

// sleep waits for a change of the subscription's rows. It moves the cursors past the commits that
// have changed only other rows, and returns the last of these.
func (s *subscription) sleep(ctx context.Context, watch *published.Watch, commit *view.View) (*view.View, error) {
	var subsets []*published.Subset
	longest := time.Hour
	for _, v := range s.views {
		subsets = append(subsets, v.subset)
		// The client needs a newer checkpoint to resume from before its last one leaves the history.
		if m, err := commit.Find(v.Name); err == nil && m.History() > 0 {
			longest = min(longest, max(time.Second, m.History()/10))
		}
	}
	ctx, cancel := context.WithTimeout(ctx, longest)
	defer cancel()
	commit = watch.Wait(ctx, commit, subsets, func() bool { return s.idle() == nil })
	for _, v := range s.views {
		m, err := commit.Find(v.Name)
		if err != nil {
			return commit, err
		}
		end, _, err := m.LastChange()
		if err != nil {
			return commit, err
		}
		if end.Checkpoint > v.From.Checkpoint {
			v.From = end
			s.isDirty = true
		}
	}
	return commit, nil
}

// follow starts a follower from the cursors of the views up to a commit of the cache.
func (s *subscription) follow(commit *view.View) {
	var followed []view.Followed
	for _, v := range s.views {
		followed = append(followed, v.Followed)
	}
	s.follower, s.cached = view.NewFollower(commit, followed, batchRows), commit
}

// stopFollower saves the cursors, and releases the commit.
func (s *subscription) stopFollower() {
	for i, v := range s.views {
		v.From = s.follower.Cursor(i)
		if v.isIncomplete {
			v.From = view.Cursor{}
		}
	}
	s.follower.Close()
	s.follower, s.cached = nil, nil
}

// withinTimeout applies the time limit of a statement to one part of the work.
func (s *subscription) withinTimeout(ctx context.Context, work func(context.Context) error) error {
	ctx, cancel := withTimeout(ctx, s.db.opt.Timeout, s.Settings.Timeout())
	defer cancel()
	return work(ctx)
}

func (s *subscription) close() {
	if s.follower != nil {
		s.follower.Close()
	}
	if s.flow != nil {
		_ = s.flow.Close() // its sources have no connections
	}
	s.jobs.Reset()
}

// start opens the flow and the follower.
func (s *subscription) start(ctx context.Context, n *parser.Subscribe) error {
	if err := s.openFlow(ctx, n.Query); err != nil {
		return err
	}
	if n.After != nil && s.inlined.tree != nil { // Definitions have no history.
		return problem(outsideHistory, "a plain view, function or type of this query may have been redefined since "+
			"checkpoint %d: subscribe again, without AFTER", *n.After)
	}
	if n.After != nil && *n.After > checkpoint.WholeEpoch(s.jobs.Opened(s.job).Manifest()) && !s.jobs.NeedsNewest {
		return view.ErrStale // The client may come from a server that knows a newer commit.
	}
	catalog, err := s.jobs.Catalog(ctx, s.job)
	if err != nil {
		return err
	}
	for _, v := range s.views {
		target := plan.Target{Name: v.Name}
		m := catalog.Views[target]
		v.Columns = s.columnsInUse(v, m.Schema)
		if v.NoCopy = v.subset.CanFind(m); !v.NoCopy {
			v.subset.Advise(m, s.advisorFor(jobRelation{named: catalog.Find(target)}))
		}
		if m.Building != "" && s.Warn != nil { // not with the first rows, which may be hours away
			s.Warn(fmt.Sprintf("view %s.%s is still being built (%s), so the subscription waits for it", s.job, v.Name,
				m.Building))
		}
		if m.History() == 0 {
			v.rows = s.newBag(arrow.NewSchema(v.Columns, nil))
		}
		if n.After != nil {
			if err := s.resume(ctx, v, m, *n.After); err != nil {
				return err
			}
		}
	}
	s.follow(s.jobs.Opened(s.job))
	if n.After == nil {
		return nil
	}
	// The client has the result so far.
	if err := errors.Join(s.flow.Flush(ctx), s.empty(&s.changes)); err != nil {
		return err
	}
	if err := s.begin(); err != nil {
		return err
	}
	return s.out.Commit()
}

func (s *subscription) openFlow(ctx context.Context, q *parser.Query) error {
	var b *binder.Binder
	var query binder.Relation
	err := s.locked(ctx, func() (err error) {
		b, query, err = s.bind(ctx, q)
		return err
	})
	switch {
	case err != nil:
		return err
	case b.ReadsClock: // the result would also change between checkpoints
		return s.checkFollowable("the clock")
	case s.job == "":
		return s.checkFollowable("only constants")
	}
	sink := newResultSink(b, query.Columns())
	s.columns, s.changes = changeColumns(columnsOf(b, query)), s.newBag(sink.schema)
	sink.write = func(rows arrow.RecordBatch, signs []int8) error { return s.changes.add(rows, signs) }
	s.flow, err = s.open(ctx, b, query, sink, false)
	if err != nil {
		return err
	}
	return s.flow.Load(ctx)
}

func (s *subscription) newBag(schema *arrow.Schema) *bag {
	b := newBag(schema)
	b.memory = s.memory
	return b
}

// empty replaces a bag with an empty one.
func (s *subscription) empty(b **bag) error {
	old := *b
	*b = s.newBag(old.schema)
	return s.memory.Resize(&old.held, 0)
}

// advance sends the changes of the next checkpoint, unless the follower has caught up.
func (s *subscription) advance(ctx context.Context) (caughtUp bool, _ error) {
	for {
		step, err := s.follower.Next(ctx)
		if change, ok := errors.AsType[*connectors.ChangeError](err); ok {
			return false, problem(outsideHistory, "%v: subscribe again, without AFTER", change)
		}
		if err == nil && step != nil {
			s.isDirty, err = true, s.apply(ctx, step)
		}
		if err != nil {
			return false, err
		}
		checkpoint, isWhole := s.follower.Whole()
		if isWhole {
			s.reportOmissions()
		}
		if isWhole && (s.isDirty || !s.hasBegun) {
			return false, s.commit(ctx, checkpoint)
		}
		if step == nil {
			return true, nil
		}
	}
}

// reportOmissions tells the client when the views begin or cease to lack rows. The warning precedes
// the changes of its checkpoint. There may be none, as when a new row fails.
func (s *subscription) reportOmissions() {
	if s.Warn == nil {
		return
	}
	for i, v := range s.views {
		violations := describeViolations(s.job+"."+v.Name, s.follower.Indexes(i))
		for _, message := range violations {
			if !slices.Contains(v.violations, message) {
				s.Warn(message)
			}
		}
		v.violations = violations
		omissions := s.describeOmissions(s.job, v.Name, s.follower.Omitted(i))
		if slices.Equal(omissions, v.omissions) {
			continue
		}
		v.omissions = omissions
		for _, message := range omissions {
			s.Warn(message)
		}
		if omissions == nil {
			s.Warn(fmt.Sprintf("view %s.%s has all of its rows again", s.job, v.Name))
		}
	}
}

func (s *subscription) begin() error {
	s.hasBegun = true
	s.warnOfStalls()
	for i := 0; s.Warn != nil && i < len(s.warnings); i++ {
		s.Warn(s.warnings[i])
	}
	return s.out.Begin(s.columns)
}

// commit sends the net changes of the result, and the row that ends their checkpoint. newest is the
// last checkpoint with these rows.
func (s *subscription) commit(ctx context.Context, newest uint64) error {
	err, checkpoint := s.flow.Flush(ctx), newest
	if s.hasBegun { // all subscribers get a change under the checkpoint that has made it
		checkpoint = 0
		for i := range s.views {
			checkpoint = max(checkpoint, s.follower.Cursor(i).Checkpoint)
		}
	} else if err == nil {
		err = s.begin()
	}
	if err != nil {
		return err
	}
	for rows, sign := range s.changes.signed(true) {
		op := connectors.OpInsert
		if sign < 0 {
			op = connectors.OpDelete
		}
		if err := s.send(checkpoint, op, rows); err != nil {
			return err
		}
	}
	nulls := newRecordBuilder(s.changes.schema)
	for c := range s.changes.schema.NumFields() {
		nulls.AppendNull(c)
	}
	nulls.rows, s.isDirty = 1, false
	if err := errors.Join(s.send(checkpoint, opCommit, nulls.record()), s.empty(&s.changes)); err != nil {
		return err
	}
	return s.out.Commit()
}

func (s *subscription) send(checkpoint uint64, op string, rows arrow.RecordBatch) error {
	var fields []arrow.Field
	for _, c := range changeColumns(nil) {
		fields = append(fields, arrow.Field{Name: c.Name, Type: c.Type})
	}
	prefix := newRecordBuilder(arrow.NewSchema(fields, nil))
	for range rows.NumRows() {
		prefix.AppendInt(0, int64(checkpoint))
		prefix.AppendString(1, op)
	}
	schema := arrow.NewSchema(append(fields, rows.Schema().Fields()...), nil)
	return s.out.Rows(array.NewRecordBatch(schema, append(prefix.Build(), rows.Columns()...), rows.NumRows()))
}
