package operators

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/arrange"
	"github.com/sabot-stream/sabot/internal/operators/join"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Incompatibility returns "" if an operator whose table is described by now can use the rows that were
// stored under was, as they are. Otherwise it returns a short reason, for users.
//
// It compares only the stored form. The caller must know whether the rows mean the same, and whether
// the other tables of the operator are kept. It does not compare columns with pb.Evolution_FREE.
func Incompatibility(was, now *pb.Table) string {
	if was.Kind != now.Kind {
		return "it belonged to another kind of operator"
	}
	if why := cmp.Or(keysDiffer(was.Key, now.Key), timersDiffer(was.Timers, now.Timers)); why != "" {
		return why
	}
	if arrange.HasColumnsAsTerms(now) {
		return fieldsDiffer(termsAsColumns(was), termsAsColumns(now), false)
	}
	before, after := comparedTerms(was, now)
	// The terms that list columns come last, because a change of the columns explains them better.
	options := func(terms []*pb.Term) []*pb.Term {
		return slices.DeleteFunc(slices.Clone(terms), func(t *pb.Term) bool {
			return t.Name == rowstore.SortKeyTerm || t.Name == rowstore.FieldOrderTerm
		})
	}
	return cmp.Or(termsDiffer(options(before), options(after)), columnsDiffer(was, now), termsDiffer(before, after))
}

func keysDiffer(was, now []*pb.Column) string {
	if slices.EqualFunc(was, now, func(a, b *pb.Column) bool { return operator.ContainsNamed(a.Type, b.Type) }) {
		return ""
	}
	return fmt.Sprintf("its key was %s and is %s", columnList(was), columnList(now))
}

// comparedTerms returns the terms that must be equal. The row type follows from the columns, a table
// may stop using its fingerprints, and the kind of input matters only while an aggregation has value tables.
func comparedTerms(was, now *pb.Table) (before, after []*pb.Term) {
	if now.Kind == aggfunc.GroupsTable && (len(was.Terms) == 0 || len(now.Terms) == 0) {
		return nil, nil
	}
	needsFingerprints := termNamed(now.Terms, rowstore.FingerprintTerm) != nil
	isIgnored := func(t *pb.Term) bool {
		return t.Name == "row type" || (t.Name == rowstore.FingerprintTerm && !needsFingerprints)
	}
	return slices.DeleteFunc(slices.Clone(was.Terms), isIgnored), slices.DeleteFunc(slices.Clone(now.Terms), isIgnored)
}

func termNamed(terms []*pb.Term, name string) *pb.Term {
	if i := slices.IndexFunc(terms, func(t *pb.Term) bool { return t.Name == name }); i >= 0 {
		return terms[i]
	}
	return nil
}

func termsDiffer(was, now []*pb.Term) string {
	var all []string
	gainsFingerprints := false
	for _, t := range now {
		switch old := termNamed(was, t.Name); {
		case old == nil && t.Name == rowstore.FingerprintTerm:
			gainsFingerprints = true
		case old == nil && t.Name == join.OrderTerm: // This reason is reported for both sides.
			all = append(all, "the join now compares its inputs with < or >")
		case old == nil:
			all = append(all, fmt.Sprintf("its %s is now %s", t.Name, t.Value))
		case old.Value != t.Value:
			all = append(all, fmt.Sprintf("its %s was %s and is %s", t.Name, old.Value, t.Value))
		}
	}
	for _, old := range was {
		if termNamed(now, old.Name) == nil {
			all = append(all, fmt.Sprintf("its %s was %s", old.Name, old.Value))
		}
	}
	if gainsFingerprints && all == nil { // a sort order needs them too
		return "its input was append-only and is a changelog"
	}
	return strings.Join(all, ", ")
}

// timersDiffer requires the new list to begin with the old one, because stored timers have only a number.
func timersDiffer(was, now []*pb.Timer) string {
	if len(now) >= len(was) && slices.EqualFunc(was, now[:len(was)], func(a, b *pb.Timer) bool {
		return a.Name == b.Name && a.ProcessingTime == b.ProcessingTime
	}) {
		return ""
	}
	return fmt.Sprintf("the timers were %s and are %s, and stored timers are identified by their order",
		timerList(was), timerList(now))
}

func timerList(timers []*pb.Timer) string {
	all := make([]string, len(timers))
	for i, t := range timers {
		clock := "event time"
		if t.ProcessingTime {
			clock = "processing time"
		}
		all[i] = fmt.Sprintf("%s (%s)", t.Name, clock)
	}
	return strings.Join(all, ", ")
}

func columnsDiffer(was, now *pb.Table) string {
	switch {
	case now.Evolution == pb.Evolution_FREE:
		return ""
	case now.Evolution == pb.Evolution_AGGREGATES:
		return aggfunc.Incompatibility(was, now)
	case slices.EqualFunc(was.Columns, now.Columns, func(a, b *pb.Column) bool {
		return a.Name == b.Name && a.Type == b.Type && a.Shape == b.Shape
	}):
		return ""
	}
	before, errWas := rowstore.FromColumns(was.Columns, 0)
	after, errNow := rowstore.FromColumns(now.Columns, 0)
	if errWas != nil || errNow != nil { // the shapes are those of Go types
		return valuesChange(was.Columns, now.Columns)
	}
	return fieldsDiffer(operator.ColumnsOf(before.Fields), operator.ColumnsOf(after.Fields),
		now.Kind == string(plan.KindNormalize))
}

// fieldsDiffer compares the fields of stored rows. With mayGrow, now may have further fields. Strings
// are stored apart from the other fields, so each of the two lists may have grown at its end.
func fieldsDiffer(was, now []*pb.Column, mayGrow bool) string {
	kept := now
	if mayGrow {
		kept = withoutAppended(was, now)
	}
	if !slices.EqualFunc(was, kept, func(a, b *pb.Column) bool { return a.Name == b.Name }) {
		return valuesChange(was, now)
	}
	for i, c := range kept {
		if !operator.ContainsNamed(was[i].Type, c.Type) {
			return fmt.Sprintf("column %s was %s and is %s", c.Name, types.NameOfStored(was[i].Type),
				types.NameOfStored(c.Type))
		}
	}
	return ""
}

// withoutAppended returns now without the strings and the other fields beyond those that was has.
func withoutAppended(was, now []*pb.Column) (kept []*pb.Column) {
	isString := func(c *pb.Column) bool { return types.LayoutOf(types.Named(c.Type)) == types.Bytes }
	left := map[bool]int{}
	for _, c := range was {
		left[isString(c)]++
	}
	for _, c := range now {
		if left[isString(c)] > 0 {
			left[isString(c)]--
			kept = append(kept, c)
		}
	}
	return kept
}

func termsAsColumns(t *pb.Table) (columns []*pb.Column) {
	for _, term := range t.Terms {
		columns = append(columns, &pb.Column{Name: term.Name, Type: term.Value})
	}
	return columns
}

func valuesChange(was, now []*pb.Column) string {
	if before, after := columnList(was), columnList(now); before != after {
		return fmt.Sprintf("its values were %s and are %s", before, after)
	}
	return "its rows were stored in another form"
}

// columnList lists the columns that a user knows.
func columnList(columns []*pb.Column) string {
	var all []string
	for _, c := range columns {
		if c.Name != plan.GlobalKey && c.Name != plan.CarriedColumn && !strings.HasPrefix(c.Name, ":") {
			all = append(all, c.Name+" "+types.NameOfStored(c.Type))
		}
	}
	return cmp.Or(strings.Join(all, ", "), "empty")
}
