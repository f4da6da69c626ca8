package session

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/declared"
	"github.com/sabot-stream/sabot/internal/worker/inline"
)

// relation is a table or a view of a DB. Exactly one of table, view, materialized and external is
// set.
type relation struct {
	name      string
	written   string // the CREATE TABLE statement, with any credentials; empty if a query has defined it
	schema    *arrow.Schema
	uses      []*relation        // the relations that a view names
	types     []*parser.UserType // the enums and domains that its definition names
	calls     []string           // the signatures of the functions that a view calls
	scope     *scope             // only a session with the same scope may change it
	files     fileGrants         // for the files that its definition names
	changed   int64              // the DB.version that followed its creation, or the last write to it
	hasSecret bool               // its columns are computed from a variable
	comments  map[string]string  // by column; its own is under ""

	table        *memoryTable
	view         *binder.View
	materialized *materializedView
	external     *declared.Table
}

// kind returns the name of the kind in SQL.
func (r *relation) kind() string {
	switch {
	case r.view != nil:
		return "view"
	case r.materialized != nil:
		return "materialized view"
	}
	return "table"
}

// closure returns the set of r and all relations that it reads, directly or not.
func (r *relation) closure() map[*relation]bool {
	all := map[*relation]bool{}
	for queue := []*relation{r}; len(queue) > 0; queue = queue[1:] {
		if !all[queue[0]] {
			all[queue[0]] = true
			queue = append(queue, queue[0].uses...)
		}
	}
	return all
}

func (r *relation) close() error {
	if r.materialized == nil {
		return nil
	}
	return r.materialized.flow.Close()
}

// materializedView is a query whose job stays open. Writes only queue their changes. The view takes
// them at the next FLUSH, or when it is read.
type materializedView struct {
	query   string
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

// typeOrigin describes the statement that has created an enum or a domain.
type typeOrigin struct {
	scope *scope
	uses  []*parser.UserType // the types that it names
}
