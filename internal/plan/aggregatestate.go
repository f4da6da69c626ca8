package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
)

// StateOf returns the name under which aggregate k of Aggs is stored; see StateNames.
func (n *Node) StateOf(k int) string { return StateNames(n.Aggs())[k] }

// DistinctSlot is the place of a DISTINCT aggregate in a set of values. Aggregates over the same
// column share a set, which has a bit for each of their filters.
type DistinctSlot struct {
	Set       string // names the set
	Bit, Bits int
}

// maxDistinctBits is the number of filters that can share a set. Its encoding needs the 64th bit.
const maxDistinctBits = 63

// StateNames returns the names under which the aggregates of an operator are stored. Without a
// State, that is the position in decimal. The name of an aggregate that shares a set also has its
// DistinctSlot, which thus stays the same when an edit removes the others.
func StateNames(aggs []Agg) []string {
	type set struct {
		first   int
		filters []string
	}
	sets, bits := make([]*set, len(aggs)), make([]int, len(aggs))
	ofColumn := map[string]*set{}
	for k, a := range aggs {
		if a.State != "" || !a.Distinct {
			continue
		}
		s, filter := ofColumn[a.Column], signature(Agg{Filter: a.Filter})
		if s == nil || (len(s.filters) == maxDistinctBits && !slices.Contains(s.filters, filter)) {
			s = &set{first: k}
			ofColumn[a.Column] = s
		}
		if !slices.Contains(s.filters, filter) {
			s.filters = append(s.filters, filter)
		}
		sets[k], bits[k] = s, slices.Index(s.filters, filter)
	}
	names := make([]string, len(aggs))
	for k, s := range sets {
		names[k] = cmp.Or(aggs[k].State, strconv.Itoa(k))
		if s != nil && (s.first != k || len(s.filters) > 1) {
			names[k] += fmt.Sprintf("~%d~%d~%d", s.first, bits[k], len(s.filters))
		}
	}
	return names
}

// DistinctSlotOf returns the slot of a DISTINCT aggregate, given its element of StateNames.
func DistinctSlotOf(name string) DistinctSlot {
	var own, first, bit, bits int
	if _, err := fmt.Sscanf(name, "%d~%d~%d~%d", &own, &first, &bit, &bits); err != nil {
		return DistinctSlot{Set: name, Bits: 1}
	}
	return DistinctSlot{Set: strconv.Itoa(first), Bit: bit, Bits: bits}
}
