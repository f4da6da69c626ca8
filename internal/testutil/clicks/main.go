// Command clicks is a job with two keyed stages in a row, for tests with several processes. It
// counts generated clicks by user, and aggregates these counts by country.
package main

import (
	"fmt"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/datagen"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/testutil/clicks/expect"
	"github.com/sabot-stream/sabot/run"
)

type params struct {
	Clicks int64  `help:"Number of clicks. 0 generates clicks without end." default:"100000"`
	Pace   int    `help:"Clicks per second, with current event times. 0 means no limit." default:"0"`
	Output string `help:"Folder for the output. Each sink publishes Parquet files to a subfolder." default:"out/clicks"`
}

// source returns the generator of the clicks.
func (p params) source() datagen.Source {
	if p.Pace > 0 {
		return datagen.Source{Rows: p.Clicks, Splits: expect.Splits, Rate: float64(p.Pace), Keys: expect.Users,
			Skew: expect.Skew, Disorder: expect.Disorder}
	}
	return expect.Source(p.Clicks)
}

// count holds the clicks of a user in a window.
type count struct {
	Key                    int64
	WindowStart, WindowEnd time.Time
	Clicks, Value          int64
}

// placed is a count with the country of its user.
type placed struct {
	Country       string
	User          int64
	At            time.Time
	Clicks, Value int64
}

// userSlot identifies a user in a time slot.
type userSlot struct {
	Slot time.Time
	User int64
}

// leader is the user with the most clicks in a country and time slot.
type leader struct {
	Country string
	Until   time.Time
	User    int64
	Clicks  int64
	Nth     int64 // number of the country's slots with clicks so far
}

// leaders sums the clicks of each user in time slots, and emits the user with the most clicks at
// the end of each slot.
func leaders(p *sabot.Proc[string, placed, leader]) {
	totals := sabot.NewMap[userSlot, int64](p, "sums")
	slots := sabot.NewCounter(p, "slots")
	over := p.Timer("over", sabot.ByEventTime, func(until time.Time) error {
		best := leader{Country: p.Key(), Until: until}
		for v, n := range totals.All() {
			if !v.Slot.Add(expect.Slot).Equal(until) {
				continue
			}
			if n > best.Clicks || (n == best.Clicks && v.User < best.User) {
				best.User, best.Clicks = v.User, n
			}
			totals.Remove(v)
		}
		slots.Inc()
		best.Nth = slots.Get()
		p.Emit(best)
		return nil
	})
	p.OnRow(func(r placed) error {
		v := userSlot{r.At.Truncate(expect.Slot), r.User}
		n, _ := totals.Get(v)
		totals.Put(v, n+r.Clicks)
		over.Set(v.Slot.Add(expect.Slot))
		return nil
	})
}

func clicks(p params) *sabot.Job {
	job := sabot.NewJob("clicks")
	users := job.Source("clicks", p.source(), sabot.EventTime("at", sabot.MaxDelay(expect.Disorder))).
		KeyBy("key").
		Window(sabot.Tumbling(expect.Window)).
		Aggregate("users", sabot.Count().As("clicks"), sabot.Sum("value").As("value"))
	users.Sink("users-out", p.sink("users"))

	countries := sabot.Map(users.Stream, "place", func(c count) (placed, error) {
		return placed{expect.Country(c.Key), c.Key, c.WindowStart, c.Clicks, c.Value}, nil
	}).KeyBy("country")
	countries.Window(sabot.Tumbling(expect.Long)).
		Aggregate("countries", sabot.Count().As("users"), sabot.Sum("clicks").As("clicks"),
			sabot.Max("value").As("most")).
		Sink("countries-out", p.sink("countries"))
	sabot.Process(countries, "leaders", leaders).Sink("leaders-out", p.sink("leaders"))
	return job
}

func (p params) sink(name string) connectors.Sink {
	return file.Sink{URL: fmt.Sprintf("%s/%s", p.Output, name), Format: file.Parquet}
}

func main() { run.Main(clicks) }
