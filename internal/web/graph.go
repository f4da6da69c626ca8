package web

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/control/status"
	"github.com/sabot-stream/sabot/plan"
)

// planOf returns the plan of a job. Coordinators leave it out of their replies, so it is read from the bucket
// once.
func (s *Server) planOf(ctx context.Context, j *reading) (*plan.Plan, error) {
	of := j.manifest.Run + " " + j.manifest.Fingerprint
	s.mu.Lock()
	known := s.plans[j.name]
	s.mu.Unlock()
	if known.of == of {
		return known.plan, nil
	}
	text := j.manifest.Plan
	if len(text) == 0 {
		manifest, _, err := s.store(j.name).Read(ctx)
		if err != nil {
			return nil, err
		}
		text = manifest.Plan
	}
	p := &plan.Plan{}
	if err := json.Unmarshal(text, p); err != nil {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf("decode the plan of job %s: %w", j.name, err))
	}
	if !j.past {
		s.mu.Lock()
		s.plans[j.name] = planKey{of, p}
		s.mu.Unlock()
	}
	return p, nil
}

// graphOf returns the operators of a job in the order of its plan, in which inputs come first.
func graphOf(j *reading, p *plan.Plan) []Node {
	described := map[string]*pb.Described{}
	for _, d := range j.manifest.Described {
		described[d.Name] = d
	}
	counts, sizes, loads := countsOf(j.manifest), checkpoint.TableSizes(j.manifest), loadsOf(j.status)
	flows := map[string][]int64{}
	for name, c := range counts {
		flows[name] = []int64{c.RowsIn, c.RowsOut}
	}
	pass(p, flows)
	sources := 0
	for _, n := range p.Nodes {
		if n.Source != nil {
			sources++
		}
	}
	out := []Node{}
	for _, n := range p.Nodes {
		d, c := described[n.Name], counts[n.Name]
		x := Node{
			Name:      n.Name,
			Kind:      string(n.Kind),
			Inputs:    []string{},
			Stage:     int(d.GetStage()),
			Key:       append([]string{}, d.GetKey()...),
			Columns:   d.GetColumns(),
			Retention: append([]string{}, d.GetKeeps()...),
			RowsLate:  c.GetLate(),
			RowsDead:  c.GetDead(),
			Tables:    []string{},
		}
		for _, in := range n.Inputs {
			x.Inputs = append(x.Inputs, p.Nodes[in].Name)
		}
		x.RowsIn, x.RowsOut = flows[n.Name][0], flows[n.Name][1]
		for _, t := range j.manifest.Tables {
			if t.Operator == n.Name {
				x.Tables = append(x.Tables, t.Name)
				x.StateBytes += sizes[t.Name].Bytes
			}
		}
		if l, ok := loads[x.Stage]; ok {
			x.Busy, x.Blocked, x.Queue, x.Watermark = &l.busy, &l.blocked, l.queue, l.watermark
			if own, ok := l.own[n.Name]; ok {
				x.Own = &own
			} else if n.Source != nil && sources == 1 {
				x.Own = l.rest() // reading and decoding
			}
		}
		switch {
		case n.Source != nil:
			x.Location = n.Source.Identity
			x.LagRows, x.LagSeconds = lagOf(j.status, n.Name)
		case n.Sink != nil:
			x.Location = n.Sink.Identity
		}
		out = append(out, x)
	}
	return out
}

// pass adds the operators that count no rows, such as key-by: all rows of their inputs pass them. flows has the rows
// into and out of the others.
func pass(p *plan.Plan, flows map[string][]int64) {
	for _, n := range p.Nodes {
		if flows[n.Name] != nil {
			continue
		}
		sum := int64(0)
		for _, in := range n.Inputs {
			sum += flows[p.Nodes[in].Name][1]
		}
		flows[n.Name] = []int64{sum, sum}
	}
}

// load is that of a stage's lanes, at all workers.
type load struct {
	busy, blocked float64
	queue         *float64           // nil: the stage has no queues
	watermark     *string            // the lowest
	own           map[string]float64 // by operator: its share of the busiest lane
}

// rest returns the share of the busiest lane that no operator has taken.
func (l load) rest() *float64 {
	rest := l.busy
	for _, own := range l.own {
		rest -= own
	}
	rest = max(0, rest)
	return &rest
}

func loadsOf(s *status.Job) map[int]load {
	out := map[int]load{}
	for _, w := range s.Workers {
		for _, l := range w.Lanes {
			x, ok := out[int(l.Stage)]
			if busy := l.Busy - l.Throttled; !ok || busy > x.busy {
				x.busy, x.own = busy, l.Operators
			}
			x.blocked = max(x.blocked, l.Blocked)
			if l.Stage > 0 {
				full := l.Queue
				if x.queue != nil {
					full = max(full, *x.queue)
				}
				x.queue = &full
			}
			if !ok || x.watermark != nil && (l.Watermark == nil || *l.Watermark < *x.watermark) {
				x.watermark = l.Watermark
			}
			out[int(l.Stage)] = x
		}
	}
	return out
}

// lagOf returns the lag of a source, as far as its splits know theirs.
func lagOf(s *status.Job, source string) (rows *int64, seconds *float64) {
	for _, x := range s.Splits {
		if x.Source != source {
			continue
		}
		if x.LagRows != nil {
			sum := *x.LagRows
			if rows != nil {
				sum += *rows
			}
			rows = &sum
		}
		if x.Lag != nil && (seconds == nil || *x.Lag > *seconds) {
			seconds = x.Lag
		}
	}
	return rows, seconds
}
