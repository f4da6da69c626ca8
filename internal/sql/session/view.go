package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/declared"
	"github.com/sabot-stream/sabot/internal/worker/inline"
)

func (x *execution) createView(ctx context.Context, c *parser.CreateView) (tag string, err error) {
	// A session keeps no history, but accepts the option, so that it can run the script of a job.
	options, err := declared.OptionsOfView(x.Source, c)
	if err != nil {
		return "", err
	}
	catalog := x.snapshot(ctx)
	env := binder.Env{Zone: x.timeZone(), ClockStep: options.Clock, MaxDepth: options.MaxDepth}
	if !c.Materialized {
		env.Now = x.now
	}
	b := catalog.binderFor(env)
	bind := b.PlainView
	if c.Materialized {
		bind = b.Query
	}
	query, err := bind(c.Query)
	if err == nil {
		query, err = b.Rename(query, c.Columns)
	}
	if err != nil {
		return "", err
	}
	x.pinSchemas(c.Query)
	r := &relation{uses: catalog.uses, view: &binder.View{Source: x.Source, Query: c.Query, Columns: c.Columns,
		Zone: cmp.Or(env.Zone, "UTC")}}
	r.calls = catalog.calls
	if r.schema, err = schemaOf(b, query); err != nil {
		return "", err
	}
	if c.Materialized {
		catalog.followsTables = true
		r.view, r.materialized = nil, &materializedView{query: c.Query.In(x.Source), scans: catalog.scans}
	}
	tag = "CREATE " + strings.ToUpper(r.kind())
	old, _ := x.lookup(c.Name)
	replaces := c.Replace && old != nil && old.kind() == r.kind() && !slices.Contains(r.uses, old)
	if replaces {
		r.name, err = old.name, x.checkOwner(old)
	} else {
		r.name, err = x.newName(c.Name, c.IfNotExists)
	}
	if err != nil || r.name == "" {
		return tag, err
	}
	if c.Materialized {
		if err = x.materialize(ctx, b, query, r); err == nil {
			tag = fmt.Sprint("SELECT ", r.materialized.rows.count()) // as in Postgres
		}
	}
	if err == nil && replaces {
		if err = x.remove([]*relation{old}, false); err != nil {
			err = errors.Join(err, r.close())
		}
	}
	if err == nil {
		x.add(r)
	}
	return tag, err
}

// materialize starts the job of a view, and fills the view from the current rows of its inputs.
func (x *execution) materialize(ctx context.Context, b *binder.Binder, query binder.Relation, r *relation) (err error) {
	for _, used := range r.uses {
		if t := used.external; t != nil && (t.Connector != "file" ||
			slices.ContainsFunc(t.Tree.Options, func(o parser.Option) bool { return o.Name == "watch" })) {
			return problem(sqlstate.Unsupported, "only a job can follow the changes of %q: use sabot run, or copy its "+
				"rows with CREATE TEMPORARY TABLE AS", used.name)
		}
	}
	v := r.materialized
	v.rows, v.sink = newBag(r.schema), newResultSink(b, query.Columns())
	v.sink.write, v.rows.memory = v.rows.add, x.memory
	v.flow, err = x.open(ctx, b, query, v.sink, false)
	if err != nil {
		return err
	}
	if err = v.flow.Load(ctx); err == nil {
		err = v.flow.Flush(ctx)
	}
	if err != nil {
		return errors.Join(err, r.close())
	}
	return nil
}

// change deletes and inserts rows of a table, and queues that for the views.
func (db *DB) change(table *relation, ids []int64, inserted []arrow.RecordBatch) error {
	deleted, err := table.table.change(ids, inserted)
	if err != nil {
		return err
	}
	table.changed = db.version + 1
	for _, rows := range deleted {
		db.announce(change{table, rows, -1})
	}
	for _, rows := range inserted {
		db.announce(change{table, rows, 1})
	}
	return nil
}

func (db *DB) announce(c change) {
	for _, r := range db.relations {
		if v := r.materialized; v != nil && !v.broken && c.rows.NumRows() > 0 && slices.Contains(r.uses, c.of) {
			v.pending = append(v.pending, c)
		}
	}
}

// flush brings the views in scope up to date. It returns the first failure that is new. If ctx has
// ended, it still updates one view, so that FLUSH can free memory on a server whose heap is full.
func (s *Session) flush(ctx context.Context) (err error) {
	db := s.db
	before := db.version
	for _, r := range s.relationsInScope() {
		if !r.isBehind() {
			continue
		} else if ctx.Err() != nil && db.version > before {
			return context.Cause(ctx)
		}
		db.version++
		v, changes := r.materialized, newBag(r.schema)
		v.sink.write = func(rows arrow.RecordBatch, signs []int8) error {
			v.cached = nil
			return errors.Join(v.rows.add(rows, signs), changes.add(rows, signs))
		}
		failed := v.failure != nil
		db.advance(ctx, r)
		if !failed && err == nil {
			err = r.failure()
		}
		for rows, sign := range changes.signed(true) {
			db.announce(change{r, rows, sign})
		}
	}
	return err
}

// isBehind reports whether r is a materialized view that has changes to take.
func (r *relation) isBehind() bool {
	v := r.materialized
	return v != nil && !v.broken && (v.pending != nil || v.flow.Due())
}

// cancelGrace is how long the update of a view may outlast a canceled statement without a timeout.
const cancelGrace = 10 * time.Second

// updateContext returns the context for the update of one view. A view that is interrupted fails
// for good, so a session cannot shorten the timeout of the DB.
func (db *DB) updateContext(statement context.Context, view string) (context.Context, func()) {
	cause := problem(sqlstate.QueryCanceled,
		"an update of the materialized view %q took too long: drop the view, and create it again", view)
	if db.opt.Timeout > 0 {
		return context.WithTimeoutCause(context.WithoutCancel(statement), db.opt.Timeout, cause)
	}
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(statement))
	stop := context.AfterFunc(statement, func() {
		_ = clock.Real().Sleep(ctx, cancelGrace) // it ends early if the update does
		cancel(cause)
	})
	return ctx, func() { stop(); cancel(nil) }
}

// advance passes the pending changes to a view.
func (db *DB) advance(ctx context.Context, r *relation) {
	ctx, cancel := db.updateContext(ctx, r.name)
	defer cancel()
	v := r.materialized
	pending := v.pending
	v.pending, v.broken, v.failure = nil, true, errors.New("its last update was aborted") // in case of a panic
	for _, c := range pending {
		var signs []int8
		if c.sign < 0 {
			signs = slices.Repeat([]int8{-1}, int(c.rows.NumRows()))
		}
		for _, source := range v.flow.Graph.Stages[0].Sources {
			if v.scans[source.Spec.Name] != c.of {
				continue
			}
			if err := v.flow.Push(ctx, source.Spec.Name, c.rows, signs); err != nil {
				v.failure = err
				return
			}
		}
	}
	v.failure = v.flow.Flush(ctx)
	row, _ := errors.AsType[*inline.RowError](v.failure)
	v.broken = v.failure != nil && (row == nil || !row.Retractable)
}

// failure returns the error for a view that lacks rows, or reads one that does.
func (r *relation) failure() error {
	if v := r.materialized; v != nil && v.failure != nil {
		return fmt.Errorf("materialized view %q: %w", r.name, v.failure)
	}
	for _, used := range r.uses {
		if err := used.failure(); err != nil {
			return err
		}
	}
	return nil
}

// current returns the rows of a materialized view.
func (s *Session) current(ctx context.Context, r *relation) ([]arrow.RecordBatch, error) {
	_ = s.flush(ctx) // the failures of other views do not concern this one
	if err := r.failure(); err != nil {
		return nil, err
	} else if ctx.Err() != nil { // the flush may have stopped before this view
		return nil, context.Cause(ctx)
	}
	v := r.materialized
	if v.cached == nil {
		v.cached = slices.Collect(v.rows.batches())
	}
	return v.cached, nil
}
