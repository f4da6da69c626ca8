package sabot

import (
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/plan"
)

// Lookup adds to each row the rows of a table that have the same values in some columns. The table is no
// stream: it is either read whole, or asked for the rows of a key.
//
//	countries := sabot.TableOf(file.Source{URL: "countries.csv"})
//	orders.Lookup("countries", countries, sabot.On("country", "code"),
//		sabot.Columns(sabot.Col("id"), sabot.Col("countries.name").As("country")))
//
// A row without a match is left out, and one with several comes several times. Null equals nothing. The
// options On, Columns, Where and Names apply. Expressions name the columns of the table by its name, which is
// that of the lookup unless Names sets another, or just by the column if the stream has none of that name.
func (s *Stream) Lookup(name string, table connectors.Table, opts ...JoinOption) *Stream {
	return s.lookup(plan.InnerJoin, name, table, opts)
}

// LeftLookup is Lookup that also returns the rows without a match, with nulls for the columns of the table.
func (s *Stream) LeftLookup(name string, table connectors.Table, opts ...JoinOption) *Stream {
	return s.lookup(plan.LeftJoin, name, table, opts)
}

func (s *Stream) lookup(how plan.JoinKind, name string, table connectors.Table, opts []JoinOption) *Stream {
	j := s.job
	out, n := s.then(plan.KindLookup, name, table)
	n.Lookup = &plan.LookupSpec{How: how, Identity: identity(table)}
	n.Join = &plan.JoinSpec{How: how, Names: [2]string{j.nameOf(s), n.Name}}
	for _, o := range opts {
		o(j, n)
	}
	options := n.Join
	n.Join = nil
	if options.Within != nil || options.Window != nil || options.Keep != 0 {
		j.problem(n.At, "%q looks rows up in a table, whose rows have no time: remove Within, Between, InWindow and KeepFor "+
			"(within, window and keep in a job file)", n.Name)
	}
	if len(n.Lookup.On) == 0 {
		j.problem(n.At, "%q needs the columns that must be equal: add On(column, column of the table)", n.Name)
	}
	if whole, ok := table.(connectors.WholeTable); table == nil || ok && whole.Source == nil {
		j.problem(n.At, "the table of %q is nil", n.Name)
	} else if ok {
		n.Lookup.Identity = identity(whole.Source)
	}
	n.Lookup.Names, n.Lookup.Where, n.Lookup.Select = options.Names, options.Where, options.Select
	return out
}

// On lets a row of a table match only if its column has the value of the row's column. Several of these
// options must all hold.
func On(column, ofTable string) JoinOption {
	return func(j *Job, n *plan.Node) {
		if n.Lookup == nil {
			j.problem(n.At, "On is for tables: the streams of %q have their keys from KeyBy", n.Name)
			return
		}
		n.Lookup.On = append(n.Lookup.On, plan.On{Column: column, Table: ofTable})
	}
}

// defaultTableLimit is the largest table that TableOf holds in memory.
const defaultTableLimit = 256 << 20

// TableOption is an option of TableOf.
type TableOption func(*connectors.WholeTable)

// TableLimit sets how many bytes of memory the columns of a table that the job uses may take. A job whose table
// is larger stops. The default is 256 MiB.
func TableLimit(bytes int64) TableOption {
	return func(t *connectors.WholeTable) { t.MaxBytes = bytes }
}

// TableOf returns the rows of a bounded source as a table. Each process reads it whole, when it starts to
// look up rows, and then holds the columns that the job uses in memory. Later changes of the source are seen when the
// job is started again.
func TableOf(s connectors.Source, opts ...TableOption) connectors.Table {
	t := connectors.WholeTable{Source: s, MaxBytes: defaultTableLimit}
	for _, o := range opts {
		o(&t)
	}
	return t
}
