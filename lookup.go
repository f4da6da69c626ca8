package sabot

import (
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Lookup is an inner lookup join: it enriches each row with the matching rows of a table. Tables
// come from [TableOf], [LookupFunc] or a connector.
//
//	countries := sabot.TableOf(file.Source{URL: "countries.csv"})
//	orders.Lookup("countries", countries, sabot.On("country", "code"),
//		sabot.Columns(sabot.Col("id"), sabot.Col("countries.name").As("country")))
//
// It emits one row per match, and null keys never match. [On] is required; [Columns], [Where] and
// [Names] are optional. Expressions qualify a table column with the lookup's name, unless the
// column name is unambiguous.
func (s *Stream) Lookup(name string, table connectors.Table, opts ...JoinOption) *Stream {
	return s.lookup(plan.InnerJoin, name, table, opts)
}

// LeftLookup is like [Stream.Lookup], but keeps unmatched rows and pads them with nulls.
func (s *Stream) LeftLookup(name string, table connectors.Table, opts ...JoinOption) *Stream {
	return s.lookup(plan.LeftJoin, name, table, opts)
}

func (s *Stream) lookup(how plan.JoinKind, name string, table connectors.Table, opts []JoinOption) *Stream {
	j := s.job()
	out, n := s.then(plan.KindLookup, name, table)
	n.Lookup = &plan.LookupSpec{How: how}
	n.Join = &plan.JoinSpec{How: how, Names: [2]string{j.nameOf(s), n.Name}}
	for _, o := range opts {
		o(j, n)
	}
	options := n.Join
	n.Join = nil
	if options.Within != nil || options.Window != nil || options.Keep != 0 {
		j.problem(n.At, "the lookup %q does not support time bounds: remove Within, Between, InWindow and KeepFor "+
			"(within, window and keep in a job file)", n.Name)
	}
	if len(n.Lookup.On) == 0 {
		j.problem(n.At, "%q needs a lookup key: add On(column, tableColumn)", n.Name)
	}
	if whole, ok := table.(connectors.WholeTable); table == nil || (ok && whole.Source == nil) {
		j.problem(n.At, "the table of %q is nil", n.Name)
	} else if ok {
		n.Lookup.Identity = connectors.OfSource(whole.Source).Location
	}
	n.Lookup.Names, n.Lookup.Where, n.Lookup.Select = options.Names, options.Where, options.Select
	return out
}

// On adds an equality between a stream column and a table column to a lookup. Repeat it for a
// composite key.
func On(column, ofTable string) JoinOption {
	return func(j *Job, n *plan.Node) {
		if n.Lookup == nil {
			j.problem(n.At, "On applies only to lookups: the join %q takes its keys from KeyBy", n.Name)
			return
		}
		n.Lookup.On = append(n.Lookup.On, plan.On{Column: column, Table: ofTable})
	}
}

// TableOption configures [TableOf].
type TableOption func(*connectors.WholeTable)

// TableLimit limits the memory, in bytes, for the table columns that the job uses. The job stops if
// the table is larger. The default is 256 MiB.
func TableLimit(bytes int64) TableOption {
	return func(t *connectors.WholeTable) { t.MaxBytes = bytes }
}

// TableOf turns a bounded source into a lookup table. Each process loads the columns that it needs
// into memory at the first lookup. Changes to the source take effect when the job restarts.
func TableOf(s connectors.Source, opts ...TableOption) connectors.Table {
	t := connectors.WholeTable{Source: s, MaxBytes: connectors.DefaultTableBytes}
	for _, o := range opts {
		o(&t)
	}
	return t
}
