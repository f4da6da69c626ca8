package join

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/plan"
)

// joinPlan is a join with everything that follows from its options and inputs. Binding, the description
// of its state and its operators all use it.
type joinPlan struct {
	spec  *plan.JoinSpec
	names pairNames
	where plan.Expr // with full names
	uses  [2][]string
	out   pairOutput
	sides [2]joinSide
	// waits reports that a row without a match is emitted when no match can come any more. Otherwise it is
	// emitted at once, and retracted when a match comes.
	waits bool
	// bounded reports that the event times of a pair must be close. reach then holds, by input, how
	// much later than a row its partner may be.
	bounded bool
	reach   [2]base.Time
}

// joinSide says which rows of an input are kept, and for how long.
type joinSide struct {
	fields []arrow.Field // kept, because the output or the condition needs them
	// unique reports that the input has at most one row for each key, for good.
	unique bool
	// once reports that a row is dropped when it meets the key's row of the other input, after which no
	// other can come.
	once bool
	// single reports that one row of each key is enough, because the output only depends on whether there
	// is one.
	single bool
	// counted reports that the number of each row's matches is kept.
	counted bool
	alone   bool // the output has rows of this input without a match
	// done reports that a row is dropped at its first match, after which it cannot change the output.
	done   bool
	expiry expiry
	// latest reports that no row meets one of the other input with a later event time.
	latest bool
}

// expiry is how long rows of a join are kept. A row is kept forever if all fields are zero.
type expiry struct {
	window bool      // until the end of its window
	timed  bool      // for a time
	after  base.Time // that time
	until  string    // until the time in this column has passed
}

func (e expiry) ends() bool { return e.window || e.timed || e.until != "" }

// planJoin plans a join of two inputs.
func planJoin(n *plan.Node, in []operator.RowType) (*joinPlan, error) {
	s := n.Join
	j := &joinPlan{spec: s, names: pairNames{names: s.Names, in: [2]operator.RowType(in), bounds: s.Window != nil}}
	if s.Names[0] == s.Names[1] {
		return nil, fmt.Errorf("both inputs are called %q: give them different names", s.Names[0])
	}
	timed := in[0].Timed && in[1].Timed
	if (s.Within != nil || s.Window != nil || s.Keep > 0) && !timed {
		return nil, errors.New("a join by time needs inputs with an event time: " + operator.EventTimeHint)
	}
	if err := j.bound(); err != nil {
		return nil, err
	}
	alone := map[plan.JoinKind][2]bool{
		plan.LeftJoin: {true, false}, plan.RightJoin: {false, true}, plan.FullJoin: {true, true}, plan.AntiJoin: {true, false},
	}[s.How]
	j.names.optional = [2]bool{alone[1], alone[0] && s.How != plan.AntiJoin}
	var bad []error
	if s.Where != nil {
		where, cols, err := j.names.resolve(*s.Where)
		bad = append(bad, err)
		j.where = where
		for _, c := range cols {
			if c.side < 2 {
				j.uses[c.side] = append(j.uses[c.side], c.name)
			}
		}
	}
	only := -1
	if s.How == plan.SemiJoin || s.How == plan.AntiJoin {
		only = 0
	}
	var err error
	j.out, err = j.names.output(s.Select, only)
	if err := errors.Join(append(bad, err)...); err != nil {
		return nil, err
	}
	for i := range j.sides {
		j.side(i, alone[i])
	}
	j.waits = s.Keep == 0
	for i := range j.sides {
		j.waits = j.waits && (!alone[i] || j.sides[i].expiry.ends())
	}
	return j, nil
}

// bound sets the limits on the event times of a pair. It refuses the options that need rows to expire
// if an input is a changelog.
func (j *joinPlan) bound() error {
	s := j.spec
	for i, in := range j.names.in {
		if in.Changelog && (s.Window != nil || s.Keep > 0) {
			return fmt.Errorf("rows of %q can be updated or deleted at any time, but window and keep discard old rows: "+
				"use within (Within in Go), which keeps all rows of such an input, or remove the option", s.Names[i])
		}
	}
	after, before := s.Keep, s.Keep
	if s.Within != nil {
		after, before = s.Within.After, s.Within.Before
	}
	j.bounded = s.Within != nil || s.Keep > 0
	j.reach = [2]base.Time{base.Time(after.Microseconds()), base.Time(before.Microseconds())}
	return nil
}

// side decides which rows of input i are kept, and for how long.
func (j *joinPlan) side(i int, alone bool) {
	me, other, of := &j.sides[i], j.names.in[1-i], j.names.in[i]
	me.alone = alone
	me.unique = !of.Changelog && of.IsUnique(of.Key)
	exists := j.spec.How == plan.SemiJoin || j.spec.How == plan.AntiJoin
	me.once = !other.Changelog && other.IsUnique(other.Key) && j.spec.Window == nil
	me.single = exists && i == 1 && j.spec.Where == nil && !of.Changelog && j.spec.Within == nil && j.spec.Keep == 0
	me.counted = alone || exists && i == 0
	me.done = exists && i == 0 && !other.Changelog
	if me.expiry = j.expiry(i); me.expiry.ends() {
		me.unique = me.unique && j.spec.Window == nil
	}
	me.latest = me.expiry.timed && me.expiry.after == 0 && j.spec.Keep == 0
	used := slices.Clone(j.uses[i])
	for _, c := range j.out.copies {
		if c.Input == i {
			used = append(used, c.Column)
		}
	}
	used = append(used, j.out.reads[i]...)
	for _, f := range of.Columns.Fields() {
		if slices.Contains(used, f.Name) {
			me.fields = append(me.fields, f)
		}
	}
}

// expiry returns how long rows of input i are kept. The options say it, or the condition: if the other
// row's event time must not be after a time that this row has, this row is useless once the watermark has
// passed that time.
func (j *joinPlan) expiry(i int) expiry {
	switch s := j.spec; {
	case j.names.in[0].Changelog || j.names.in[1].Changelog:
		// A retraction carries the time of the old row, however far the watermark has advanced. It must
		// find that row and all of its partners.
		return expiry{}
	case s.Window != nil:
		return expiry{window: true}
	case j.bounded: // with a negative reach, a row would expire before it arrives
		return expiry{timed: true, after: max(0, j.reach[i])}
	case s.Where == nil || !j.names.in[0].Timed || !j.names.in[1].Timed:
		return expiry{}
	}
	for _, e := range conjuncts(j.where) {
		first, last := e, e
		switch e.Op {
		case plan.OpLe, plan.OpLt:
			first, last = e.Args[0], e.Args[1]
		case plan.OpGe, plan.OpGt:
			first, last = e.Args[1], e.Args[0]
		}
		if first.Op != plan.OpCol || last.Op != plan.OpCol {
			continue
		}
		a, errA := j.names.Find(first.Column)
		b, errB := j.names.Find(last.Column)
		if errA != nil || errB != nil || a.side != 1-i || b.side != i || !slices.Contains(j.names.in[a.side].Time, a.name) {
			continue
		}
		if slices.Contains(j.names.in[i].Time, b.name) {
			return expiry{timed: true}
		}
		if f, err := j.names.in[i].Field(b.name); err == nil && f.Type.ID() == arrow.TIMESTAMP {
			return expiry{until: b.name}
		}
	}
	return expiry{}
}

// conjuncts returns the conditions that must all be true for e to be true. A range counts as two.
func conjuncts(e plan.Expr) []plan.Expr {
	switch {
	case e.Op == plan.OpAnd:
		return append(conjuncts(e.Args[0]), conjuncts(e.Args[1])...)
	case e.Op == plan.OpCall && strings.EqualFold(e.Func, "between"):
		return []plan.Expr{e.Args[0].Ge(e.Args[1]), e.Args[0].Le(e.Args[2])}
	}
	return []plan.Expr{e}
}

// keeps describes the state of input i to people.
func (j *joinPlan) keeps(i int) string {
	s, what := &j.sides[i], "every row"
	switch {
	case s.single:
		what = "one row for each key"
	case s.unique:
		what = "one row for each key"
	}
	if s.once {
		what = "rows that have not met one of " + j.names.names[1-i]
	}
	switch e := s.expiry; {
	case e.window:
		return what + ", until the end of its window"
	case e.until != "":
		return fmt.Sprintf("%s, until %s has passed", what, e.until)
	case e.timed && e.after == 0:
		return what + ", until the watermark has passed it"
	case e.timed:
		return fmt.Sprintf("%s, for %s", what, time.Duration(e.after)*time.Microsecond)
	}
	return what + ", forever"
}
