package sabot_test

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/connectors/channel"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// inMemory runs the examples on a bucket in memory. Programs usually call run.Main instead.
var inMemory = run.Options{Store: mem.New(), Log: slog.New(slog.DiscardHandler)}

// A job that filters rows and computes a column. Its sink is a Go function; connectors/file has a
// sink that writes files.
func ExampleNewJob() {
	type reading struct {
		Sensor  string
		Celsius float64
	}
	type alert struct {
		Sensor     string
		Fahrenheit float64
	}
	ctx := context.Background()
	in := channel.New[reading]()

	job := sabot.NewJob("alerts")
	job.Source("readings", in).
		Filter(sabot.Col("celsius").Gt(30)).
		Select(sabot.Col("sensor"), sabot.Col("celsius").Mul(1.8).Add(32).As("fahrenheit")).
		Immediate("print", callback.Immediate(func(_ context.Context, alerts []alert) error {
			for _, a := range alerts {
				fmt.Printf("%s: %.0f °F\n", a.Sensor, a.Fahrenheit)
			}
			return nil
		}))

	if _, err := in.Send(ctx, reading{"cellar", 12}, reading{"attic", 35}); err != nil {
		fmt.Println(err)
	}
	in.Close()
	if _, err := run.Run(ctx, job, inMemory); err != nil {
		fmt.Println(err)
	}
	// Output: attic: 95 °F
}

// Orders and revenue per shop and hour. A window is emitted once the watermark has reached its end;
// MaxDelay lets rows arrive up to a minute late before that.
func ExampleKeyed_Window() {
	type order struct {
		Shop  string
		At    time.Time
		Cents int64
	}
	type hourly struct {
		Shop        string
		WindowStart time.Time
		Orders      int64
		Cents       int64
	}
	ctx := context.Background()
	in := channel.New[order]()

	job := sabot.NewJob("revenue")
	job.Source("orders", in, sabot.EventTime("at", sabot.MaxDelay(time.Minute))).
		KeyBy("shop").
		Window(sabot.Tumbling(time.Hour)).
		Aggregate("hourly", sabot.Count().As("orders"), sabot.Sum("cents").As("cents")).
		Sink("print", callback.Committed(func(_ context.Context, _ connectors.OutputID, rows []hourly) error {
			for _, r := range rows {
				fmt.Printf("%s %s: %d orders, %d cents\n", r.Shop, r.WindowStart.Format("15:04"), r.Orders, r.Cents)
			}
			return nil
		}))

	noon := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	_, err := in.Send(ctx,
		order{"Lyon", noon, 900},
		order{"Oslo", noon.Add(20 * time.Minute), 200},
		order{"Lyon", noon.Add(59 * time.Minute), 1500},
		order{"Lyon", noon.Add(60 * time.Minute), 700},
	)
	if err != nil {
		fmt.Println(err)
	}
	in.Close()
	if _, err := run.Run(ctx, job, inMemory); err != nil {
		fmt.Println(err)
	}
	// Unordered output:
	// Lyon 12:00: 2 orders, 2400 cents
	// Oslo 12:00: 1 orders, 200 cents
	// Lyon 13:00: 1 orders, 700 cents
}

// Visits to a website. A visit ends when a user has been silent for half an hour.
func ExampleSession() {
	type click struct {
		User string
		At   time.Time
		Page string
	}
	type visit struct {
		User                   string
		WindowStart, WindowEnd time.Time
		Clicks                 int64
		Exit                   string
	}
	ctx := context.Background()
	in := channel.New[click]()

	job := sabot.NewJob("visits")
	job.Source("clicks", in, sabot.EventTime("at", sabot.MaxDelay(time.Minute))).
		KeyBy("user").
		Window(sabot.Session(30*time.Minute)).
		Aggregate("visits", sabot.Count().As("clicks"), sabot.Last("page").As("exit")).
		Sink("print", callback.Committed(func(_ context.Context, _ connectors.OutputID, rows []visit) error {
			for _, v := range rows {
				fmt.Printf("%s %s-%s: %d clicks, the last on %s\n", v.User, v.WindowStart.Format("15:04"),
					v.WindowEnd.Format("15:04"), v.Clicks, v.Exit)
			}
			return nil
		}))

	noon := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	_, err := in.Send(ctx,
		click{"ada", noon, "/home"},
		click{"bob", noon.Add(10 * time.Minute), "/home"},
		click{"ada", noon.Add(30 * time.Minute), "/shop"},
		click{"ada", noon.Add(90 * time.Minute), "/home"},
	)
	if err != nil {
		fmt.Println(err)
	}
	in.Close()
	if _, err := run.Run(ctx, job, inMemory); err != nil {
		fmt.Println(err)
	}
	// Unordered output:
	// ada 12:00-13:00: 2 clicks, the last on /shop
	// bob 12:10-12:40: 1 clicks, the last on /home
	// ada 13:30-14:00: 1 clicks, the last on /home
}

// A process function that reports carts abandoned for half an hour. Each item moves the timer of
// its cart; a checkout cancels it.
func ExampleProcess() {
	type event struct {
		Cart string
		At   time.Time
		Item string // empty: checkout
	}
	type abandoned struct {
		Cart  string
		Items int64
	}
	ctx := context.Background()
	in := channel.New[event]()

	job := sabot.NewJob("carts")
	carts := job.Source("events", in, sabot.EventTime("at")).KeyBy("cart")
	sabot.Process(carts, "abandoned", func(p *sabot.Proc[string, event, abandoned]) {
		items := sabot.NewCounter(p, "items")
		deadline := sabot.NewValue[time.Time](p, "deadline")
		expire := p.Timer("expire", sabot.ByEventTime, func(time.Time) error {
			p.Emit(abandoned{p.Key(), items.Get()})
			items.Clear()
			deadline.Clear()
			return nil
		})
		p.OnRow(func(e event) error {
			if at, ok := deadline.Get(); ok {
				expire.Cancel(at)
			}
			if e.Item == "" {
				items.Clear()
				deadline.Clear()
				return nil
			}
			items.Inc()
			at := e.At.Add(30 * time.Minute)
			deadline.Put(at)
			expire.Set(at)
			return nil
		})
	}).Immediate("print", callback.Immediate(func(_ context.Context, rows []abandoned) error {
		for _, r := range rows {
			fmt.Printf("cart %s: %d items left behind\n", r.Cart, r.Items)
		}
		return nil
	}))

	noon := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	_, err := in.Send(ctx,
		event{"a", noon, "tea"},
		event{"b", noon.Add(1 * time.Minute), "pen"},
		event{"a", noon.Add(20 * time.Minute), "cup"},
		event{"b", noon.Add(25 * time.Minute), ""},
	)
	if err != nil {
		fmt.Println(err)
	}
	in.Close()
	if _, err := run.Run(ctx, job, inMemory); err != nil {
		fmt.Println(err)
	}
	// Output: cart a: 2 items left behind
}

// Each order with the payment that arrives within an hour, or with 0 if there is none.
func ExampleKeyed_LeftJoin() {
	type order struct {
		ID int64
		At time.Time
	}
	type payment struct {
		OrderID, Cents int64
		At             time.Time
	}
	type paid struct{ ID, Cents int64 }
	ctx := context.Background()
	orders, payments := channel.New[order](), channel.New[payment]()

	job := sabot.NewJob("paid")
	byOrder := job.Source("payments", payments, sabot.EventTime("at")).KeyBy("order_id")
	job.Source("orders", orders, sabot.EventTime("at")).
		KeyBy("id").
		LeftJoin("paid", byOrder, sabot.Within(time.Hour)).
		Select(sabot.Col("id"), sabot.Coalesce(sabot.Col("cents"), 0).As("cents")).
		Sink("print", callback.Committed(func(_ context.Context, _ connectors.OutputID, rows []paid) error {
			for _, r := range rows {
				fmt.Printf("order %d: %d cents\n", r.ID, r.Cents)
			}
			return nil
		}))

	noon := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	if _, err := orders.Send(ctx, order{1, noon}, order{2, noon}); err != nil {
		fmt.Println(err)
	}
	if _, err := payments.Send(ctx, payment{1, 500, noon}, payment{2, 250, noon.Add(2 * time.Hour)}); err != nil {
		fmt.Println(err)
	}
	orders.Close()
	payments.Close()
	if _, err := run.Run(ctx, job, inMemory); err != nil {
		fmt.Println(err)
	}
	// Unordered output:
	// order 1: 500 cents
	// order 2: 0 cents
}

// Each reading of a meter, with its increase since the previous one and the mean of the last hour.
func ExampleKeyed_Over() {
	type reading struct {
		Meter string
		At    time.Time
		Total int64
	}
	type step struct {
		Total, Used int64
		Mean        float64
	}
	ctx := context.Background()
	in := channel.New[reading]()

	job := sabot.NewJob("steps")
	used := sabot.Col("total").Sub(sabot.Lag("total", 1).Or(0).Expr())
	job.Source("readings", in, sabot.EventTime("at")).
		KeyBy("meter").
		Over("steps", sabot.TimeBefore(time.Hour), sabot.Compute(used).As("used"), sabot.Avg("total").As("mean")).
		Sink("print", callback.Committed(func(_ context.Context, _ connectors.OutputID, rows []step) error {
			for _, r := range rows {
				fmt.Printf("%d: used %d, mean %.0f\n", r.Total, r.Used, r.Mean)
			}
			return nil
		}))

	noon := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	_, err := in.Send(ctx,
		reading{"a", noon, 10},
		reading{"a", noon.Add(30 * time.Minute), 12},
		reading{"a", noon.Add(2 * time.Hour), 17},
	)
	if err != nil {
		fmt.Println(err)
	}
	in.Close()
	if _, err := run.Run(ctx, job, inMemory); err != nil {
		fmt.Println(err)
	}
	// Unordered output:
	// 10: used 10, mean 10
	// 12: used 2, mean 11
	// 17: used 5, mean 17
}
