package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/mirror"
	"github.com/sabot-stream/sabot/internal/plan/namespace"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/declared"
	"github.com/sabot-stream/sabot/internal/sql/published"
	"github.com/sabot-stream/sabot/view"
)

// createMirror lets a session run the script of a job. The mirror copies nothing, but queries can
// read its tables.
func (x *execution) createMirror(c *parser.CreateMirror) error {
	m, err := x.access.declareMirror(x.Source, c)
	if err != nil {
		return err
	}
	if x.db.mirrors[m.Name] != nil {
		return x.errorAt(&c.Name, sqlstate.DuplicateTable, "there is already a mirror %q", m.Name)
	}
	x.db.mirrors[m.Name] = m
	if m.To != nil {
		x.warn(fmt.Sprintf("the mirror %q copies nothing here, because that needs a job: use sabot run", m.Name))
	}
	return nil
}

// mirroredTable returns the current rows of a table in the database of a mirror, or the zero value if
// the name means something else. Clients see no mirrors, because these would open a whole database to them.
func (s *snapshot) mirroredTable(name []parser.Ident) (entry binder.Entry, err error) {
	mirror, table, ok := declared.SplitMirrored(name)
	m := s.db.mirrors[mirror]
	if !ok || m == nil || !s.access.isOwner() {
		return entry, nil
	}
	return s.tableIn(m, table)
}

// tableOfOnlyMirror resolves a name as the database does, if the session has exactly one mirror. Otherwise, or if
// the database lacks the table too, it returns the error of the search among the other relations.
func (s *snapshot) tableOfOnlyMirror(name []parser.Ident, missing error) (binder.Entry, error) {
	_, isBound := s.bound[&name[0]]
	if isBound || len(s.db.mirrors) != 1 || len(name) > 2 || !s.access.isOwner() {
		return binder.Entry{}, missing
	}
	m := slices.Collect(maps.Values(s.db.mirrors))[0]
	names, err := fetch(s.execution, m, func() (*namespace.Catalog, error) { return m.Names(s.ctx, s.env()) })
	if err != nil {
		s.check(0)
		return binder.Entry{}, s.inputFailed(fmt.Sprintf("the mirror %q", m.Name), err)
	}
	r, err := names.ResolveInScript(nil, parser.Identifiers(name))
	if r == nil {
		return binder.Entry{}, cmp.Or(err, missing)
	}
	return s.tableIn(m, connectors.TableName{Schema: r.Schema, Table: r.Name})
}

func (s *snapshot) tableIn(m *declared.Mirror, table connectors.TableName) (entry binder.Entry, err error) {
	input := fmt.Sprintf("the mirror %q", m.Name)
	if err := s.checkFollowable(input); err != nil {
		return entry, err
	}
	t, err := fetch(s.execution, [2]any{m, table}, func() (declared.ListedTable, error) {
		s.watch(always)
		return m.ListTable(s.ctx, s.env(), table)
	})
	if err != nil {
		s.check(0)
		return entry, s.inputFailed(input, err)
	}
	entry.Excluded = t.Excluded
	entry.Table, err = s.externalTable(t.Table)
	return entry, err
}

// excludedFrom returns the columns that a mirror of a job withholds from one of its tables.
func excludedFrom(p *plan.Plan, table plan.Target) []plan.ExcludedColumn {
	t, _ := p.MirrorOf(table.Mirror).Table(table.Schema, table.Name)
	return t.Excluded
}

// listedColumns returns the columns of a mirror's table in pg_catalog, which has the excluded ones too.
func listedColumns(t *view.MirroredTable, excluded []plan.ExcludedColumn) *arrow.Schema {
	return arrow.NewSchema(plan.WithExcluded(t.Schema.Fields(), excluded, plan.ExcludedColumn.Field), nil)
}

func errNotAView(t *view.MirroredTable) error {
	return problem(sqlstate.WrongObjectType, "%s is a table of a mirror, and this needs a materialized view: "+
		"create one over the table", t.Name)
}

// tableOfMirror returns the rows that a job stores of a table, or else those in its database.
func (x *execution) tableOfMirror(ctx context.Context, found jobRelation) (*algebra.Table, error) {
	job, t := found.job, found.table
	if x.subscription != nil {
		return nil, errNotAView(t)
	}
	x.checkForStall(ctx, job, t.Name)
	r := boundRelation{jobRelation: found}
	if direct, ok := x.db.directTable(found); ok {
		x.watch(always)
		r.direct = &direct
		x.databases.addLock(tableLock{t, direct.Current().Lock, "table " + direct.Table.Name(), r.mirror()})
	}
	x.databases.bind(t, r)
	scan := func(ctx context.Context, req connectors.OpenRequest) iter.Seq2[arrow.RecordBatch, error] {
		if x.databases.direct[r.mirror()] == nil {
			return t.Scan(ctx, operator.RowType{Columns: req.Schema}.Names()...)
		}
		return func(yield func(arrow.RecordBatch, error) bool) {
			err := x.readDirectly(ctx, *r.direct, req, func(rows arrow.RecordBatch) bool { return yield(rows, nil) })
			if err != nil {
				yield(nil, err)
			}
		}
	}
	table := published.MirroredTable(t, scan)
	if excluded := excludedFrom(found.catalog.Plan, found.named.Target); excluded != nil {
		listed := listedColumns(t, excluded)
		for _, f := range t.Schema.Fields() {
			table.Numbers = append(table.Numbers, listed.FieldIndices(f.Name)[0]+1)
		}
	}
	return table, x.checkOnce(job, t.Name)
}

func (x *execution) explainNotStored(job string, t *view.MirroredTable, reason error) error {
	switch {
	case errors.Is(reason, view.ErrIncomplete):
		return problem(sqlstate.SerializationFailure, "%v", reason)
	case t.Problem != "":
		return problem(outsideHistory, "the job cannot read table %s: %s", t.Name, x.visibleCause(job, t.Problem))
	}
	return problem(outsideHistory, "%v: create a materialized view that selects them. To read the database instead, "+
		"connect to sabot run --sql, or pass the job's CREATE MIRROR statement to sabot sql -f", reason)
}

// directTable reports whether the DB can read a job's table from its database. The caller holds the lock.
func (db *DB) directTable(found jobRelation) (t published.DirectTable, ok bool) {
	p, target := found.catalog.Plan, found.named.Target
	t.Listing = p.MirrorOf(target.Mirror)
	t.Table, _ = t.Listing.Table(target.Schema, target.Name)
	if m := db.mirrors[target.Mirror]; m != nil {
		var err error
		if t.Mirror, err = mirror.New(m.Name, m.From, m.To, m.Options); err != nil {
			return t, false
		}
	}
	for _, m := range db.opt.Mirrors {
		if m.Name == target.Mirror && found.job == db.opt.DefaultJob {
			t.Mirror = m
		}
	}
	if t.Mirror == nil || t.Table.Suspect != nil || t.Mirror.From.Location() != p.Node(target.Mirror).Source.Identity {
		return t, false
	}
	// This process may exclude more than the committed plan does.
	_, ok = t.Mirror.Keep(plan.Mirror{Tables: []plan.MirrorTable{t.Table}})
	return t, ok
}

func (x *execution) readDirectly(ctx context.Context, t published.DirectTable, req connectors.OpenRequest,
	yield func(arrow.RecordBatch) bool) error {
	name := t.Table.Name()
	if x.pinned != nil {
		x.warn(fmt.Sprintf("table %s is read from its database, outside the snapshot of this transaction", name))
	}
	req.Env = x.env()
	return x.explainDirectRead(ctx, "table "+name, x.databases.snapshots.Read(t, req, yield))
}

// explainDirectRead returns the client's error for a call of published.Snapshots. Err may be nil.
func (x *execution) explainDirectRead(ctx context.Context, table string, err error) error {
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, published.ErrTooSlow):
		return problem(sqlstate.LimitExceeded, "cannot read %s from its database within the %v that a "+
			"statement has for such reads: select rows by their key, add a LIMIT, or create a materialized view that "+
			"selects these columns", table, published.MaxDirectTime)
	case errors.Is(err, published.ErrMigrated):
		return problem(sqlstate.SerializationFailure, "%s has changed in its database: try again once the job has "+
			"listed it, within the mirror's discover_every", table)
	default:
		return x.inputFailed(table+" from its database", err)
	}
}

// errGaveWay returns the error for connectors.ErrGaveWay. It omits the connector's text, which clients may not see.
func errGaveWay(input string) error {
	return problem(sqlstate.SerializationFailure, "reading %s has given way to another session of the database, "+
		"such as a migration: run the statement again", input)
}
