// Package queries implements the Nexmark queries as jobs. Each query is a method in its own file,
// with the equivalent SQL in its comment.
package queries

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/connectors/nexmark"
)

// Params select a query, its input and its output.
type Params struct {
	Query     string `help:"Query to run: q0 to q23." required:""`
	EventsDir string `help:"Folder with person.parquet, auction.parquet, bid.parquet and side_input.parquet, as sabot-bench nexmark-files writes them." required:"" placeholder:"DIR"`
	Output    string `help:"Folder in which the result is published as Parquet files." default:"out/nexmark" placeholder:"DIR"`

	// Generator replaces the files of events if its Events is not 0. Each table sets its own Table.
	Generator nexmark.Source `kong:"-"`
}

// Names returns the names of all queries, in the order of their numbers.
func Names() []string { return slices.SortedFunc(maps.Keys(query{}.queries()), byNumber) }

// Job returns the job of a query.
func Job(p Params) *sabot.Job {
	q := query{p, sabot.NewJob("nexmark-" + strings.ToLower(p.Query))}
	if build, ok := q.queries()[strings.ToLower(p.Query)]; ok {
		build()
	} else {
		q.job.Problem("--query", fmt.Errorf("there is no query %q; the queries are %s", p.Query, strings.Join(Names(), ", ")))
	}
	return q.job
}

// query provides the sources and the sink.
type query struct {
	Params
	job *sabot.Job
}

func (q query) persons() *sabot.Stream  { return q.events("person", sabot.Unique("id")) }
func (q query) auctions() *sabot.Stream { return q.events("auction", sabot.Unique("id")) }
func (q query) bids() *sabot.Stream     { return q.events("bid") }

// events reads a table. Generated event times may be far ahead of the wall clock.
func (q query) events(table string, more ...sabot.SourceOption) *sabot.Stream {
	var source connectors.Source = file.Source{URL: strings.TrimSuffix(q.EventsDir, "/") + "/" + table + ".parquet"}
	if generator := q.Generator; generator.Events != 0 {
		generator.Table = nexmark.Table(table)
		source = generator
	}
	at := sabot.EventTime("dateTime", sabot.MaxDelay(4*time.Second), sabot.Ordered(), sabot.MaxFuture(100*365*24*time.Hour))
	return q.job.Source(table, source, append(more, at)...)
}

func columns(names ...string) []sabot.Expr {
	out := make([]sabot.Expr, len(names))
	for i, name := range names {
		out[i] = sabot.Col(name)
	}
	return out
}

// result is the sink of the query.
func (q query) result() file.Sink { return file.Sink{URL: q.Output, Format: file.Parquet} }

// queries returns the methods that are queries, by name: Q5 is q5.
func (q query) queries() map[string]func() {
	out := map[string]func(){}
	v := reflect.ValueOf(q)
	for i := range v.NumMethod() {
		if build, ok := v.Method(i).Interface().(func()); ok {
			out[strings.ToLower(v.Type().Method(i).Name)] = build
		}
	}
	return out
}

// byNumber sorts q10 after q9.
func byNumber(a, b string) int {
	x, _ := strconv.Atoi(a[1:])
	y, _ := strconv.Atoi(b[1:])
	return x - y
}
