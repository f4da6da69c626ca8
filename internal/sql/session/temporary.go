package session

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/declared"
)

// scope is the lifetime and the audience of relations, types and functions. What the owner creates is
// in the scope of the DB, which all sessions see. Each client has another for its temporary objects.
type scope struct {
	types     parser.UserTypes
	functions declared.Functions
	isUsed    bool // a client has tried to create something in it; only that session accesses the field
}

func newTemporaryScope(shared *scope) *scope {
	return &scope{
		types:     parser.UserTypes{Outer: &shared.types},
		functions: declared.Functions{Outer: &shared.functions},
	}
}

// inScope reports whether a relation is shared, or belongs to the session.
func (s *Session) inScope(r *relation) bool { return r.scope == s.scope || r.scope == &s.db.shared }

// relationsInScope omits the temporary relations of other sessions. The caller holds the lock.
func (s *Session) relationsInScope() []*relation {
	return slices.DeleteFunc(slices.Clone(s.db.relations), func(r *relation) bool { return !s.inScope(r) })
}

// requireTemporary refuses a client's CREATE without TEMPORARY, because the object would look durable
// but exist only in memory. The owner's statements are exempt: a server runs them again at each start.
func (x *execution) requireTemporary(ctx context.Context) error {
	if x.access.isOwner() {
		return nil
	}
	const viewOfJob = "For a durable view, run a job with SET client_views = true, and write " +
		"CREATE MATERIALIZED VIEW job.name"
	kind, isTemporary, durable := "", false, "For a durable one, declare it in the file that the server runs with -f"
	switch c := x.Tree.(type) {
	case *parser.CreateTable:
		kind, isTemporary, durable = "table", c.Temporary, viewOfJob
	case *parser.CreateView:
		kind, isTemporary, durable = "view", c.Temporary, viewOfJob
		if c.Materialized {
			kind = "materialized view"
		}
	case *parser.CreateFunction:
		kind, isTemporary = c.Kind(), c.Temporary
	case *parser.CreateType:
		kind, isTemporary = strings.ToLower(strings.TrimPrefix(c.Tag(), "CREATE ")), c.Temporary
	default:
		return nil
	}
	if _, isView := x.Tree.(*parser.CreateView); !isTemporary && !isView {
		c, err := x.databaseCatalog(ctx)
		if x.isTemporary(ctx, err) {
			return err
		}
		switch {
		case c == nil || !c.Plan.TakesRequests():
		case kind == "table":
			durable = "To store the rows of a query in the job, write CREATE MATERIALIZED VIEW"
		default:
			durable = "To use it in the job's views, create it in the job's script, or in a Postgres database that " +
				"the job mirrors"
		}
	}
	if !isTemporary {
		return problem(sqlstate.InsufficientPrivilege, "the server cannot store this %s: write CREATE TEMPORARY %s for "+
			"one that ends with the connection. %s", kind, strings.ToUpper(kind), durable)
	}
	x.scope.isUsed = true
	return nil
}

// DropTemporary drops all that a client's session has created. It does nothing for the owner.
func (s *Session) DropTemporary() error {
	if !s.scope.isUsed { // most connections need not wait for the lock
		return nil
	}
	db := s.db
	_ = db.lock(context.Background()) // it cannot fail
	defer db.unlock()
	s.scope.isUsed = false
	db.version++

	var errs []error
	for _, r := range db.relations {
		if r.scope == s.scope {
			errs = append(errs, r.close())
		}
	}
	db.relations = slices.DeleteFunc(db.relations, func(r *relation) bool { return r.scope == s.scope })
	for key := range db.functionOrigins.Range {
		if f := key.(*binder.Function); db.originOf(f).scope == s.scope {
			db.dropFunction(f)
		}
	}
	for t, origin := range db.origins {
		if origin.scope == s.scope {
			s.scope.types.Drop(t)
			delete(db.origins, t)
		}
	}
	return errors.Join(errs...)
}
