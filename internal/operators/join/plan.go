package join

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
)

// joinPlan is the resolved form of a join. Kind.Bind, Kind.Tables and Kind.Open all derive it from
// the node, so they agree on the state layout.
type joinPlan struct {
	spec  *plan.JoinSpec
	names scope
	where plan.Expr // with qualified names
	// the columns that where reads
	uses  [2][]string
	out   pairOutput
	sides [2]joinSide
	// defersOuter is set if an outer row is emitted when it expires. Otherwise it is emitted at
	// once, and retracted when a match arrives.
	defersOuter bool
	// matchesByKey is set if both sides are ordered, no row expires, and all rows with equal keys match. Whether a
	// row has a match then follows from its key, and no degrees are stored.
	matchesByKey bool
	isSettling   bool // see settles
	// ranges is set if inequalities of the condition narrow the probes.
	ranges *rangePlan
	// stopsAtMatch is set if a left row needs no more than its first match.
	stopsAtMatch bool
	// build is the input that comes first in a twoPhaseJoin, and -1 in a symmetric join.
	build int
	// bounded is set for an interval join. reach[i] is then how much later than a row of side i its
	// partner may be.
	bounded bool
	reach   [2]base.Time
	windows *calendar.Windows // nil unless this is a window join
}

// joinSide is the retention policy of one input.
type joinSide struct {
	fields []arrow.Field // the stored columns: all that the output or the condition reads
	// retracts is set if the input is a changelog.
	retracts bool
	// isOrdered is set if the rows are in an objstate.Ordered. Only those of a twoPhaseJoin are not,
	// because they never reach the bucket.
	isOrdered bool
	// unique is set if the input never has a second row for a key.
	unique bool
	// uniquePartner is set if the other side is unique. A row is dropped once it has seen its
	// partner.
	uniquePartner bool
	// existenceOnly is set if the output depends only on whether a key exists, so one row per key
	// suffices.
	existenceOnly bool
	// dependsOnMatch is set if the output depends on whether a row has any match.
	dependsOnMatch bool
	outer          bool // rows without a match are emitted
	// dropOnMatch is set if a row cannot change the output after its first match.
	dropOnMatch bool
	expiry      expiry
	// latest is set if a row never matches a later one, so its event time is the time of the pair.
	latest bool
}

// expiry says when stored rows are dropped. The zero value keeps them forever.
type expiry struct {
	window bool      // at the end of their window
	timed  bool      // a fixed duration after their event time
	after  base.Time // that duration
	until  string    // when the watermark passes the timestamp in this column
	// ttl is the time after which a row is forgotten, although it could still match. Unlike the other
	// limits, it does not make rows late, and does not prove that a row has no partner.
	ttl base.Time
}

func (e expiry) ends() bool { return e.isProven() || e.ttl > 0 }

// isProven reports whether rows are dropped because they cannot match any more.
func (e expiry) isProven() bool { return e.window || e.timed || e.until != "" }

// planJoin validates a join, resolves its columns and derives the retention of both sides.
func planJoin(n *plan.Node, in []operator.RowType) (*joinPlan, error) {
	s := n.Join
	j := &joinPlan{spec: s, names: scope{names: s.Names, in: [2]operator.RowType(in), bounds: s.Window != nil}}
	j.build = -1
	if n.Bounded && !in[0].Changelog && !in[1].Changelog && !in[0].Timed && !in[1].Timed {
		j.build = s.Smaller
	}
	if s.Window != nil {
		var err error
		if j.windows, err = s.Window.Bounds(); err != nil {
			return nil, err
		}
	}
	if s.Names[0] == s.Names[1] {
		return nil, fmt.Errorf("both inputs are called %q: give them different names", s.Names[0])
	}
	timed := in[0].Timed && in[1].Timed
	byTime := s.Within != nil || s.Window != nil || s.Keep > 0
	if byTime && !timed {
		return nil, errors.New("a join by time needs inputs with an event time: " + operator.EventTimeHint)
	}
	if err := j.bound(); err != nil {
		return nil, err
	}
	j.isSettling = j.settles()
	// Padding makes columns nullable, so it must be known before expressions are resolved.
	outer := map[plan.JoinKind][2]bool{
		plan.LeftJoin: {true, false}, plan.RightJoin: {false, true}, plan.FullJoin: {true, true}, plan.AntiJoin: {true, false},
	}[s.How]
	j.names.optional = [2]bool{outer[1], outer[0] && s.How != plan.AntiJoin}
	var bad []error
	if s.Where != nil {
		where, cols, err := j.names.resolve(*s.Where)
		bad = append(bad, err)
		j.where = where
		for _, c := range cols {
			if c.side != windowBound {
				j.uses[c.side] = append(j.uses[c.side], c.name)
			}
		}
	}
	only := -1
	if j.isExistence() {
		only = 0
	}
	var err error
	j.out, err = j.names.output(s.Select, only)
	if err := errors.Join(append(bad, err)...); err != nil {
		return nil, err
	}
	// A side stores only the columns that the condition and the output read, so both are resolved
	// first.
	for i := range j.sides {
		j.side(i, outer[i])
		j.applyTTL(i, n.TTL)
	}
	if s.Current {
		j.planCurrent()
		j.ranges = j.planRanges()
		return j, checkCurrent(s, in[0])
	}
	j.matchesByKey = s.Where == nil && !j.bounded
	for i, side := range j.sides {
		// If rows are dropped once they have met their partner, only its degree remembers them.
		forgetsMatches := side.uniquePartner && j.sides[1-i].dependsOnMatch
		j.matchesByKey = j.matchesByKey && side.isOrdered && !side.expiry.ends() && !forgetsMatches
	}
	j.ranges = j.planRanges()
	// If the condition could fail, the reported pairs would depend on where a probe stops.
	j.stopsAtMatch = j.sides[0].dropOnMatch && s.Where != nil && j.where.OnlyCompares()
	// Outer rows can be deferred only if they expire; otherwise they would never be emitted.
	j.defersOuter = s.Keep == 0 && !s.Early
	for i := range j.sides {
		j.defersOuter = j.defersOuter && (!outer[i] || j.sides[i].expiry.isProven() || j.build >= 0)
	}
	return j, nil
}

// bound sets the limits on the event times of a pair. It refuses the options that need rows to expire
// if an input is a changelog.
func (j *joinPlan) bound() error {
	s := j.spec
	for i, in := range j.names.in {
		if in.Changelog && (s.Window != nil || s.Keep > 0) {
			return fmt.Errorf("rows of %q can be updated or deleted at any time, but InWindow and KeepFor discard "+
				"old rows: use Within, which keeps all rows of such an input, or remove the option", s.Names[i])
		}
	}
	after, before := s.Keep, s.Keep
	if s.Within != nil {
		after, before = s.Within.After, s.Within.Before
	}
	if longest := max(after, before); s.Keep > 0 && s.Keep < longest {
		return fmt.Errorf("rows match if they are up to %s apart, but KeepFor drops them after %s: remove KeepFor, "+
			"or narrow Within", longest, s.Keep)
	}
	j.bounded = s.Within != nil || s.Keep > 0
	j.reach = [2]base.Time{base.Time(after.Microseconds()), base.Time(before.Microseconds())}
	return nil
}

// side derives the retention policy of side i.
func (j *joinPlan) side(i int, outer bool) {
	me, other, of := &j.sides[i], j.names.in[1-i], j.names.in[i]
	me.outer = outer
	me.unique = !of.Changelog && of.IsUnique(of.Key)
	exists := j.isExistence()
	me.uniquePartner = !other.Changelog && other.IsUnique(other.Key) && j.spec.Window == nil
	if j.build >= 0 { // nothing is gained by dropping rows early
		me.unique, me.uniquePartner = false, false
	}
	me.existenceOnly = exists && i == 1 && j.spec.Where == nil && !of.Changelog && j.spec.Within == nil && j.spec.Keep == 0
	me.dependsOnMatch = outer || (exists && i == 0)
	me.dropOnMatch = exists && i == 0 && !other.Changelog
	if me.expiry = j.expiry(i); me.expiry.ends() {
		me.unique = me.unique && j.spec.Window == nil
	}
	me.retracts = of.Changelog
	me.isOrdered = j.build < 0
	me.latest = me.expiry.timed && me.expiry.after == 0 && j.spec.Keep == 0
	used := map[string]bool{}
	for _, name := range slices.Concat(j.uses[i], j.out.reads[i]) {
		used[name] = true
	}
	for _, c := range j.out.copies {
		if c.Input == i {
			used[c.Column] = true
		}
	}
	for _, f := range of.Columns.Fields() {
		if used[f.Name] {
			me.fields = append(me.fields, f)
		}
	}
}

// expiry derives when rows of side i expire, from the options or else from the condition.
func (j *joinPlan) expiry(i int) expiry {
	switch s := j.spec; {
	case j.isSettling:
		// A retraction is never behind the watermark, so its row and all partners of that row are still there.
		return expiry{timed: true, after: max(0, j.reach[i])}
	case j.names.in[0].Changelog || j.names.in[1].Changelog:
		// A retraction carries the time of the old row, however far the watermark has advanced. It must
		// find that row and all of its partners.
		return expiry{}
	case s.Window != nil:
		return expiry{window: true}
	case j.bounded: // with a negative reach, a row would expire before it arrives
		return expiry{timed: true, after: max(0, j.reach[i])}
	case s.Where == nil || !j.names.in[0].Timed || !j.names.in[1].Timed, s.Expiry == plan.ExpireNone:
		return expiry{}
	case s.Expiry == plan.ExpireBoth && !j.expiryByCondition(1-i).ends():
		return expiry{}
	}
	return j.expiryByCondition(i)
}

// settles reports whether this is an interval join whose inputs and result are changelogs that settle, or append-only.
func (j *joinPlan) settles() bool {
	settles := j.spec.Early && j.spec.Within != nil
	for _, in := range j.names.in {
		settles = settles && (in.EventTime.Settles || !in.Changelog)
	}
	return settles
}

// expiryByCondition returns the expiry of side i that a conjunct implies. If it bounds the other side's event time by a
// timestamp of this side, a row can no longer match once the watermark has passed that timestamp.
func (j *joinPlan) expiryByCondition(i int) expiry {
	// Look for other.time <= this.column, in either spelling.
	for _, e := range j.where.Conjuncts() {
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
		a, errA := j.names.find(first.Column)
		b, errB := j.names.find(last.Column)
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

// retention describes the state of side i.
func (j *joinPlan) retention(i int) plan.Retention {
	s, in := &j.sides[i], j.names.in
	r := plan.Retention{Rows: j.names.names[i] + ": " + j.rule(i), Bound: in[i].Size(), Note: operator.SizeOfRow(s.fields)}
	if s.expiry.ends() || (j.spec.Current && i == 0) {
		r.Bound = min(r.Bound, plan.BoundedByTime)
	}
	if s.expiry.ttl > 0 {
		r.Rows += " after " + operator.DescribeTTL(time.Duration(s.expiry.ttl)*time.Microsecond)
	}
	if j.isSorted(i) && j.isDynamicFilter() {
		r.Note += "; sorted for a dynamic filter"
	} else if j.isSorted(i) {
		r.Note += "; sorted for lookups by range"
	}
	r.Expirable = r.Bound == plan.Unbounded && j.acceptsTTL(i)
	return r
}

// rule says which rows side i stores, and until when. Manifests store the text and compare it on
// restart, so it must not change.
func (j *joinPlan) rule(i int) string {
	if j.spec.Current {
		return [2]string{"no rows", "the current rows"}[i]
	}
	s, rows := &j.sides[i], "every row"
	if s.existenceOnly || s.unique {
		rows = "one row for each key"
	}
	if s.uniquePartner {
		rows = "rows that have not met one of " + j.names.names[1-i]
	}
	switch e := s.expiry; {
	case e.ttl > 0: // an edit may change its length
		return rows + ", until its TTL ends"
	case e.window:
		return rows + ", until the end of its window"
	case e.until != "":
		return rows + fmt.Sprintf(", until %s has passed", e.until)
	case e.timed && e.after == 0:
		return rows + ", until the watermark has passed it"
	case e.timed:
		return rows + fmt.Sprintf(", for %s", time.Duration(e.after)*time.Microsecond)
	}
	return rows
}

// isSorted reports whether the suffixes of side i start with a sort key.
func (j *joinPlan) isSorted(i int) bool { return j.ranges != nil && j.ranges.sides[i].isSorted }

// isDynamicFilter reports whether the join runs as a dynamicFilter.
func (j *joinPlan) isDynamicFilter() bool { return j.ranges != nil && j.ranges.moving >= 0 }

// canLog reports whether side i can use a batchLog: its rows must expire after a fixed time, and must
// not be updated, deleted or looked up by their own side before that.
func (j *joinPlan) canLog(i int) bool {
	s := &j.sides[i]
	retracts := s.retracts || j.sides[1-i].retracts
	return s.expiry.timed && !retracts && !s.dependsOnMatch && !s.unique && !s.existenceOnly
}

// computesColumns reports whether the output needs a projection after the columns are gathered.
func (j *joinPlan) computesColumns() bool {
	read, _ := j.names.read(j.out.exprs)
	return !slices.EqualFunc(j.out.exprs, read.Fields(), func(e plan.Expr, f arrow.Field) bool {
		return e.Op == plan.OpCol && e.Column == f.Name
	})
}

// isExistence reports whether this is a semi or anti join, which emits only left rows.
func (j *joinPlan) isExistence() bool {
	return j.spec.How == plan.SemiJoin || j.spec.How == plan.AntiJoin
}

// columnsFor locates the columns that the expressions read. Column names must be qualified.
func (j *joinPlan) columnsFor(exprs ...plan.Expr) pairColumns {
	schema, columns := j.names.read(exprs)
	p := pairColumns{schema: schema}
	stored := map[pairColumn]int{} // positions plus one
	for i := range j.sides {
		for k, f := range j.sides[i].fields {
			stored[pairColumn{i, f.Name}] = k + 1
		}
	}
	for _, c := range columns {
		s := pairSource{side: c.side}
		switch {
		case c.side != windowBound:
			s.column = j.names.in[c.side].Columns.FieldIndices(c.name)[0]
			s.stored = stored[c] - 1
		case c.name == startColumn:
			s.startOf = j.windows
		}
		p.from = append(p.from, s)
	}
	return p
}

// A join with plan.JoinSpec.Current is half of a symmetric hash join: the stream, which is the first
// input, only probes, and the table is only stored. The lane decides when the stream's rows arrive.

// checkCurrent returns an error if the options or the inputs do not suit such a join.
func checkCurrent(s *plan.JoinSpec, stream operator.RowType) error {
	switch {
	case s.How == plan.RightJoin, s.How == plan.FullJoin, s.Within != nil, s.Window != nil, s.Keep > 0:
		return errors.New("CurrentRows needs an inner, left, semi or anti join without Within, InWindow or KeepFor")
	case stream.Changelog: // a retraction would find other rows than its insert did
		return fmt.Errorf("only append-only rows can look up the current rows of a table, but those of %q can "+
			"change: join without CurrentRows", stream.From)
	}
	return nil
}

// planCurrent removes the retention rules that assume that both sides probe.
func (j *joinPlan) planCurrent() {
	stream, table := j.sides[0], j.sides[1]
	j.sides[0] = joinSide{fields: stream.fields, outer: stream.outer, isOrdered: true, latest: true}
	j.sides[1] = joinSide{fields: table.fields, retracts: table.retracts, isOrdered: true}
}

// currentTraits returns the traits of the output, which are those of the stream.
func (j *joinPlan) currentTraits() operator.Traits {
	t := j.names.in[0].Project(j.out.namesOf(0))
	if table := j.names.in[1]; !table.Changelog || !table.IsUnique(table.Key) {
		t.Unique = nil
	}
	return t
}
