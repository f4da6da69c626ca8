package main

import (
	"encoding/json"
	"fmt"
	"math"
	"time"

	"github.com/sabot-stream/sabot/internal/control/mirrors"
	"github.com/sabot-stream/sabot/internal/control/status"
	"github.com/sabot-stream/sabot/internal/web"
)

// everyState returns a job in each state that the UI must distinguish.
func everyState() []*job {
	return []*job{flights(), orders(), lostWorkers(), brokenStore(), stopped(), finished(), large(), lake()}
}

func (s scenario) job() *job {
	return &job{
		name:        s.name,
		state:       s.at,
		past:        s.before,
		assignments: s.assignments(),
		dead:        web.DeadLetters{Groups: []web.DeadGroup{}, Failing: []web.DeadGroup{}, Repaired: []web.DeadGroup{}},
		tables:      []web.Table{},
		rows:        web.Rows{Columns: []web.Column{}, Rows: []json.RawMessage{}},
	}
}

func worker(i int, change func(w *status.Worker)) status.Worker {
	w := status.Worker{
		Name:         fmt.Sprintf("worker-%d", i),
		ID:           fmt.Sprintf("worker-%d.c4f2%02x", i, 17*i),
		HasGroup:     true,
		Group:        uint32(i),
		Splits:       4,
		Partitions:   16,
		StateBytes:   int64(310+17*i) << 20,
		LagRows:      new(int64(1200 * i)),
		Lag:          new(0.4 + 0.1*float64(i)),
		Busy:         new(0.48 + 0.05*float64(i)),
		Blocked:      new(0.0),
		Queue:        new(0.06),
		HeartbeatAge: 0.3,
		Lanes:        []status.Lane{},
	}
	if change != nil {
		change(&w)
	}
	return w
}

// load sets a stage's utilization on its operators.
func load(stage int, busy, blocked, queue float64, nodes ...operator) []operator {
	for i := range nodes {
		n := &nodes[i].Node
		n.Stage, n.Busy, n.Blocked = stage, &busy, &blocked
		if i < 2 { // the first one does most of the work
			n.Own = new(busy * []float64{0.8, 0.15}[i])
		}
		if stage > 0 {
			n.Queue = &queue
		}
	}
	return nodes
}

func node(kind, name string, in, out float64, inputs ...string) operator {
	n := web.Node{Name: name, Title: name, Kind: kind, Inputs: append([]string{}, inputs...), Key: []string{},
		Retention: []string{}, Tables: []string{}}
	return operator{Node: n, in: in, out: out}
}

// with changes an operator.
func (o operator) with(change func(n *web.Node)) operator {
	change(&o.Node)
	return o
}

func flightNodes() []operator {
	window := node("window", "hourly", 1, 0.049, "key-by-1").with(func(n *web.Node) {
		n.Key = []string{"origin"}
		n.Columns = "origin string, start time, end time, flights int64, avg_delay float64, max_delay int64"
		n.Retention = []string{"count, sum and maximum of each origin and hour, until the watermark passes the hour"}
		n.StateBytes = 1_340_000
		n.Tables = []string{"hourly"}
	})
	sink := node("sink", "parquet", 0.049, 0, "hourly").with(func(n *web.Node) {
		n.Key, n.Location = []string{"origin"}, "out/flights/*.parquet"
	})
	source := node("source", "flights", 0, 1).with(func(n *web.Node) {
		n.Columns = "date time, delay int64, distance int64, origin string, destination string"
		n.Location = "testdata/flights.parquet"
	})
	return append(load(0, 0.71, 0.02, 0, source, node("key-by", "key-by-1", 1, 1, "flights")),
		load(1, 0.38, 0, 0.04, window, sink)...)
}

// flights is a single-process backfill from a file.
func flights() *job {
	s := scenario{
		name: "flights", state: web.Running, rate: 2_910_000, pace: steady, age: 0.4, ran: 9 * time.Minute,
		delay: 25 * 365 * 24 * time.Hour, nodes: flightNodes(),
		workers: []status.Worker{worker(1, func(w *status.Worker) { w.Name = "laptop"; w.Splits, w.Partitions = 1, 8 })},
		splits:  1, parts: 8,
	}
	return s.job()
}

func finished() *job {
	s := scenario{
		name: "flights-2001", state: web.Finished, rate: 1_200_000, pace: steady, ran: 14 * time.Minute,
		stopped: 3 * time.Hour, delay: 25 * 365 * 24 * time.Hour, nodes: flightNodes(), splits: 12, parts: 8,
	}
	j := s.job()
	j.state = func(now time.Time) web.Job {
		x := s.at(now)
		x.Status.Ended = true
		x.Summary.FinishedAt = &x.Summary.CommittedAt
		return x
	}
	return j
}

// shopNodes joins orders with their payments.
func shopNodes(busy, blocked, queue float64) []operator {
	var nodes []operator
	nodes = append(nodes, load(0, 0.41, blocked, 0,
		node("source", "orders", 0, 0.62).with(func(n *web.Node) {
			n.Location, n.Columns = "kafka://broker-1:9092/orders", "id string, shop string, amount decimal(12,2), at time"
		}),
		node("source", "payments", 0, 0.38).with(func(n *web.Node) {
			n.Location, n.Columns = "kafka://broker-1:9092/payments", "order string, method string, at time"
		}),
		node("filter", "not-cancelled", 0.62, 0.6, "orders"))...)
	nodes = append(nodes, load(1, busy, 0.01, queue,
		node("join", "paid-orders", 0.98, 0.37, "not-cancelled", "payments").with(func(n *web.Node) {
			n.Key, n.StateBytes, n.Tables = []string{"id"}, 1_480<<20, []string{"paid-orders/left", "paid-orders/right"}
			n.Columns = "id string, shop string, amount decimal(12,2), method string, at time"
			n.Retention = []string{"orders without a payment, for 24 hours", "payments without an order, for 24 hours"}
		}))...)
	return append(nodes, load(2, 0.22, 0, 0.05,
		node("window", "sales-per-minute", 0.37, 0.004, "paid-orders").with(func(n *web.Node) {
			n.Key, n.StateBytes, n.Tables, n.RowsLate = []string{"shop"}, 23<<20, []string{"sales"}, 214
			n.Columns = "shop string, start time, end time, sales decimal(18,2), orders int64"
			n.Retention = []string{"sum and count of each shop and minute, until the watermark passes the minute"}
		}),
		node("sink", "sales", 0.004, 0, "sales-per-minute").with(func(n *web.Node) {
			n.Key, n.Location = []string{"shop"}, "kafka://broker-1:9092/sales"
		}),
		node("sink", "archive", 0.37, 0, "paid-orders").with(func(n *web.Node) {
			n.Key, n.Location = []string{"shop"}, "s3://acme-archive/orders"
		}))...)
}

// orders is healthy, has dead letters, state and a savepoint.
func orders() *job {
	s := scenario{
		name: "orders", state: web.Running, rate: 84_000, pace: steady, age: 0.7, ran: 30 * time.Hour,
		lag: func(float64) float64 { return 0.9 }, delay: 4 * time.Second, nodes: shopNodes(0.52, 0, 0.08),
		workers: []status.Worker{worker(1, nil), worker(2, nil), worker(3, nil)},
		splits:  12, parts: 48, dead: 1_284, savepoint: 2*time.Hour + 12*time.Minute,
	}
	j := s.job()
	j.dead, j.tables, j.rows = deadLetters(), shopTables(), shopRows()
	return j
}

// lostWorkers has just lost two of its five workers.
func lostWorkers() *job {
	silent := worker(4, func(w *status.Worker) { w.HeartbeatAge, w.Busy, w.Blocked, w.Queue = 7.2, nil, nil, nil })
	s := scenario{
		name: "clicks", state: web.Stuck, rate: 410_000, age: 8.6, ran: 52 * time.Hour, delay: 14 * time.Second,
		pace: func(ago float64) float64 {
			if ago < 40 {
				return 0.45
			}
			return 1
		},
		lag:   func(ago float64) float64 { return max(0.8, 40-ago) },
		nodes: shopNodes(0.81, 0, 0.4),
		stuck: []string{
			"the splits and partitions of group 3 (last run by worker-3) wait for a worker",
			"worker worker-4 has been silent for 7s",
		},
		workers: []status.Worker{worker(1, nil), worker(2, nil), silent, worker(5, nil)},
		splits:  20, parts: 80,
	}
	j := s.job()
	j.state = func(now time.Time) web.Job {
		x := s.at(now)
		x.Status.Moving = true
		return x
	}
	for i := range j.assignments.Partitions {
		if p := &j.assignments.Partitions[i]; p.Worker == "worker-5" {
			p.Worker = ""
		}
	}
	return j
}

// brokenStore cannot write to its bucket.
func brokenStore() *job {
	fails := func(w *status.Worker) {
		w.Outage, w.OutageFor, w.Busy, w.Blocked = "put of clicks/packs/8c41f02e is not answered", 187, new(0.0), new(1.0)
		w.Snapshot, w.SnapshotPhase, w.SnapshotFor, w.Queue = 1, "upload", 186, new(1.0)
	}
	return scenario{
		name: "invoices", state: web.Stuck, rate: 12_500, age: 188, ran: 76 * time.Hour, delay: 3 * time.Second,
		pace: func(ago float64) float64 {
			if ago < 188 {
				return 0
			}
			return 1
		},
		lag:   func(ago float64) float64 { return max(0.6, 188-ago) },
		nodes: shopNodes(0, 1, 1),
		stuck: []string{
			"bucket, as the coordinator sees it: put_if of invoices/CURRENT is not answered, and has failed before: " +
				"write tcp 10.0.3.17:51422->10.0.9.4:9000: i/o timeout, for 3m7s",
			"bucket, as worker-1 sees it: put of invoices/packs/8c41f02e is not answered, for 3m7s",
			"bucket, as worker-2 sees it: put of invoices/packs/8c41f02e is not answered, for 3m6s",
		},
		workers: []status.Worker{worker(1, fails), worker(2, fails)},
		splits:  12, parts: 48,
	}.job()
}

func stopped() *job {
	return scenario{
		name: "returns", state: web.Stopped, rate: 3_100, pace: steady, ran: 210 * time.Hour, stopped: 16 * time.Hour,
		lag: func(float64) float64 { return 0.5 }, delay: 2 * time.Second, nodes: shopNodes(0.2, 0, 0), splits: 6, parts: 16,
		savepoint: 20 * time.Hour,
	}.job()
}

// large has 4,096 partitions, 1,000 splits and a stage that causes backpressure.
func large() *job {
	s := scenario{
		name: "sessions", state: web.Slow, rate: 6_200_000, age: 1.2, ran: 700 * time.Hour, delay: 95 * time.Second,
		pace: steady, lag: func(ago float64) float64 { return 610 * math.Exp(-ago/1500) }, nodes: shopNodes(0.99, 0.86, 0.97),
		slow: []string{"the queue of stage 1 at worker-7 is 97 % full, and so are 23 more: " +
			"its lanes are busy for 99 % of the time"},
		splits: 1000, parts: 4096,
	}
	for i := range 24 {
		s.workers = append(s.workers, worker(i+1, func(w *status.Worker) {
			w.Busy, w.Blocked, w.Queue, w.Splits, w.Partitions = new(0.99), new(0.86), new(0.97), 41, 170
			w.Lag, w.LagRows = new(610.0), new(int64(158_000_000))
		}))
	}
	return s.job()
}

// lake mirrors 1,000 tables, of which a few need attention.
func lake() *job {
	m := mirrors.Mirror{Name: "shop", Counts: map[mirrors.State]int{}, Tables: []mirrors.Table{
		{Name: "public.audit_log", State: mirrors.SetAside, Problem: "user sabot lacks permission to select on table " +
			"public.audit_log. Run:\n  grant select on public.audit_log to sabot;"},
		{Name: "public.users", State: mirrors.CopyingAgain, Done: new(0.8), Rows: 91_000, Waiting: 40_000},
		{Name: "public.events", State: mirrors.Copying, Done: new(0.42), Rows: 38_000_000, Waiting: 610_000},
		{Name: "public.carts", State: mirrors.Dropped},
		{Name: "public.orders", State: mirrors.Following, Lag: new(0.4), DroppedColumns: []string{"fax"}},
		{Name: "public.prices", State: mirrors.Following, Lag: new(0.4), Verified: &mirrors.Verification{
			EqualAt: time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC), Differing: 2, Repairing: true}},
	}}
	for i := len(m.Tables); i < 1000; i++ {
		m.Tables = append(m.Tables, mirrors.Table{Name: fmt.Sprint("tenant_", i, ".items"), State: mirrors.Following,
			Rows: int64(i * i), Lag: new(0.4), Destination: fmt.Sprint("s3://acme-lake/tenant_", i, "/items")})
	}
	for _, t := range m.Tables {
		m.Counts[t.State]++
	}
	s := scenario{
		name: "lake", state: web.Running, rate: 900, pace: steady, age: 0.4, ran: 3 * time.Hour,
		nodes:   load(0, 0.1, 0, 0, node("mirror", "shop", 1, 1)),
		workers: []status.Worker{worker(1, nil)}, splits: 1, parts: 1,
	}
	j := s.job()
	j.mirrors = []mirrors.Mirror{m}
	j.state = func(now time.Time) web.Job {
		x := s.at(now)
		x.State = web.Degraded
		x.Status.Problems = []string{`The table "shop.public.audit_log" is set aside: ` + m.Tables[0].Problem}
		x.Status.Mirrors = []mirrors.Mirror{{Name: m.Name, Counts: m.Counts}}
		return x
	}
	return j
}
