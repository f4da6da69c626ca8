package planner

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/arrow/types"
)

// stager divides the nodes of a graph into stages. Each KeyBy begins a stage, and those whose rows
// meet in one operator begin one together. Rows with equal keys then reach the same lane, wherever
// they come from, because the partition depends only on the types and values of the key.
type stager struct {
	g      *Graph
	behind []int // by node: the KeyBy that has partitioned its output, or unkeyed
	first  []int // by KeyBy: an earlier one that begins the same stage, or itself
}

// unkeyed stands for the KeyBy of rows that no KeyBy has partitioned.
const unkeyed = -1

// divide divides the nodes into stages. Stages have higher numbers than those that send rows to them.
func (g *Graph) divide() error {
	s := &stager{g: g, behind: make([]int, len(g.Nodes)), first: make([]int, len(g.Nodes))}
	for i := range s.first {
		s.first[i] = i
	}
	var bad []error
	for _, n := range g.Nodes {
		err := s.meet(n)
		if err != nil && s.shuffled(n) {
			return g.divide()
		}
		if err != nil {
			verb, remedy := "unites", "give each a sink of its own, or unite them before KeyBy"
			if n.Spec.Join != nil {
				verb, remedy = "joins", "the columns of both keys must have the same types, so convert one first, as in "+
					"select: {id: cast(id, 'string')}"
			}
			bad = append(bad, fmt.Errorf("%s: %q %s %w: %s", n.Spec.At, n.Spec.Name, verb, err, remedy))
		}
	}
	if len(bad) > 0 {
		return errors.Join(bad...)
	}
	s.place(s.number())
	return nil
}

// meet finds the KeyBy behind which a node is. If its inputs are behind several, it lets these begin
// one stage.
func (s *stager) meet(n *Node) error {
	id := n.Spec.ID
	s.behind[id] = unkeyed
	for i, in := range n.Spec.Inputs {
		a, b := s.behind[id], s.behind[in]
		if i == 0 {
			s.behind[id] = b
			continue
		}
		if a == unkeyed && b == unkeyed {
			continue
		}
		if a == unkeyed || b == unkeyed {
			return errors.New("rows that are partitioned by key with others that are not")
		}
		x, y := s.g.Nodes[a].Out.KeyFields(), s.g.Nodes[b].Out.KeyFields()
		if rowkey.Common(x, y) == nil {
			return fmt.Errorf("streams that are partitioned in different ways, by %s and by %s", describe(x), describe(y))
		}
		if a, b = s.stage(a), s.stage(b); a == b {
			continue
		}
		if s.feeds(a, b) || s.feeds(b, a) {
			return errors.New("rows with others that another KeyBy has made of them")
		}
		s.first[max(a, b)] = min(a, b)
	}
	if n.Shuffles() {
		s.behind[id] = id
	}
	return nil
}

// shuffled lets a KeyBy directly before n shuffle its rows, although they are in the right lane already.
// They can then meet rows that have been made of them. It returns false if there is none.
func (s *stager) shuffled(n *Node) bool {
	for _, in := range n.Spec.Inputs {
		if k := s.g.Nodes[in]; k.Out.Local {
			k.Out.Local = false
			return true
		}
	}
	return false
}

func describe(key []arrow.Field) string {
	parts := make([]string, len(key))
	for i, f := range key {
		parts[i] = f.Name + " " + types.Name(f.Type)
	}
	return strings.Join(parts, ", ")
}

// stage returns the first KeyBy of the stage that k begins. It identifies the stage until the stages
// have numbers.
func (s *stager) stage(k int) int {
	for s.first[k] != k {
		k = s.first[k]
	}
	return k
}

// senders returns the stages that send rows to a stage; unkeyed stands for stage 0.
func (s *stager) senders(stage int) (out []int) {
	for _, n := range s.g.Nodes {
		if !n.Shuffles() || s.stage(n.Spec.ID) != stage {
			continue
		}
		from := s.behind[n.Spec.Inputs[0]]
		if from != unkeyed {
			from = s.stage(from)
		}
		out = append(out, from)
	}
	return out
}

// feeds reports whether rows of stage a reach stage b. Stages that feed one another cannot be one: a
// stage would wait for its own rows.
func (s *stager) feeds(a, b int) bool {
	todo, seen := s.senders(b), map[int]bool{unkeyed: true}
	for len(todo) > 0 {
		x := todo[0]
		todo = todo[1:]
		if x == a {
			return true
		}
		if !seen[x] {
			seen[x] = true
			todo = append(todo, s.senders(x)...)
		}
	}
	return false
}

// number numbers the stages by the order of their first KeyBy, except that a stage comes after those
// that send rows to it.
func (s *stager) number() map[int]int {
	numbers := map[int]int{unkeyed: 0}
	for placed := true; placed; {
		placed = false
		for _, n := range s.g.Nodes {
			k := n.Spec.ID
			if _, done := numbers[k]; done || !n.Shuffles() || s.stage(k) != k {
				continue
			}
			if !slices.ContainsFunc(s.senders(k), func(x int) bool { _, ok := numbers[x]; return !ok }) {
				numbers[k], placed = len(numbers), true
				break
			}
		}
	}
	return numbers
}

// place puts the nodes into their stages, and connects the stages.
func (s *stager) place(numbers map[int]int) {
	s.g.Stages = make([]*Stage, len(numbers))
	for i := range s.g.Stages {
		s.g.Stages[i] = &Stage{ID: i}
	}
	for _, n := range s.g.Nodes {
		if len(n.Spec.Inputs) > 0 {
			if k := s.behind[n.Spec.Inputs[0]]; k != unkeyed {
				n.Stage, n.Key = numbers[s.stage(k)], s.g.Nodes[k].Out.KeyFields()
			}
		}
		st := s.g.Stages[n.Stage]
		st.Nodes, n.Inputs = append(st.Nodes, n), s.inputsOf(n, st)
		if n.Spec.Source != nil {
			st.Sources = append(st.Sources, n)
		}
		if n.Shuffles() {
			next := s.g.Stages[numbers[s.stage(n.Spec.ID)]]
			next.Inputs = append(next.Inputs, &Input{From: n})
			if key := n.Out.KeyFields(); next.KeyFields == nil {
				next.KeyFields = key
			} else {
				next.KeyFields = rowkey.Common(next.KeyFields, key)
			}
		}
	}
}

// inputsOf returns the inputs of a stage whose rows reach n. Upstream nodes must have been placed.
func (s *stager) inputsOf(n *Node, st *Stage) (inputs []uint32) {
	for _, id := range n.Spec.Inputs {
		from := s.g.Nodes[id]
		if i := slices.IndexFunc(st.Inputs, func(in *Input) bool { return in.From == from }); i >= 0 {
			inputs = append(inputs, uint32(i))
		} else {
			inputs = append(inputs, from.Inputs...)
		}
	}
	slices.Sort(inputs)
	return slices.Compact(inputs)
}
