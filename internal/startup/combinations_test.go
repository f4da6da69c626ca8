package startup

import (
	"slices"
	"strings"
)

// No failure concerns this part of the job. The views of clicks cannot be rebuilt without a loss.
var (
	commonScript = []string{
		"script SET client_views = true",
		"table items",
		"stream clicks",
		"script CREATE MATERIALIZED VIEW stock AS SELECT k, v FROM items",
		"script CREATE MATERIALIZED VIEW sums AS SELECT k, sum(v) FROM clicks GROUP BY k",
	}
	commonViews = []string{
		"client CREATE MATERIALIZED VIEW maxima AS SELECT w, max(v) FROM clicks GROUP BY w",
		"client CREATE MATERIALIZED VIEW minima AS SELECT v, min(w) FROM clicks GROUP BY v",
	}
)

// innocentBuild is accepted last, so it is still being built when the failures happen.
const innocentBuild = "client CREATE MATERIALIZED VIEW innocent AS SELECT v, count(*) FROM items GROUP BY v"

type requestKind struct {
	event   string
	isSound bool   // a healthy job accepts it
	givesUp string // the view whose state it consents to lose
}

// Pairs keep this order. In each log, a consent precedes a request that lacks one, and faulty
// requests both precede and follow sound ones.
var requestKinds = []requestKind{
	{event: "owner --rebuild=sums --allow-state-loss", isSound: true, givesUp: "sums"},
	{event: "owner --rebuild=minima"},
	{event: "owner --resnapshot=items", isSound: true},
	{event: "client CREATE MATERIALIZED VIEW mistaken AS SELECT nothing FROM items"},
	{event: "client SET allow_state_loss = on; DROP MATERIALIZED VIEW maxima", isSound: true, givesUp: "maxima"},
	{event: "client CREATE MATERIALIZED VIEW created AS SELECT k, w FROM items", isSound: true},
	{event: "client DROP MATERIALIZED VIEW minima"},
}

func (r requestKind) isOfOwner() bool { return strings.HasPrefix(r.event, "owner") }

// A failureKind has an input of its own, so that two failures do not depend on each other. In its
// texts, $ stands for its name. The input is named $_in, and the view or mirror $.
type failureKind struct {
	name   string
	input  string // as in the event that declares it
	query  string // of the view; empty for a mirrored table
	isNew  bool   // the view is in its first build
	change string // the event that any start can notice, if there is one
	report string // the event with which a running job notices the failure
}

const (
	ofTable  = "SELECT k, v FROM $_in"
	ofStream = "SELECT k, sum(v) FROM $_in GROUP BY k"
)

var failureKinds = []failureKind{
	{name: "bad_rows", input: "table", query: ofTable, report: "fail OPERATOR $"},
	{name: "bad_events", input: "stream", query: ofStream, report: "fail OPERATOR $"},
	{name: "bad_build", input: "table", query: ofTable, isNew: true, report: "fail OPERATOR $"},
	{name: "crashing", input: "table", query: ofTable, isNew: true, report: "fail CRASHES"},
	{name: "dropped", input: "table", query: ofTable, change: "alter $_in drop v",
		report: "fail DROPPED_COLUMN $_in"},
	{name: "renamed", input: "table", query: ofTable, change: "alter $_in rename v",
		report: "fail CHANGED_TABLE $_in v"},
	{name: "retyped", input: "table", query: ofTable, change: "alter $_in retype v",
		report: "fail RETYPED_COLUMN $_in v"},
	{name: "unbound", input: "table", query: "SELECT k, v & 1 FROM $_in", change: "alter $_in retype v",
		report: "fail RETYPED_COLUMN $_in v"},
	{name: "lost", input: "table", query: ofTable, report: "fail LOST_INPUT $_in"},
	{name: "no_log", input: "table", query: ofTable, report: "fail LOST_LOG $_in"},
	{name: "denied", input: "stream", query: ofStream, change: "deny $_in", report: "fail SOURCE $_in"},
	{name: "refused", input: "mirrored", report: "fail DESTINATION $.public.$_in"},
	{name: "emptied", input: "mirrored", report: "fail CHANGED_DESTINATION $.public.$_in"},
}

func (f failureKind) expand(text string) string { return strings.ReplaceAll(text, "$", f.name) }

// definition returns the event that adds the result. author is "script" or "client".
func (f failureKind) definition(author string) string {
	if f.input == "mirrored" { // It also copies items, because it stops if no destination works.
		return f.expand("script CREATE MIRROR $ FROM (connector = 'inert') TO (connector = 'inert', table = '$') " +
			"WITH (tables = ARRAY['public.items', 'public.$_in'])")
	}
	return author + f.expand(" CREATE MATERIALIZED VIEW $ AS "+f.query)
}

// A combination is one case of TestInvariants.
type combination struct {
	failures []failureKind
	author   string // of the views that fail: "script" or "client"
	flag     string // the consent of the process: empty, or --allow-state-loss
	restarts bool   // a new process meets the requests, instead of the next term
	requests []requestKind
}

// combinations lists the cases with some failures. Those with the same job follow each other.
func combinations(failures []failureKind) (all []combination) {
	for _, author := range []string{"script", "client"} {
		for _, flag := range []string{"", "--allow-state-loss"} {
			for _, requests := range upToTwo(requestKinds) {
				all = append(all,
					combination{failures, author, flag, false, requests},
					combination{failures, author, flag, true, requests})
			}
		}
	}
	return all
}

// upToTwo returns all subsets with at most two elements.
func upToTwo[T any](kinds []T) [][]T {
	all := [][]T{nil}
	for i, first := range kinds {
		all = append(all, []T{first})
		for _, second := range kinds[i+1:] {
			all = append(all, []T{first, second})
		}
	}
	return all
}

// job returns the input of the command "job" that sets the case up.
func (c combination) job() string {
	script, views, builds := slices.Clone(commonScript), slices.Clone(commonViews), []string{innocentBuild}
	for _, f := range c.failures {
		script = append(script, f.expand(f.input+" $_in"))
		switch definition := f.definition(c.author); {
		case f.isNew:
			builds = append(builds, definition)
		case strings.HasPrefix(definition, "client"): // A new job would skip the request.
			views = append(views, definition)
		default:
			script = append(script, definition)
		}
	}
	events := slices.Concat(script, []string{"start"}, views, []string{"continue", "checkpoint"}, builds,
		[]string{"start " + c.flag})
	return strings.Join(events, "\n")
}

// events returns the input of the command "attempts". An outage hides the inputs of the failures,
// or else clicks, from the start that meets the requests.
func (c combination) events(hasOutage bool) string {
	var earlier, events, outages, ends []string
	for _, f := range c.failures {
		switch {
		case !c.restarts:
			events = append(events, f.expand(f.change), f.expand(f.report))
		case f.change != "":
			events = append(events, f.expand(f.change))
		default: // The new process finds only what an earlier term has recorded.
			earlier = append(earlier, f.expand(f.report))
		}
		outages = append(outages, f.expand("outage $_in"))
		ends = append(ends, f.expand("recover $_in"))
	}
	if c.failures == nil {
		outages, ends = []string{"outage clicks"}, []string{"recover clicks"}
	}
	if earlier != nil {
		events = slices.Concat(earlier, []string{"continue"}, events)
	}
	for _, r := range c.requests {
		events = append(events, r.event)
	}
	start := []string{"continue"}
	if c.restarts {
		start = []string{"start " + c.flag}
	}
	if hasOutage {
		start = slices.Concat(outages, start, ends, []string{"continue"})
	}
	events = append(events, start...)
	return strings.Join(slices.DeleteFunc(events, func(event string) bool { return event == "" }), "\n")
}
