package upgrade

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/window"
	"github.com/sabot-stream/sabot/plan"
)

// edge is an input of a keyed stage.
type edge struct {
	stage, input  uint32
	keyBy, reader *plan.Node
}

// edgesOf returns the edges of a plan by the operator that reads them, and by their place among its
// inputs. Stage numbers and generated names may shift between plans, but these keys do not.
func edgesOf(p *plan.Plan, described []*pb.Described) map[string]edge {
	stage, keyBys := map[string]uint32{}, map[uint32][]int{}
	for _, n := range described {
		stage[n.Name] = n.Stage
	}
	edges := map[string]edge{}
	var walk func(reader, n *plan.Node, key string)
	walk = func(reader, n *plan.Node, key string) {
		for i, id := range n.Inputs {
			in, s, key := p.Nodes[id], stage[n.Name], key
			if i > 0 || n.Join != nil {
				key += fmt.Sprint("\x00", n.Kind, i)
			}
			if stage[in.Name] != s {
				edges[key], keyBys[s] = edge{stage: s, keyBy: in, reader: reader}, append(keyBys[s], id)
			} else if in.Kind == plan.KindUnion {
				walk(reader, in, key)
			}
		}
	}
	for _, n := range p.Nodes {
		if n.Kind != plan.KindUnion {
			walk(n, n, n.Name)
		}
	}
	for key, e := range edges { // a stage numbers its inputs in plan order
		e.input = uint32(slices.Index(slices.Compact(slices.Sorted(slices.Values(keyBys[e.stage]))), e.keyBy.ID))
		edges[key] = e
	}
	return edges
}

// shuffles decides on the rows that a cluster has committed between two stages.
func (d *decider) shuffles() (all []Shuffle) {
	was, now := edgesOf(&d.was, d.manifest.Described), edgesOf(d.now.Plan, d.now.Described)
	rows, why := int64(0), d.now.Lossy[""]
	for _, x := range d.manifest.Exchanges {
		for _, b := range x.Blocks {
			rows += b.Rows
		}
		var next Shuffle
		for _, key := range slices.Sorted(maps.Keys(was)) {
			if was[key].stage != x.Stage || was[key].input != x.Input {
				continue
			}
			s, ok := d.shuffle(x, was[key], now[key])
			if !ok || next.Columns != nil && (s.Stage != next.Stage || s.Input != next.Input) {
				next.Columns = nil
				break
			}
			next = s
		}
		if all = append(all, next); next.Columns == nil {
			why = cmp.Or(why, "their operator cannot read them after this change")
		}
	}
	if why != "" {
		d.report("", "", Drain, "%d rows are in flight between stages, and %s", rows, why)
	} else if rows > 0 {
		d.report("", "", Changed, "%d rows are in flight between stages: new columns are null in them", rows)
	}
	return all
}

func (d *decider) shuffle(x *pb.Exchange, was, now edge) (s Shuffle, ok bool) {
	from := d.oldStages(now.stage)
	if now.reader == nil || x.Signs || d.rehashed[now.stage] || len(from) != 1 || from[0].Id != was.stage ||
		!slices.Equal(was.keyBy.Key, now.keyBy.Key) {
		return s, false
	}
	rows, name := d.now.Nodes[now.keyBy.Name].Out, now.reader.Name
	s = Shuffle{Stage: now.stage, Input: now.input, Columns: rows.Columns, Timed: rows.Timed}
	if !x.PartialAggregates {
		return s, !slices.ContainsFunc(rows.Names(), func(c string) bool { return d.needsColumn(was, now, c) })
	}
	// Partial aggregates suit only their own operator, and cannot go to a late output.
	if d.kept[name] == nil || slices.ContainsFunc(d.now.Plan.Nodes, func(n *plan.Node) bool {
		return n != now.reader && slices.Contains(n.Inputs, now.keyBy.ID) ||
			n.Kind == plan.KindLateRows && n.Inputs[0] == now.reader.ID
	}) {
		return s, false
	}
	var err error
	s.Columns = window.PartialSchema(d.now.Nodes[name])
	s.Partials, err = d.aggregates[name].Accumulators(d.kept[name], tableOf(d.tables, name))
	return s, err == nil && s.Columns != nil
}

// needsColumn reports whether rows in flight lack a column that their reader cannot take as null.
func (d *decider) needsColumn(was, now edge, column string) bool {
	c, aggregates := d.aggregates[now.reader.Name]
	for k, from := range c.From {
		if from >= 0 && !sameJSON(callOf(c.Was[from]), callOf(c.Now[k])) {
			return true // its argument was renamed
		}
	}
	filled := func(input int) bool { return d.fates[storedColumn{now.reader.Name, input, column}] == null }
	return d.position(was.keyBy, column) < 0 && !aggregates && !filled(0) && !filled(1)
}
