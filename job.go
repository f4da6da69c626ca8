package sabot

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/udf"
)

// Job builds a dataflow graph. Its methods do no I/O and return no errors: [Job.Plan] reports all
// errors together, each with the file and line of the call. A Job is not safe for concurrent use
// until Plan has returned.
type Job struct {
	name     string
	at       string
	nodes    []*plan.Node
	dead     connectors.Sink
	maxBad   float64
	problems []error
	partial  bool   // Problem was called
	location string // set by At; overrides the caller's file and line
	unnamed  map[string]int
	// automatic marks the nodes with generated names.
	automatic map[*plan.Node]bool
	// lateRows overrides Stream.Late for projections that are part of an operator.
	lateRows  map[*plan.Node]func() *Stream
	decisions map[string]string // set by Resolve
	owner     string            // set by Expansion.Own
	scope     string            // the prefix of generated names; see Expansion.Own

	statements []plan.Statement
	connects   []ConnectFunc
	externals  map[string]*udf.External // by ID
}

// NewJob returns an empty job. Its name is the prefix of its objects in the bucket, and may
// consist of lower-case letters, digits, '.', '_' and '-'.
func NewJob(name string) *Job {
	return &Job{
		name:      name,
		at:        caller(),
		unnamed:   map[string]int{},
		automatic: map[*plan.Node]bool{},
		lateRows:  map[*plan.Node]func() *Stream{},
	}
}

// Name returns the job's name.
func (j *Job) Name() string { return j.name }

// DeadLetters sends dead letters to a committed sink in addition to the bucket. The columns
// are operator, reason, split (nullable), row (nullable int64) and letter (the whole entry as
// JSON).
func (j *Job) DeadLetters(s connectors.Sink) { j.dead = s }

// DeadLetterSink returns the sink set by DeadLetters, or nil.
func (j *Job) DeadLetterSink() connectors.Sink { return j.dead }

// MaxBad sets the tolerated fraction of bad records, in (0, 1]. The job stops if the recent records
// of any source or operator exceed it: the last 1,000, or 100/fraction if that is more. The default
// is 0.1, and --max-bad takes precedence.
func (j *Job) MaxBad(fraction float64) {
	if !(fraction > 0 && fraction <= 1) {
		j.problem(j.here(), "MaxBad is %v: it must be above 0 and at most 1", fraction)
	}
	j.maxBad = fraction
}

// MaxBadFraction returns the fraction set by MaxBad, or 0.
func (j *Job) MaxBadFraction() float64 { return j.maxBad }

// Plan returns the job's logical plan, or an [Invalid] error that lists every problem found while
// building it. Column names and types are checked later, when the job starts. If the job has
// deferred parts, the plan is only an outline; see [Job.Resolve].
func (j *Job) Plan() (*plan.Plan, error) {
	bad := append([]error(nil), j.problems...)
	if j.name == "" && !j.partial {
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
		if !n.IsTerminal() && n.Kind != plan.KindDeferred && !used[n.ID] && !j.partial {
			for j.lateRows[n] != nil { // name the operator, not its final projection
				n = j.nodes[n.Inputs[0]]
			}
			bad = append(bad, fmt.Errorf("%s: the rows of %q are not used; send them to a sink, or remove it", n.At,
				n.Label()))
		}
	}
	if len(bad) > 0 {
		return nil, WithKind(Invalid, errors.Join(bad...))
	}
	j.assignOwners()
	return &plan.Plan{Job: j.name, Nodes: j.nodes, Decisions: j.decisions, Script: j.statements}, nil
}

func (j *Job) problem(at, format string, args ...any) {
	j.problems = append(j.problems, fmt.Errorf("%s: %s", at, fmt.Sprintf(format, args...)))
}

// At sets the source location that errors report for subsequent calls, such as a line of a job
// file. An empty string restores the default, which is the file and line of the Go caller.
func (j *Job) At(location string) { j.location = location }

// AddStatements records SQL from which the job is built, so that the bucket can show it. It is intended
// for front ends, and does not affect what the job computes.
func (j *Job) AddStatements(statements ...plan.Statement) {
	j.statements = append(j.statements, statements...)
}

// Problem records an error for Plan to report. It is intended for front ends such as the job file
// parser. The graph may then be incomplete, so Plan no longer reports unused streams or a
// missing name.
func (j *Job) Problem(location string, err error) {
	j.partial = true
	j.problem(location, "%s", err)
}

// add appends a node. An unnamed node gets a generated name, which may change when the job is
// edited. Stateful nodes therefore need an explicit name.
func (j *Job) add(kind plan.NodeKind, name string, impl any, inputs ...*Stream) *plan.Node {
	n := &plan.Node{ID: len(j.nodes), Name: name, Kind: kind, At: j.here(), Impl: impl}
	if name != j.owner {
		n.Owner = j.owner
	}
	if name == "" {
		stem := fmt.Sprintf("%s-", kind)
		if j.scope != "" {
			stem = fmt.Sprintf("%s.step-", j.scope)
		}
		j.unnamed[stem]++
		j.automatic[n] = true
		n.Name = fmt.Sprint(stem, j.unnamed[stem])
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

// requireName reports a stateful node that has only a generated name.
func (j *Job) requireName(n *plan.Node, operator string) {
	if j.automatic[n] {
		j.problem(n.At, "%s needs a name, under which its state is stored", operator)
	}
}

var validName = regexp.MustCompile(`^[a-zA-Z0-9][-\w.]*$`)

// badName returns the rule that a name breaks, or an empty string.
func badName(name string) string {
	if len(name) > 64 {
		return "is longer than 64 bytes"
	}
	if !validName.MatchString(name) {
		return "must start with a letter or digit and contain only letters, digits, '-', '_' and '.'"
	}
	return ""
}

// here returns the location that At has set, or else that of the caller, which is slow to find.
func (j *Job) here() string {
	if j.location != "" {
		return j.location
	}
	return caller()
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

// SourceOption configures [Job.Source].
type SourceOption func(*Job, *plan.Node)

// TimeOption configures [EventTime] and [EventTimeOf].
type TimeOption func(*Job, *plan.Node)

// EventTime selects the event-time column. It must be a timestamp or date, a number with
// [TimeUnit], or a string with [TimeFormat]. A row with a null or unparsable event time becomes a
// dead letter.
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

// EventTimeOf is like [EventTime], but computes the event time with an expression.
func EventTimeOf(e Expr, opts ...TimeOption) SourceOption {
	return func(j *Job, n *plan.Node) {
		n.Source.TimeExpr = &e
		j.eventTime(n, opts)
	}
}

func (j *Job) eventTime(n *plan.Node, opts []TimeOption) {
	n.TimeSpec().MaxFuture = 24 * time.Hour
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

// TimeFormat declares that the event time is a string in a strptime format, such as "%Y-%m-%d".
// Without %z, times are in UTC.
func TimeFormat(format string) TimeOption {
	return func(j *Job, n *plan.Node) { j.readTime(n, "parse_time", format) }
}

// readTime wraps a source's event time in a function that converts it to a timestamp.
func (j *Job) readTime(n *plan.Node, function, how string) {
	s := n.TimeSpec()
	formatted := s.TimeExpr != nil && s.TimeExpr.Op == plan.OpCall &&
		(s.TimeExpr.Func == "to_timestamp" || s.TimeExpr.Func == "parse_time")
	if formatted && s.TimeCol == "" {
		j.problem(n.At, "the event time of %q has more than one format: use one TimeUnit or one TimeFormat", n.Name)
	}
	of, _ := s.EventTime()
	e := Call(function, of, how)
	s.TimeCol, s.TimeExpr = "", &e
}

// MaxDelay bounds how far out of order rows may arrive. A split's watermark is its highest event
// time minus d. The default is 0.
func MaxDelay(d time.Duration) TimeOption {
	return func(j *Job, n *plan.Node) { n.TimeSpec().MaxDelay = j.nonNegative(n, "MaxDelay", d) }
}

// MaxFuture limits how far an event time may be ahead of the wall clock. Rows beyond the limit
// become dead letters, because one wrong year would otherwise make all later rows late. The default
// is 24 hours.
func MaxFuture(d time.Duration) TimeOption {
	return func(j *Job, n *plan.Node) { n.TimeSpec().MaxFuture = j.nonNegative(n, "MaxFuture", d) }
}

// IdleAfter excludes a split from the watermark once it has returned no rows for d. If all splits
// are idle, unions and joins stop waiting for the source. Time spent in backpressure or under a
// rate limit does not count. By default, splits never become idle.
func IdleAfter(d time.Duration) TimeOption {
	return func(j *Job, n *plan.Node) { n.TimeSpec().Idle = j.nonNegative(n, "IdleAfter", d) }
}

// ClockAfter is like [IdleAfter], but while all splits are idle, the watermark follows the wall clock,
// less [MaxDelay]. The last windows then close without further rows. Rows that arrive afterwards with
// older times are late. The watermark moves in steps of d, but of at least a second and at most a minute.
func ClockAfter(d time.Duration) TimeOption {
	return func(j *Job, n *plan.Node) {
		if d <= 0 {
			j.problem(n.At, "ClockAfter (clock_after) of %q is %s, but must be positive", n.Name, d)
		}
		n.TimeSpec().Idle, n.TimeSpec().FollowsClock = d, true
	}
}

// SkipLost lets the job continue if unread rows have been deleted, for example by a topic's
// retention policy. The loss is counted and logged. By default, the job stops and reports it.
func SkipLost() SourceOption {
	return func(_ *Job, n *plan.Node) { n.Source.SkipLost = true }
}

func (j *Job) nonNegative(n *plan.Node, what string, d time.Duration) time.Duration {
	if d < 0 {
		j.problem(n.At, "%s of %q is negative: %s", what, n.Name, d)
	}
	return d
}

// Source adds a source and returns its stream. The name identifies the source's positions across
// restarts. Every operator name must be unique in the job, have at most 64 bytes, start with a
// letter or digit, and contain only letters, digits, '-', '_' and '.'.
func (j *Job) Source(name string, s connectors.Source, opts ...SourceOption) *Stream {
	n := j.add(plan.KindSource, name, s)
	n.Source = &plan.SourceSpec{}
	if s == nil {
		j.problem(n.At, "source %q is nil", name)
	} else {
		n.Source.Identity = s.Capabilities().Location
	}
	for _, o := range opts {
		o(j, n)
	}
	if _, timed := n.Source.EventTime(); !timed {
		if s, ok := s.(sequence); ok && s.hasTimeBounds() {
			j.problem(n.At, "source %q switches inputs at an event time, but has none: declare a WATERMARK", name)
		}
	}
	return &Stream{j, n}
}

// ConnectFunc returns the connector of a source or a lookup that a deferred part has added to a stored plan,
// or nil if it knows none. It does no I/O.
type ConnectFunc func(stored *plan.Plan, n *plan.Node) (any, error)
