// Command live aggregates orders from one Kafka topic into five-second totals per shop in another,
// exactly once. It embeds a broker, so it needs no Kafka installation. Kill and restart it to see
// that no order is lost or counted twice.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/kafka"
	"github.com/sabot-stream/sabot/run"
)

// order is a record of the topic orders.
type order struct {
	ID    string
	At    time.Time
	Shop  string
	Cents int64
}

const (
	ordersTopic = "orders"
	totalsTopic = "totals"
	window      = 5 * time.Second
)

func sales(brokers []string) *sabot.Job {
	job := sabot.NewJob("sales")
	job.Source("orders", kafka.Source{Brokers: brokers, Topic: ordersTopic, Like: order{}},
		sabot.EventTime("at", sabot.MaxDelay(time.Second))).
		KeyBy("shop").
		Window(sabot.Tumbling(window)).
		Aggregate("sales", sabot.Count().As("orders"), sabot.Sum("cents").As("cents")).
		Sink("totals", &kafka.Sink{Brokers: brokers, Topic: totalsTopic, Key: []string{"shop"}})
	return job
}

func main() {
	addrs := flag.String("brokers", "", "comma-separated Kafka brokers (default: an embedded broker)")
	folder := flag.String("folder", "out/live", "folder for the job's state and the in-process broker's topics")
	rate := flag.Int("rate", 500, "orders per second")
	every := flag.Duration("every", 0, "how often to print the table (default: 500ms on a terminal, otherwise 5s)")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	brokers := strings.FieldsFunc(*addrs, func(r rune) bool { return r == ',' })
	if err := live(ctx, brokers, *folder, *rate, *every); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

// live runs the job together with a broker, an order generator and a results display.
func live(ctx context.Context, brokers []string, folder string, rate int, every time.Duration) error {
	if len(brokers) == 0 {
		broker, err := startBroker(filepath.Join(folder, "broker"))
		if err != nil {
			return err
		}
		defer broker.Close()
		brokers = broker.ListenAddrs()
	}
	interrupted := ctx
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s, err := newShops(ctx, brokers)
	if err != nil {
		return err
	}
	defer s.close()
	go func() { cancel(s.sell(ctx, rate)) }()
	go func() { cancel(s.watch(ctx, os.Stdout, every)) }()
	_, err = run.Run(ctx, sales(brokers), run.Options{
		Bucket:     filepath.Join(folder, "state"),
		Checkpoint: 500 * time.Millisecond,
		HTTP:       "127.0.0.1:0",
		Notice:     func(text string) { fmt.Println(text) },
	})
	if interrupted.Err() != nil {
		fmt.Println("Stopped. Run the same command again to resume.")
		return nil
	}
	if cause := context.Cause(ctx); cause != nil { // the generator or the display failed
		return cause
	}
	return err
}
