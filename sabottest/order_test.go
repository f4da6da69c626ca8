package sabottest_test

import (
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/sabottest"
)

type step struct {
	At         time.Time
	Order      string
	Shop, What string
}

// Sorted by value, the steps of the order would come as close, open, pay.
func TestEqualTimesKeepTheOrderOfTheInput(t *testing.T) {
	type pair struct{ A, B string }
	pass := func(p *sabot.Proc[string, step, step]) {
		p.OnRow(func(s step) error { p.Emit(s); return nil })
	}
	before := map[string]func(steps, shops *sabot.Stream) *sabot.Stream{
		"source": func(steps, _ *sabot.Stream) *sabot.Stream { return steps },
		"as-of join": func(steps, shops *sabot.Stream) *sabot.Stream {
			return steps.KeyBy("shop").AsOfJoin("join", shops.Select(sabot.Col("shop")).KeyBy("shop"))
		},
		"current rows": func(steps, shops *sabot.Stream) *sabot.Stream {
			return steps.KeyBy("shop").LeftJoin("join", shops.Select(sabot.Col("shop")).KeyBy("shop"), sabot.CurrentRows())
		},
		"over": func(steps, _ *sabot.Stream) *sabot.Stream {
			return steps.KeyBy("shop").Over("before", sabot.AllBefore(), sabot.RowNumber().As("n"))
		},
		"process": func(steps, _ *sabot.Stream) *sabot.Stream {
			return sabot.Process(steps.KeyBy("order"), "pass", pass, sabot.InTimeOrder())
		},
	}
	for name, prepare := range before {
		job := func() *sabot.Job {
			job := sabot.NewJob("orders")
			steps := job.Source("steps", sabottest.Source[step](), sabot.EventTime("at"))
			shops := job.Source("shops", sabottest.Source[step](), sabot.EventTime("at"))
			shops.Sink("shops-out", sabottest.Sink[step]())
			orders := prepare(steps, shops).Add(sabot.Array(sabot.Col("what")).As("list")).KeyBy("order")
			emit := func(name string, rows *sabot.Stream, a, b any) {
				text := func(v any) sabot.Expr { return sabot.Call("concat", v) }
				rows.Select(text(a).As("a"), text(b).As("b")).Sink(name+"-out", sabottest.Sink[pair]())
			}
			what, previous := sabot.Col("what"), sabot.Lag("what", 1).As("previous")
			emit("lag", orders.Over("lag", sabot.AllBefore(), previous), sabot.Col("previous"), what)
			backward := orders.Over("backward", sabot.AllBefore().By(sabot.Desc("at")), previous)
			emit("backward", backward.Final("backward-final"), sabot.Col("previous"), what)
			top := orders.Top("top", 2, sabot.Latest(), sabot.Rank("rank"))
			emit("top", top.Final("top-final"), sabot.Col("rank"), what)
			sorted := orders.Top("sorted", 2, sabot.Asc("order"), sabot.Desc("at"), sabot.Rank("rank"))
			emit("sorted", sorted.Final("sorted-final"), sabot.Col("rank"), what)
			emit("last", orders.KeepLast("last", 0).Final("last-final"), "", what)
			ends := orders.Aggregate("ends", sabot.First("what").As("first"), sabot.Last("what").As("last"))
			emit("ends", ends.Final("ends-final"), sabot.Col("first"), sabot.Col("last"))
			lists := orders.Window(sabot.Tumbling(time.Minute)).
				Aggregate("lists", sabot.First("list").As("first"), sabot.Last("list").As("last"))
			emit("lists", lists.Stream, sabot.Col("first"), sabot.Col("last"))
			return job
		}
		t.Run(name, func(t *testing.T) {
			sabottest.Run(t, job, func(h *sabottest.Harness) {
				sabottest.Feed(h, "shops", step{Shop: "x", At: after(0)}, step{Shop: "y", At: after(0)})
				at := after(1)
				sabottest.Feed(h, "steps", step{at, "o", "x", "open"}, step{at, "o", "y", "pay"}, step{at, "o", "x", "close"})
				sabottest.Want(h, "lag-out", pair{"", "open"}, pair{"open", "pay"}, pair{"pay", "close"})
				if name != "process" { // the column of a Go function is not known to be its event time
					sabottest.Want(h, "backward-out", pair{"", "close"}, pair{"close", "pay"}, pair{"pay", "open"})
					sabottest.Want(h, "sorted-out", pair{"1", "close"}, pair{"2", "pay"})
				}
				sabottest.Want(h, "top-out", pair{"1", "close"}, pair{"2", "pay"})
				sabottest.Want(h, "last-out", pair{"", "close"})
				sabottest.Want(h, "ends-out", pair{"open", "close"})
				sabottest.Want(h, "lists-out", pair{"{open}", "{close}"})
			})
		})
	}
}
