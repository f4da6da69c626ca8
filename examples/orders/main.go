// Command orders joins orders and payments from two Kafka topics into a PostgreSQL table.
package main

import (
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/kafka"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/run"
)

const (
	paymentTerm = 30 * time.Minute    // an unpaid order is overdue after this long
	forget      = 30 * 24 * time.Hour // how long one side waits for the other
)

type params struct {
	Brokers  []string `help:"Kafka brokers, separated by commas." default:"127.0.0.1:9092"`
	Database string   `help:"PostgreSQL connection string." default:"postgres://127.0.0.1/postgres"`
}

// order is a record of the topic orders.
type order struct {
	ID       string
	At       time.Time
	Customer string
	Cents    int64
}

// payment is a record of the topic payments.
type payment struct {
	OrderID string
	At      time.Time
	Method  string
}

// sale is a row of the table. Orders and payments each fill some columns, so they fit one stream.
type sale struct {
	OrderID   string
	Customer  *string
	Cents     *int64
	OrderedAt *time.Time
	Method    *string
	PaidAt    *time.Time
	Overdue   bool
}

func fromOrder(o order) (sale, error) {
	return sale{OrderID: o.ID, Customer: &o.Customer, Cents: &o.Cents, OrderedAt: &o.At}, nil
}

func fromPayment(p payment) (sale, error) {
	return sale{OrderID: p.OrderID, Method: &p.Method, PaidAt: &p.At}, nil
}

// join merges an order and its payment, in either arrival order. Each change is an upsert.
func join(p *sabot.Proc[string, sale, sale]) {
	state := sabot.NewValue[sale](p, "sale", sabot.TTL(forget))
	update := func(s sale) {
		state.Put(s)
		p.Emit(s)
	}
	due := p.Timer("due", sabot.ByEventTime, func(time.Time) error {
		if s, ok := state.Get(); ok && s.PaidAt == nil {
			s.Overdue = true
			update(s)
		}
		return nil
	})
	p.OnRow(func(in sale) error {
		s, _ := state.Get()
		s.OrderID = in.OrderID
		if in.OrderedAt != nil {
			s.Customer, s.Cents, s.OrderedAt = in.Customer, in.Cents, in.OrderedAt
			due.Set(in.OrderedAt.Add(paymentTerm))
		}
		if in.PaidAt != nil {
			s.Method, s.PaidAt, s.Overdue = in.Method, in.PaidAt, false
		}
		update(s)
		return nil
	})
}

func sales(p params) *sabot.Job {
	job := sabot.NewJob("orders")
	// With IdleAfter, a topic without new records does not hold up the timers of the job.
	at := sabot.EventTime("at", sabot.MaxDelay(5*time.Second), sabot.IdleAfter(10*time.Second))
	orders := job.Source("orders", kafka.Source{Brokers: p.Brokers, Topic: "orders", Like: order{}}, at)
	payments := job.Source("payments", kafka.Source{Brokers: p.Brokers, Topic: "payments", Like: payment{}}, at)

	both := sabot.Map(orders, "from-order", fromOrder).Union(sabot.Map(payments, "from-payment", fromPayment))
	sabot.Process(both.KeyBy("order_id"), "join", join).
		Sink("table", &postgres.Sink{URL: p.Database, Table: "sales", Key: []string{"order_id"}, Create: true})
	return job
}

func main() {
	run.Main(sales, run.About[params]("Joins orders with their payments, from Kafka into PostgreSQL."))
}
