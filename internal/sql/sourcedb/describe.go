package sourcedb

import (
	"errors"
	"fmt"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/binder"
)

// These limits apply to the description of one view.
const (
	maxDescribeTime   = 10 * time.Second
	maxRestrictedTime = 2 * time.Second // if its owner may not read all tables
	maxDescribeBytes  = 64 << 20
)

// Description has the columns of a view, and the tables that it reads at any depth.
type Description struct {
	Columns *arrow.Schema
	Tables  []plan.Target
	Key     []string // the first set of columns that the query proves unique; nil if there is none
}

// Describe binds a view that a mirror without a destination has listed, or says why no query can read it.
func Describe(m plan.Mirror, schema, name string) (_ *Description, err error) {
	defer func() { // One view must not fail every query of the catalog.
		if p := recover(); p != nil {
			err = fmt.Errorf("internal error: %v", p)
		}
	}()
	described := &Description{}
	read := func(target plan.Target) (binder.Entry, error) {
		described.Tables = append(described.Tables, target)
		t, _ := m.Table(target.Schema, target.Name)
		return listedTable(t)
	}
	d, _ := m.View(schema, name)
	view := scope{mirror: m, read: read}.view(d)
	if view.Problem != nil {
		return nil, withoutPosition(view.Problem)
	}
	limit := maxDescribeTime
	if len(m.Denied[d.Owner]) > 0 {
		limit = maxRestrictedTime
	}
	began := clock.Real().Now()
	b := binder.New(binder.Env{Catalog: view.Catalog, Now: began}, d.SQL)
	b.Check = func(bytes int64) {
		if bytes > maxDescribeBytes || clock.Real().Now().Sub(began) > limit {
			panic(problem(sqlstate.TooComplex, "it is too complex to compile"))
		}
	}
	r, err := b.PlainView(view.Query)
	if err != nil {
		return nil, withoutPosition(err)
	}
	var fields []arrow.Field
	for _, o := range r.Outputs {
		fields = append(fields, b.Field(o))
	}
	described.Columns = arrow.NewSchema(fields, nil)
	for _, key := range b.ProvenKeys(r) {
		if b.CanBeKey(r, key) {
			described.Key = key
			break
		}
	}
	return described, nil
}

func withoutPosition(err error) error {
	if e, ok := errors.AsType[*parser.Error](err); ok {
		return errors.New(e.Message)
	}
	return err
}

// listedTable returns a table without rows.
func listedTable(t plan.MirrorTable) (binder.Entry, error) {
	var fields []arrow.Field
	for i, name := range t.Types {
		typ, err := types.FromArrowName(name)
		if err != nil {
			return binder.Entry{}, err
		}
		fields = append(fields, arrow.Field{Name: t.Columns[i], Type: typ, Nullable: true})
	}
	table := &algebra.Table{Name: t.Table, Schema: arrow.NewSchema(fields, nil), Key: t.Key}
	return binder.Entry{Table: table, Excluded: t.Excluded}, nil
}
