package sql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/worker/inline"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/internal/binder"
	"github.com/sabot-stream/sabot/sql/parser"
)

// materializedView is a query whose job stays open. Writes only queue their changes. The view takes them
// at the next FLUSH, or when it is read.
type materializedView struct {
	flow    *inline.Flow
	sink    *resultSink
	scans   map[string]*relation // by source of the job
	pending []change
	rows    *bag
	cached  []arrow.RecordBatch // rows as batches; nil if they have changed since

	failure error // makes the view unreadable
	broken  bool  // the failure is permanent, and not one of a row that may be deleted
}

// change is a batch of inserted or deleted rows of a relation.
type change struct {
	of   *relation
	rows arrow.RecordBatch
	sign int8
}

func (x *execution) createView(ctx context.Context, c *parser.CreateView) (tag string, err error) {
	catalog := x.snapshot(ctx)
	env := binder.Env{Catalog: catalog, Zone: x.timeZone()}
	if !c.Materialized {
		env.Now = x.now
	}
	b := binder.New(env, x.Source)
	query, err := b.Query(c.Query)
	if err == nil {
		query, err = b.Rename(query, c.Columns)
	}
	if err != nil {
		return "", err
	}
	x.pinSchemas(c.Query)
	r := &relation{uses: catalog.uses, view: &binder.View{Source: x.Source, Query: c.Query, Columns: c.Columns}}
	if r.schema, err = schemaOf(b, query); err != nil {
		return "", err
	}
	if c.Materialized {
		r.view, r.materialized = nil, &materializedView{scans: catalog.scans}
	}
	tag = "CREATE " + strings.ToUpper(r.kind())
	old, _ := x.db.lookup(c.Name)
	replaces := c.Replace && old != nil && old.kind() == r.kind() && !slices.Contains(r.uses, old)
	if replaces {
		r.name = old.name
	} else if r.name, err = x.newName(c.Name, c.IfNotExists); r.name == "" {
		return tag, err
	}
	if c.Materialized {
		err = x.materialize(ctx, b, query, r)
	}
	if err == nil && replaces {
		if err = x.db.remove([]*relation{old}, false); err != nil {
			err = errors.Join(err, r.close())
		}
	}
	if err == nil {
		x.db.relations = append(x.db.relations, r)
	}
	return tag, err
}

// materialize starts the job of a view, and fills the view from the current rows of its inputs.
func (x *execution) materialize(ctx context.Context, b *binder.Binder, query binder.Relation, r *relation) (err error) {
	for _, used := range r.uses {
		if t := used.external; t != nil && (t.Connector != "file" ||
			slices.ContainsFunc(t.Tree.Options, func(o parser.Option) bool { return o.Name == "watch" })) {
			return problem(parser.Unsupported, "only a job can follow the changes of %q: use sabot run, or copy its "+
				"rows with CREATE TABLE AS", used.name)
		}
	}
	v := r.materialized
	v.rows, v.sink = newBag(r.schema), newResultSink(b, query.Columns())
	v.sink.write, v.rows.memory = v.rows.add, x.memory
	v.flow, err = x.open(ctx, b, query, v.sink, func(p *plan.Plan) {
		for name := range v.scans {
			p.Node(name).Source.Retracts = true
		}
	})
	if err != nil {
		return err
	}
	r.textual = x.textual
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

// flush brings all views up to date. It returns the first failure that is new.
func (db *DB) flush(ctx context.Context) (err error) {
	// A canceled flow could not continue, so the work is not interrupted.
	ctx = context.WithoutCancel(ctx)
	for _, r := range db.relations {
		v := r.materialized
		if v == nil || v.broken || v.pending == nil && !v.flow.Due() {
			continue
		}
		changes := newBag(r.schema)
		v.sink.write = func(rows arrow.RecordBatch, signs []int8) error {
			v.cached = nil
			return errors.Join(v.rows.add(rows, signs), changes.add(rows, signs))
		}
		failed := v.failure != nil
		if v.advance(ctx); !failed && err == nil {
			err = r.failure()
		}
		for rows, sign := range changes.signed(true) {
			db.announce(change{r, rows, sign})
		}
	}
	return err
}

// advance takes the pending changes.
func (v *materializedView) advance(ctx context.Context) {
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
func (db *DB) current(ctx context.Context, r *relation) ([]arrow.RecordBatch, error) {
	_ = db.flush(ctx) // the failures of other views do not concern this one
	if err := r.failure(); err != nil {
		return nil, err
	}
	v := r.materialized
	if v.cached == nil {
		v.cached = slices.Collect(v.rows.batches())
	}
	return v.cached, nil
}
