package session

import (
	"context"
	"crypto/rand"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/published"
)

// Pin makes all statements until Unpin see one commit of each job: the newest when the first of them reads
// the job. A statement fails with SQLSTATE 40001 if the job has deleted that commit, or if it reads a table
// that another session has changed since Pin. Files and connectors are read again each time.
//
// If exported is a result of pg_export_snapshot, the session shares the commits of the one that made it.
func (s *Session) Pin(ctx context.Context, exported string) error {
	s.Unpin()
	if exported != "" {
		found, ok := s.db.exported.Load(exported)
		if !ok {
			return Statement{}.locate(problem(sqlstate.InvalidParameter,
				"there is no snapshot %.100q: it lasts only as long as the transaction that exports it", exported))
		}
		s.pinned = &pinned{commits: found.(*pinned).commits, version: found.(*pinned).version}
		return nil
	}
	if err := s.db.lock(ctx); err != nil {
		return Statement{}.locate(err)
	}
	defer s.db.unlock()
	s.pinned = &pinned{commits: &published.Pins{}, version: s.db.version}
	return nil
}

// Unpin lets statements see the newest rows again.
func (s *Session) Unpin() {
	if s.pinned != nil {
		s.db.exported.Delete(s.pinned.name)
		s.pinned = nil
	}
}

// exportSnapshot binds pg_export_snapshot.
func (x *execution) exportSnapshot(args []plan.Expr, _ []arrow.DataType) (plan.Expr, error) {
	switch {
	case len(args) > 0:
		return plan.Expr{}, problem(sqlstate.UndefinedFunction, "pg_export_snapshot takes no arguments")
	case x.inferred != nil: // the statement is only being prepared
		return plan.Cast(nil, types.String), nil
	case x.pinned == nil:
		return plan.Expr{}, problem(sqlstate.Unsupported, "pg_export_snapshot needs the isolation level REPEATABLE READ")
	case x.pinned.name == "":
		x.pinned.name = rand.Text()
		x.db.exported.Store(x.pinned.name, x.pinned)
	}
	return plan.Cast(x.pinned.name, types.String), nil
}

// checkUnchanged refuses a relation whose pinned rows are gone: tables keep no earlier versions. The caller
// holds the lock.
func (x *execution) checkUnchanged(r *relation) error {
	if x.pinned == nil {
		return nil
	}
	for input := range r.closure() {
		if input.changed > max(x.pinned.version, x.pinned.written[input]) {
			return problem(sqlstate.SerializationFailure, "another session has changed the rows of %q during this "+
				"transaction: run the transaction again", r.name)
		}
	}
	return nil
}

// advanceVersion follows each statement that may have written. The caller holds the lock.
func (x *execution) advanceVersion() {
	x.db.version++
	if x.pinned == nil {
		return
	}
	if x.pinned.written == nil {
		x.pinned.written = map[*relation]int64{}
	}
	for _, r := range x.db.relations {
		if r.changed == x.db.version {
			x.pinned.written[r] = r.changed
		}
	}
}
