package sqljob

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// narrowArrangements removes from each arrangement the columns of captured tables that none of its users reads, so
// that they take no space, and can be dropped at their origin. All users are known only at the end of a compilation.
func (c *compiler) narrowArrangements() {
	read := columnsRead{}
	for _, q := range c.results {
		isCaptured := func(id string) bool { return c.sources[q.tables[id]] != nil && q.tables[id].Changing }
		for _, s := range q.Scans {
			if s.Join != nil {
				read.add(s.Join, slices.Collect(maps.Keys(s.Columns)), isCaptured)
			}
		}
	}
	for _, q := range c.results {
		for i, s := range q.Scans {
			if s.Join != nil {
				q.Scans[i].Join = c.narrow(s.Join, read)
			}
		}
	}
}

// columnsRead holds the columns that each arrangement must store, by its name.
type columnsRead map[string][]string

// add records that a statement reads some columns of the result of a join. isCaptured gets the ID of a table.
func (r columnsRead) add(j *plan.SharedJoin, joined []string, isCaptured func(string) bool) {
	for side, a := range j.Inputs {
		read := slices.Collect(maps.Keys(a.Strict))
		for name := range a.Columns {
			if table, _ := a.Origin(name); !isCaptured(table) || slices.Contains(joined, plan.JoinedName(side, name)) {
				read = append(read, name)
			}
		}
		r[a.Name] = slices.Compact(slices.Sorted(slices.Values(append(r[a.Name], read...))))
		if a.Join != nil {
			r.add(a.Join, read, isCaptured)
		}
	}
}

// narrow returns a copy of a join with only the columns that are read, and applies that to its nodes.
func (c *compiler) narrow(wide *plan.SharedJoin, read columnsRead) *plan.SharedJoin {
	j := &plan.SharedJoin{Kind: wide.Kind}
	for side, in := range wide.Inputs {
		a := new(*in)
		if a.Join != nil {
			a.Join = c.narrow(a.Join, read)
		}
		a.Columns = maps.Clone(a.Columns)
		maps.DeleteFunc(a.Columns, func(name string, _ plan.TableColumn) bool { return !slices.Contains(read[a.Name], name) })
		c.arranged[a.Name].Narrow(a)
		j.Inputs[side] = a
	}
	c.nodes[j.Name()].Join.Select = j.Outputs()
	return j
}
