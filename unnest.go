package sabot

import (
	"cmp"

	"github.com/sabot-stream/sabot/internal/plan"
)

// UnnestOption configures [Stream.Unnest].
type UnnestOption func(*plan.UnnestSpec)

// Unnest emits one row for each element of a list or JSON array, and for each entry of a map as a
// struct with the fields key and value. The element is appended as a column, which As names. If
// list is a plain column, that column is removed. All other columns are repeated. A row with a null
// or empty list is dropped.
//
//	orders.Unnest(sabot.Col("lineItems").As("item"), sabot.Position("line"))
func (s *Stream) Unnest(list Expr, opts ...UnnestOption) *Stream {
	spec := &plan.UnnestSpec{}
	for _, o := range append([]UnnestOption{Zip(list)}, opts...) {
		o(spec)
	}
	for _, e := range spec.Lists {
		if e.Name == "" {
			s.job().problem(s.job().here(), "the elements of Unnest have no name: add .As(name)")
		}
	}
	return s.step(*spec)
}

// Position adds an int64 column with the position of the element, starting at 1.
func Position(column string) UnnestOption { return func(u *plan.UnnestSpec) { u.Position = column } }

// KeepEmpty emits one row with a null element and position for a null or empty list, like a left
// join.
func KeepEmpty() UnnestOption { return func(u *plan.UnnestSpec) { u.KeepEmpty = true } }

// Zip unnests another list in step with the first. Shorter lists are padded with nulls.
func Zip(list Expr) UnnestOption {
	return func(u *plan.UnnestSpec) { u.Lists = append(u.Lists, list.As(cmp.Or(list.Name, list.Column))) }
}

// EventTime assigns the event time after stateless operators, such as [Stream.Unnest] or [FlatMap],
// and replaces any earlier event time. It must precede the first KeyBy. Watermarks are still
// tracked per split of the source. The expression and the options are as for [EventTimeOf].
func (s *Stream) EventTime(e Expr, opts ...TimeOption) *Stream {
	out, n := s.then(plan.KindEventTime, "", nil)
	n.Time = &plan.TimeSpec{TimeExpr: &e}
	s.job().eventTime(n, opts)
	return out
}
