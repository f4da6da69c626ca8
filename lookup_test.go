package sabot_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/sabottest"
)

type purchase struct {
	ID      int64
	Country *string
}

type country struct{ Code, Name string }

type namedPurchase struct {
	ID   int64
	Name *string
}

func ptr[T any](v T) *T { return &v }

func namesOf(table connectors.Table) *sabot.Job {
	job := sabot.NewJob("purchases")
	job.Source("purchases", sabottest.Source[purchase]()).
		LeftLookup("countries", table, sabot.On("country", "code"), sabot.Columns(sabot.Col("id"), sabot.Col("name"))).
		Sink("out", sabottest.Sink[namedPurchase]())
	return job
}

var (
	purchases      = []purchase{{1, ptr("DE")}, {2, ptr("FR")}, {3, nil}, {4, ptr("XX")}, {5, ptr("DE")}}
	namedPurchases = []namedPurchase{{1, ptr("Germany")}, {2, ptr("France")}, {3, nil}, {4, nil}, {5, ptr("Germany")}}
)

func TestLookupInTable(t *testing.T) {
	job := func() *sabot.Job { return namesOf(sabot.TableOf(sabottest.Source[country]())) }
	sabottest.CrashEverywhere(t, job, func(h *sabottest.Harness) {
		sabottest.Feed(h, "purchases", purchases...)
		sabottest.Feed(h, "countries", country{"FR", "France"}, country{"DE", "Germany"})
		sabottest.Want(h, "out", namedPurchases...)
	})
}

func TestLookupByFunction(t *testing.T) {
	var calls atomic.Int64
	find := func(_ context.Context, keys []string, found func(string, country)) error {
		if calls.Add(1) == 1 {
			return sabot.WithKind(sabot.Retry, errors.New("try again"))
		}
		for _, c := range keys {
			if name := map[string]string{"DE": "Germany", "FR": "France"}[c]; name != "" {
				found(c, country{c, name})
			}
		}
		return nil
	}
	table := sabot.LookupFunc(find, sabot.Calls{}) // with one cache for all runs of the job
	sabottest.Run(t, func() *sabot.Job { return namesOf(table) }, func(h *sabottest.Harness) {
		sabottest.Feed(h, "purchases", purchases...)
		sabottest.Want(h, "out", namedPurchases...)
	})
	if n := calls.Load(); n != 4 {
		t.Errorf("the function was called %d times, want 4: one that failed, and once for each country", n)
	}
}

type pairKey struct{ A, B int64 }

// A function's keys can have several columns, and its rows need not repeat them. A key that it refuses does not affect the
// others in the same call.
func TestLookupOfSeveralColumns(t *testing.T) {
	type row struct{ A, B, Sum int64 }
	type input struct{ A, B int64 }
	adder := sabot.LookupFunc(func(_ context.Context, keys []pairKey, found func(pairKey, struct{ Sum int64 })) error {
		for _, k := range keys {
			if k.A == 3 {
				return errors.New("three is refused")
			}
			for range k.B {
				found(k, struct{ Sum int64 }{k.A + k.B})
			}
		}
		return nil
	}, sabot.Calls{Concurrent: 2, Cache: -1})
	sabottest.Run(t, func() *sabot.Job {
		job := sabot.NewJob("sums")
		job.MaxBad(1)
		job.Source("in", sabottest.Source[input]()).
			Lookup("sums", adder, sabot.On("b", "b"), sabot.On("a", "a"), sabot.Where(sabot.Col("sum").Gt(2)),
				sabot.Columns(sabot.Col("sums.a").As("a"), sabot.Col("in.b").As("b"), sabot.Col("sum"))).
			Sink("out", sabottest.Sink[row]())
		return job
	}, func(h *sabottest.Harness) {
		sabottest.Feed(h, "in", input{1, 1}, input{1, 2}, input{2, 0}, input{3, 3}, input{4, 1})
		sabottest.Want(h, "out", row{1, 2, 3}, row{1, 2, 3}, row{4, 1, 5})
	})
}

func TestLookupMistakes(t *testing.T) {
	job := sabot.NewJob("mistakes")
	in := job.Source("in", sabottest.Source[purchase]())
	in.Lookup("no-columns", sabot.TableOf(sabottest.Source[country]())).Sink("a", sabottest.Sink[purchase]())
	in.Lookup("no-table", nil, sabot.On("a", "b"), sabot.Within(time.Hour)).Sink("b", sabottest.Sink[purchase]())
	in.KeyBy("id").Join("j", in.KeyBy("id"), sabot.On("a", "b")).Sink("c", sabottest.Sink[purchase]())
	_, err := job.Plan()
	got := strings.Split(fmt.Sprint(err), "\n")
	want := []string{
		`"no-columns" needs a lookup key: add On(column, tableColumn)`,
		`the lookup "no-table" does not support time bounds: remove Within, Between, InWindow and KeepFor`,
		`the table of "no-table" is nil`,
		`On applies only to lookups: the join "j" takes its keys from KeyBy`,
	}
	for i := range got {
		_, got[i], _ = strings.Cut(got[i], ": ")
	}
	if !slices.Equal(got, want) {
		t.Errorf("Plan says\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
