package sabot

import (
	"cmp"
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/hybrid"
	"github.com/sabot-stream/sabot/internal/plan/mirror"
	"github.com/sabot-stream/sabot/internal/plan/outline"
)

// Job builds a dataflow graph. Its methods do no I/O and return no errors: [Job.Plan] reports all
// errors together, each with the file and line of the call. A Job is not safe for concurrent use
// until Plan has returned.
type Job outline.Job

// NewJob returns an empty job. Its name is the prefix of its objects in the bucket, and may
// consist of lower-case letters, digits, '.', '_' and '-'.
func NewJob(name string) *Job { return (*Job)(outline.NewJob(name)) }

func (j *Job) outline() *outline.Job { return (*outline.Job)(j) }

// Name returns the job's name.
func (j *Job) Name() string { return j.outline().Name() }

// DeadLetters sends dead letters to a committed sink in addition to the bucket. The columns
// are operator, reason, split (nullable), row (nullable int64) and letter (the whole entry as
// JSON).
func (j *Job) DeadLetters(s connectors.Sink) { j.outline().Settings().DeadLetters = s }

// MaxBad sets the tolerated fraction of bad records, in (0, 1]. The job stops if the recent records
// of any source or operator exceed it: the last 1,000, or 100/fraction if that is more. The default
// is 0.1, and --max-bad takes precedence.
func (j *Job) MaxBad(fraction float64) {
	if !(fraction > 0 && fraction <= 1) {
		j.problem(j.here(), "MaxBad is %v: it must be above 0 and at most 1", fraction)
	}
	j.outline().Settings().MaxBad = fraction
}

// Plan returns the job's operators as they are written, or an [Invalid] error that lists every problem
// found while building it. Column names and types are checked later, when the job starts.
func (j *Job) Plan() (*plan.Plan, error) { return j.outline().Plan() }

// Problem records an error of the program, such as an invalid parameter, so that the job reports it like
// its own and does not start. The location precedes the text of the error.
func (j *Job) Problem(location string, err error) { j.outline().Problem(location, err) }

func (j *Job) problem(at, format string, args ...any) { j.outline().Mistake(at, format, args...) }

func (j *Job) here() string { return j.outline().Here() }

// add appends a node without options, and returns its stream.
func (j *Job) add(kind plan.NodeKind, name string, impl any, inputs ...*Stream) (*Stream, *plan.Node) {
	streams := make([]*outline.Stream, len(inputs))
	for i, in := range inputs {
		streams[i] = in.outline()
	}
	out := j.outline().Add(&plan.Node{Kind: kind, Name: name, Impl: impl}, streams...)
	return (*Stream)(out), out.Node()
}

// requireName reports a stateful node that has only a generated name.
func (j *Job) requireName(n *plan.Node, operator string) {
	if j.outline().IsUnnamed(n) {
		j.problem(n.At, "%s needs a name, under which its state is stored", operator)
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
	n.TimeSpec().MaxFuture = plan.DefaultMaxFuture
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

// Ordered promises that no row of a split is more than [MaxDelay] out of order. Each row then advances
// the watermark at once, which keeps few windows open, but the rows that break the promise may be late.
//
// By default, the watermark passes stored rows, such as those of a file, only when all of them have been
// read. A row that is ahead of the wall clock counts only when its time has come.
func Ordered() TimeOption {
	return func(_ *Job, n *plan.Node) { n.TimeSpec().Ordered = true }
}

// MaxFuture limits how far an event time may be ahead of the wall clock. Rows beyond the limit
// become dead letters, because a row with a wrong year would otherwise stay in the state for years.
// The default is 24 hours.
func MaxFuture(d time.Duration) TimeOption {
	return func(j *Job, n *plan.Node) { n.TimeSpec().MaxFuture = j.nonNegative(n, "MaxFuture", d) }
}

// DropLate drops and counts late rows. By default they become dead letters, and too many of them stop
// the job. A join needs the option on both of its inputs. See also [Stream.Late].
func DropLate() TimeOption {
	return func(_ *Job, n *plan.Node) { n.TimeSpec().DropsLate = true }
}

// IdleAfter sets how long the watermark waits for a split without rows while other splits or sources
// advance. The silent split then follows them, d behind. The default is one minute. If d is 0, the
// watermark waits forever.
func IdleAfter(d time.Duration) TimeOption {
	return func(j *Job, n *plan.Node) {
		n.TimeSpec().Idle = cmp.Or(j.nonNegative(n, "IdleAfter", d), plan.NeverIdle)
	}
}

// ClockAfter is like [IdleAfter], but while all splits are idle, the watermark follows the wall clock,
// less [MaxDelay]. The last windows then close without further rows. Rows that arrive afterwards with
// older times are late. The watermark moves in steps of d, but of at least a second and at most a minute.
func ClockAfter(d time.Duration) TimeOption {
	return func(j *Job, n *plan.Node) {
		if d <= 0 {
			j.problem(n.At, "ClockAfter of %q is %s, but must be positive", n.Name, d)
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
	out, n := j.add(plan.KindSource, name, s)
	n.Source = &plan.SourceSpec{}
	if s == nil {
		j.problem(n.At, "source %q is nil", name)
	} else {
		n.Source.Identity = s.Capabilities().Location
	}
	for _, o := range opts {
		o(j, n)
	}
	if err := hybrid.CheckEventTime(name, s, n.Source); err != nil {
		j.problem(n.At, "%v", err)
	}
	return out
}

// Then returns a source that reads first to its end and then switches to next, like Flink's
// hybrid source. Use it to backfill from an archive before following live data:
//
//	midnight := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
//	orders := sabot.Then(
//		file.Source{URL: "s3://archive/orders/*.parquet"},
//		kafka.Source{Brokers: brokers, Topic: "orders", Start: kafka.Since(midnight)},
//	)
//
// The start position of next is fixed at the job's first start, so rows that arrive during the
// backfill are not missed. If next deletes them before they are read, the job stops; see
// [SkipLost]. Rows in both inputs are read twice; use [ThenAt] to avoid that.
//
// The source has the columns whose names and types match in both inputs. first must be bounded and
// must not watch for new splits. Its data may be deleted once it has been read.
func Then(first, next connectors.Source) connectors.Source { return ThenAt(time.Time{}, first, next) }

// ThenAt is like [Then] for overlapping inputs. It takes the rows with an event time before at from
// first, and all other rows from next. The source needs [EventTime], and next must start early
// enough:
//
//	sabot.ThenAt(midnight,
//		file.Source{URL: "s3://archive/orders/*.parquet"},
//		kafka.Source{Brokers: brokers, Topic: "orders", Start: kafka.Since(midnight.Add(-time.Hour))},
//	)
func ThenAt(at time.Time, first, next connectors.Source) connectors.Source {
	return hybrid.Chain(at, first, next)
}

// MirrorOptions select the data that [Job.Mirror] copies. The zero value selects all tables.
//
// In a pattern, * matches any text and case is ignored, except in a part in double quotes.
type MirrorOptions struct {
	Tables  []string // patterns of the form schema.table, such as "public.*"
	Exclude []string // patterns of the form schema.table or schema.table.column
	// DiscoverEvery is the interval at which a running job looks for new tables. The default is 30 seconds.
	DiscoverEvery time.Duration
	// VerifyEvery makes the job compare each table with its destination, and pause this long before
	// it does so again.
	VerifyEvery time.Duration
	// VerifyRate is the number of rows that it compares per second, on average. The default is
	// 10,000.
	VerifyRate int
	// VerifyOnly makes it report the rows that differ without repairing them.
	VerifyOnly bool
	// Changes adds soft deletes or the time of the last change to all tables, or keeps only their inserts.
	Changes connectors.MirrorChanges
	// Overrides give some tables their own sink or Changes. Only the first one that matches a table applies.
	Overrides []connectors.MirrorOverride
}

// Mirror keeps a copy of each table of a database, and follows new tables and changes of their columns.
// {schema} and {table} in the options of the sink stand for the name of a table.
//
//	job.Mirror("shop", postgres.Database{URL: url, Create: true},
//		&iceberg.Sink{URL: "s3://lake/shop/{schema}/{table}"}, sabot.MirrorOptions{})
//
// A table that cannot be mirrored is set aside and reported, while the others continue. The name follows the
// rules of [Job.Source], and is a prefix of the names of the tables' operators.
//
// If to is nil, the mirror copies nothing, and captures only the tables that the job's SQL reads.
func (j *Job) Mirror(name string, from connectors.Database, to connectors.MirrorSink, options MirrorOptions) {
	m, err := mirror.New(name, from, to, mirror.Options(options))
	if err != nil {
		j.Problem(j.here(), fmt.Errorf("mirror %q: %v", name, err))
		return
	}
	j.Source(name, m).node().Mirror = &plan.MirrorSpec{Name: name, Role: plan.MirrorCatalog, OnDemand: m.IsOnDemand()}
}

// Kind classifies an error by how the caller should react to it.
type Kind = base.Kind

// The kinds of error.
const (
	Internal = base.Internal // a bug in the engine: report it
	Retry    = base.Retry    // transient: the same call may succeed later
	Fenced   = base.Fenced   // another process has taken over: stop, and read the current state again
	Invalid  = base.Invalid  // the user's input, configuration or code is wrong: change it
	Corrupt  = base.Corrupt  // stored bytes differ from the bytes that were written
)

// WithKind tags err with a kind, which KindOf returns. If err is nil, WithKind returns nil.
func WithKind(k Kind, err error) error { return base.WithKind(k, err) }

// KindOf returns the outermost kind in err's chain, or Internal if there is none.
func KindOf(err error) Kind { return base.KindOf(err) }

// Permanent marks an error from a sink's Publish method as not retryable, so that it stops the job at once.
func Permanent(err error) error { return WithKind(Invalid, err) }
