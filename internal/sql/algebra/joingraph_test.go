package algebra_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// randomKeyedJoin returns tables with the key (a, b), and a query in which keys lead from the first
// to all others. Further references form cycles, and columns are equated through any of their
// equals.
func randomKeyedJoin(r *rand.Rand) (catalog, string) {
	tables, n := catalog{}, 3+r.IntN(5)
	var from, conditions []string
	var fields []arrow.Field
	for _, name := range strings.Fields("a b c d e") {
		fields = append(fields, arrow.Field{Name: name, Type: types.Int64})
	}
	equals := map[string][]string{}
	refer := func(table int, column func() string) {
		for _, key := range []string{"a", "b"} {
			own, other := fmt.Sprintf("t%d.%s", table, key), column()
			spellings := append(slices.Clone(equals[other]), other)
			// An equality within a table is a filter.
			spellings = slices.DeleteFunc(spellings, func(column string) bool { return column[:2] == own[:2] })
			conditions = append(conditions, own+" = "+spellings[r.IntN(len(spellings))])
			equals[other] = append(equals[other], own)
		}
	}
	columnOf := func(table int) string { return fmt.Sprintf("t%d.%c", table, "abcde"[r.IntN(5)]) }
	for i := range n {
		name := fmt.Sprint("t", i)
		tables[name] = &algebra.Table{Name: name, Schema: arrow.NewSchema(fields, nil), Key: []string{"a", "b"}}
		tables[name].Rows = float64(r.IntN(3) * r.IntN(1000))
		from = append(from, name)
		if i > 0 {
			refer(i, func() string { return columnOf(r.IntN(i)) })
		}
		if i > 1 && r.IntN(2) == 0 {
			refer(r.IntN(i), func() string { return columnOf(i) })
		}
	}
	r.Shuffle(n, func(i, j int) { from[i], from[j] = from[j], from[i] })
	return tables, "select t0.e from " + strings.Join(from, ", ") + " where " + strings.Join(conditions, " and ")
}

// survivingKeys returns the keys of the tables of a plan that are also keys of its result.
func survivingKeys(n *algebra.Node) (keys [][]string) {
	switch n.Op {
	case algebra.ScanOp:
		var key []string
		for _, e := range n.Exprs {
			if slices.Contains(n.Table.Key, e.Column) {
				key = append(key, e.Name)
			}
		}
		return [][]string{key}
	case algebra.JoinOp:
		inputs := [2][][]string{survivingKeys(n.Inputs[0]), survivingKeys(n.Inputs[1])}
		for side := range inputs {
			if slices.ContainsFunc(inputs[side], func(key []string) bool { return covers(n, side, key) }) {
				keys = append(keys, inputs[1-side]...)
			}
		}
		return keys
	}
	return survivingKeys(n.Inputs[0])
}

// covers reports whether a join equates all columns of a key of one input with the other input.
func covers(join *algebra.Node, side int, key []string) bool {
	for _, column := range key {
		equates := func(e algebra.Equality) bool { return e.Sides[side].Column == column }
		if !slices.ContainsFunc(algebra.Equalities(join), equates) {
			return false
		}
	}
	return true
}

func TestEveryJoinIsOnAKeyIfKeysConnectTheTables(t *testing.T) {
	for seed := range uint64(400) {
		tables, query := randomKeyedJoin(rand.New(rand.NewPCG(seed, 0)))
		root := tables.optimize(t, query, algebra.Options{})
		for _, n := range algebra.Postorder(root) {
			if n.Op == algebra.JoinOp && survivingKeys(n) == nil {
				t.Fatalf("seed %d: %s\nhas a many-to-many join:\n%s", seed, query, printPlan(root))
			}
		}
	}
}
