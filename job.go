package sabot

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/plan"
)

// Job is a dataflow under construction. Building it does no I/O. Mistakes are collected, and Plan
// reports all of them with the file and line of the call. A Job must not be used concurrently
// until Plan has returned.
type Job struct {
	name     string
	at       string
	nodes    []*plan.Node
	dead     connectors.Sink
	maxBad   float64
	problems []error
	partial  bool   // Problem was called
	place    string // set by At; empty: use the file and line of the call
	unnamed  map[plan.NodeKind]int
	// automatic has the nodes that the user has not named.
	automatic map[*plan.Node]bool
}

// NewJob returns an empty job. Its name is the prefix of its objects in the bucket, and may
// consist of lower-case letters, digits, '.', '_' and '-'.
func NewJob(name string) *Job {
	return &Job{name: name, at: caller(), unnamed: map[plan.NodeKind]int{}, automatic: map[*plan.Node]bool{}}
}

// Name returns the job's name.
func (j *Job) Name() string { return j.name }

// DeadLetters writes the job's dead letters to a committed sink instead of files in the bucket.
// Their columns are operator, reason, split (nullable), row (int64, nullable) and letter, which
// is the whole dead letter as JSON.
func (j *Job) DeadLetters(s connectors.Sink) { j.dead = s }

// DeadLetterSink returns the sink set by DeadLetters, or nil.
func (j *Job) DeadLetterSink() connectors.Sink { return j.dead }

// MaxBad sets the share of bad records that the job accepts, above 0 and at most 1. The job stops
// if, after the first 1,000, a larger share of a source's records or of an operator's rows is
// bad. The default is 0.1. The flag --max-bad takes precedence.
func (j *Job) MaxBad(share float64) {
	if !(share > 0 && share <= 1) {
		j.problem(cmp.Or(j.place, caller()), "MaxBad is %v: it must be above 0 and at most 1", share)
	}
	j.maxBad = share
}

// MaxBadShare returns the share set by MaxBad, or 0.
func (j *Job) MaxBadShare() float64 { return j.maxBad }

// Plan returns the job as data, or an error of kind Invalid that lists all mistakes.
func (j *Job) Plan() (*plan.Plan, error) {
	bad := append([]error(nil), j.problems...)
	if j.name == "" {
		bad = append(bad, fmt.Errorf("%s: the job has no name", j.at))
	}
	used := map[int]bool{}
	for _, n := range j.nodes {
		for _, in := range n.Inputs {
			used[in] = true
		}
	}
	if len(j.nodes) == 0 && len(bad) == 0 {
		bad = append(bad, fmt.Errorf("%s: the job has no source", j.at))
	}
	for _, n := range j.nodes {
		if n.Sink == nil && !used[n.ID] && !j.partial {
			bad = append(bad, fmt.Errorf("%s: the rows of %q are not used; send them to a sink, or remove it", n.At,
				n.Name))
		}
	}
	if len(bad) > 0 {
		return nil, WithKind(Invalid, errors.Join(bad...))
	}
	return &plan.Plan{Job: j.name, Nodes: j.nodes}, nil
}

func (j *Job) problem(at, format string, args ...any) {
	j.problems = append(j.problems, fmt.Errorf("%s: %s", at, fmt.Sprintf(format, args...)))
}

// At sets the place that messages name for the following calls, such as a line of a job file,
// instead of the file and line of the Go call. An empty place restores the default.
func (j *Job) At(place string) { j.place = place }

// Problem adds an error to those that Plan reports. Packages that build jobs from other formats
// than Go code use it for mistakes that they find themselves. Operators with such a mistake may be missing in the
// job, so Plan does not report rows that nothing uses then.
func (j *Job) Problem(place string, err error) {
	j.partial = true
	j.problem(place, "%s", err)
}

// add appends a node. Without a name, it is named after its kind and a number. Such a name may
// change when the job is edited, so nodes that hold state need one from the user.
func (j *Job) add(kind plan.NodeKind, name string, impl any, inputs ...*Stream) *plan.Node {
	n := &plan.Node{ID: len(j.nodes), Name: name, Kind: kind, At: cmp.Or(j.place, caller()), Impl: impl}
	if name == "" {
		j.unnamed[kind]++
		j.automatic[n] = true
		n.Name = fmt.Sprintf("%s-%d", kind, j.unnamed[kind])
	} else if why := badName(name); why != "" {
		j.problem(n.At, "the name %q %s", name, why)
	}
	for _, o := range j.nodes {
		if o.Name == n.Name {
			const text = "the name %q is already used by the %s at %s: choose another, because state is stored by name"
			j.problem(n.At, text, n.Name, o.Kind, o.At)
		}
	}
	for _, in := range inputs {
		switch {
		case in == nil:
			j.problem(n.At, "the input of %q is a nil stream", n.Name)
		case in.job != j:
			j.problem(n.At, "the input of %q belongs to another job, %q", n.Name, in.job.name)
		default:
			n.Inputs = append(n.Inputs, in.node.ID)
		}
	}
	j.nodes = append(j.nodes, n)
	return n
}

// badName returns the rule that a name breaks, or an empty string.
func badName(name string) string {
	if len(name) > 64 {
		return "is longer than 64 bytes"
	}
	for i, c := range []byte(name) {
		switch {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9':
		case (c == '-' || c == '_' || c == '.') && i > 0:
		default:
			return "must start with a letter or digit and contain only letters, digits, '-', '_' and '.'"
		}
	}
	return ""
}

// caller returns file:line of the innermost frame outside this package.
func caller() string {
	var pcs [16]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(2, pcs[:])])
	for {
		f, more := frames.Next()
		if !strings.HasPrefix(f.Function, "github.com/sabot-stream/sabot.") || strings.HasSuffix(f.File, "_test.go") {
			return fmt.Sprintf("%s:%d", filepath.Base(f.File), f.Line)
		}
		if !more {
			return "?"
		}
	}
}

// SourceOption is an option of Job.Source.
type SourceOption func(*Job, *plan.Node)

// TimeOption is an option of EventTime.
type TimeOption func(*Job, *plan.Node)

// EventTime sets the column that holds the event time of the rows. It must be a timestamp or date
// or, with TimeUnit or TimeFormat, a number or text. A row whose event time is null or cannot be
// parsed becomes a dead letter.
//
//	sabot.EventTime("at")
//	sabot.EventTime("ts", sabot.TimeUnit(time.Millisecond))               // 1700000000000
//	sabot.EventTime("day", sabot.TimeFormat("%d/%m/%Y %H:%M"))            // 14/11/2023 22:13
//	sabot.EventTimeOf(sabot.Coalesce(sabot.Col("sent"), sabot.Col("at"))) // any timestamp expression
func EventTime(column string, opts ...TimeOption) SourceOption {
	return func(j *Job, n *plan.Node) {
		n.Source.TimeCol = column
		if column == "" {
			j.problem(n.At, "the event-time column of %q has no name", n.Name)
		}
		j.eventTime(n, opts)
	}
}

// EventTimeOf computes the event time of the rows from the source's columns. See EventTime.
func EventTimeOf(e Expr, opts ...TimeOption) SourceOption {
	return func(j *Job, n *plan.Node) {
		n.Source.TimeExpr = &e
		j.eventTime(n, opts)
	}
}

func (j *Job) eventTime(n *plan.Node, opts []TimeOption) {
	n.Source.MaxFuture = 24 * time.Hour
	for _, o := range opts {
		o(j, n)
	}
}

// TimeUnit declares that the event time is a number of seconds, milliseconds, microseconds or
// nanoseconds since 1970-01-01 UTC.
func TimeUnit(d time.Duration) TimeOption {
	units := map[time.Duration]string{
		time.Second:      "s",
		time.Millisecond: "ms",
		time.Microsecond: "us",
		time.Nanosecond:  "ns",
	}
	return func(j *Job, n *plan.Node) {
		if units[d] == "" {
			j.problem(n.At, "TimeUnit of %q is %s: it must be a second, millisecond, microsecond or nanosecond",
				n.Name, d)
		}
		j.readTime(n, "to_timestamp", units[d])
	}
}

// TimeFormat declares that the event time is text in a strptime format, such as %Y-%m-%d
// %H:%M:%S. Without %z, times are in UTC.
func TimeFormat(format string) TimeOption {
	return func(j *Job, n *plan.Node) { j.readTime(n, "parse_time", format) }
}

// readTime wraps a source's event time in a function that converts it to a timestamp.
func (j *Job) readTime(n *plan.Node, function, how string) {
	s := n.Source
	if s.TimeExpr != nil && s.TimeExpr.Op == plan.OpCall &&
		(s.TimeExpr.Func == "to_timestamp" || s.TimeExpr.Func == "parse_time") && s.TimeCol == "" {
		j.problem(n.At, "the event time of %q has more than one format: use one TimeUnit or one TimeFormat", n.Name)
	}
	of, _ := s.EventTime()
	e := Call(function, of, how)
	s.TimeCol, s.TimeExpr = "", &e
}

// MaxDelay sets how far the event time of a row may lag behind the latest one of its split. The
// watermark of the split is that latest time minus d. The default is 0.
func MaxDelay(d time.Duration) TimeOption {
	return func(j *Job, n *plan.Node) { n.Source.MaxDelay = j.positive(n, "MaxDelay", d) }
}

// MaxFuture sets how far ahead of the clock an event time may be. Rows beyond it become dead
// letters, because one wrong year would otherwise push the watermark past all other rows. The
// default is a day.
func MaxFuture(d time.Duration) TimeOption {
	return func(j *Job, n *plan.Node) { n.Source.MaxFuture = j.positive(n, "MaxFuture", d) }
}

// IdleAfter lets the watermark advance without a split that has had no rows for d, at every
// attempt to read it. If that applies to all splits, unions and joins do not wait for the source. Time
// in which the job could not read, for example because of backpressure or a rate limit, does not
// count. By default the watermark waits for every split.
func IdleAfter(d time.Duration) TimeOption {
	return func(j *Job, n *plan.Node) { n.Source.Idle = j.positive(n, "IdleAfter", d) }
}

// SkipLost lets the job continue if rows that it has not read yet no longer exist, for example
// because the retention of a topic has passed them. They are counted and logged. By default the job
// stops and reports how many rows are lost.
func SkipLost() SourceOption {
	return func(_ *Job, n *plan.Node) { n.Source.SkipLost = true }
}

func (j *Job) positive(n *plan.Node, what string, d time.Duration) time.Duration {
	if d < 0 {
		j.problem(n.At, "%s of %q is negative: %s", what, n.Name, d)
	}
	return d
}

// Source adds a source of rows.
func (j *Job) Source(name string, s connectors.Source, opts ...SourceOption) *Stream {
	n := j.add(plan.KindSource, name, s)
	n.Source = &plan.SourceSpec{}
	if s == nil {
		j.problem(n.At, "source %q is nil", name)
	} else if id, ok := s.(connectors.Identifier); ok {
		n.Source.Identity = id.Identity()
	}
	for _, o := range opts {
		o(j, n)
	}
	if _, timed := n.Source.EventTime(); !timed {
		if s, ok := s.(sequence); ok && s.clips() {
			j.problem(n.At, "source %q changes its input at an event time, but has none: set EventTime "+
				"(event_time in a job file)", name)
		}
	}
	return &Stream{j, n}
}
