package jobfile

import (
	"reflect"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"
	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/plan"
)

// sources has the connectors that a source can name, each with the reader of its options.
var sources = []struct {
	key  string
	read func(*reader, *yaml.Node) connectors.Source
}{
	{"file", func(r *reader, n *yaml.Node) connectors.Source { return r.files(n) }},
	{"kafka", (*reader).kafkaSource},
	{"postgres", (*reader).postgresSource},
	{"http", (*reader).httpSource},
	{"kinesis", (*reader).kinesisSource},
}

// sinks has the connectors that a committed sink can name.
var sinks = []struct {
	key  string
	read func(*reader, *yaml.Node) connectors.Sink
}{
	{"file", (*reader).fileSink},
	{"kafka", (*reader).kafkaSink},
	{"postgres", (*reader).postgresSink},
	{"http", (*reader).httpSink},
	{"kinesis", (*reader).kinesisSink},
}

// source adds a source.
func (r *reader) source(e entry) {
	es := r.entries(e.value, "source "+e.key, append(inputKeys(), "event_time", "on_loss", "unique")...)
	var opts []sabot.SourceOption
	if t := find(es, "event_time"); t != nil {
		opts = append(opts, r.eventTime(t))
	}
	if n := find(es, "on_loss"); n != nil {
		switch how := r.scalar(n, "on_loss"); how {
		case "skip":
			opts = append(opts, sabot.SkipLost())
		case "stop":
		default:
			r.problem(n, "unknown on_loss %q: use stop (the default) or skip", how)
		}
	}
	if n := find(es, "unique"); n != nil {
		opts = append(opts, sabot.Unique(r.list(n, "unique")...))
	}
	in := r.input(e, es)
	if in == nil {
		return
	}
	if use := r.used[e.key]; use != nil && use.table {
		if use.input = in; !use.stream {
			return
		}
	}
	r.streams[e.key] = r.job.Source(e.key, in, opts...)
}

// inputKeys returns the keys of the connectors that can be read, and then.
func inputKeys() []string {
	keys := []string{"then"}
	for _, c := range sources {
		keys = append(keys, c.key)
	}
	return keys
}

// input returns the connector among the entries of a source, followed by the one of then, if any. It
// returns nil if one of them is missing.
func (r *reader) input(e entry, es []entry) (in connectors.Source) {
	for _, c := range sources {
		if n := find(es, c.key); n != nil && in == nil {
			in = c.read(r, n)
		} else if n != nil {
			r.problem(e.at, "source %q has several inputs: use several sources, or put the one that follows into then", e.key)
		}
	}
	if in == nil {
		r.problem(e.at, "source %q has no input: add file: {url: ...}", e.key)
		return nil
	}
	for _, next := range es {
		if next.key == "then" {
			next.key = e.key + ".then"
			es := r.entries(next.value, next.key, append(inputKeys(), "from")...)
			var from time.Time
			if n := find(es, "from"); n != nil {
				from = r.time(n, "from")
			}
			return sabot.ThenAt(from, in, r.input(next, es))
		}
	}
	return in
}

func (r *reader) eventTime(n *yaml.Node) sabot.SourceOption {
	es := r.entries(shorthand(n, "column"), "event_time", "column", "unit", "format", "expr", "max_delay", "max_future", "idle")
	var opts []sabot.TimeOption
	for _, e := range es {
		switch e.key {
		case "unit":
			unit, ok := timeUnits[r.scalar(e.value, "unit")]
			if !ok {
				r.problem(e.value, "unknown unit %q: use s, ms, us or ns", e.value.Value)
				continue
			}
			opts = append(opts, sabot.TimeUnit(unit))
		case "format":
			opts = append(opts, sabot.TimeFormat(r.scalar(e.value, "format")))
		case "max_delay":
			opts = append(opts, sabot.MaxDelay(r.duration(e.value)))
		case "max_future":
			opts = append(opts, sabot.MaxFuture(r.duration(e.value)))
		case "idle":
			opts = append(opts, sabot.IdleAfter(r.duration(e.value)))
		}
	}
	column, expr := find(es, "column"), find(es, "expr")
	switch {
	case (column == nil) == (expr == nil):
		r.problem(n, "event_time needs either a column or an expr: {column: at}, {column: ts, unit: ms}, "+
			"{column: at, format: \"%%Y-%%m-%%d\"} or {expr: \"coalesce(a, b)\"}")
		return func(*sabot.Job, *plan.Node) {}
	case expr != nil:
		return sabot.EventTimeOf(r.expr(expr), opts...)
	}
	return sabot.EventTime(r.scalar(column, "column"), opts...)
}

// timeUnits are the units of numeric event times, which count from 1970.
var timeUnits = map[string]time.Duration{
	"s":  time.Second,
	"ms": time.Millisecond,
	"us": time.Microsecond,
	"ns": time.Nanosecond,
}

func (r *reader) files(n *yaml.Node) file.Source {
	var s file.Source
	keys := []string{"url", "format", "columns", "csv", "partitions", "watch", "order", "settle"}
	for _, e := range r.entries(shorthand(n, "url"), "file", keys...) {
		switch e.key {
		case "url":
			s.URL = r.scalar(e.value, "url")
		case "format":
			s.Format = file.Format(r.scalar(e.value, "format"))
		case "watch":
			if s.Watch = r.duration(e.value); s.Watch <= 0 {
				r.problem(e.value, "watch is %s: it must be a positive interval, such as 10s", e.value.Value)
			}
		case "settle":
			if s.Settle = r.duration(e.value); s.Settle <= 0 {
				r.problem(e.value, "settle is %s: it must be a positive duration, such as 1m", e.value.Value)
			}
		case "order":
			s.Order = file.Order(r.scalar(e.value, "order"))
			if s.Order != file.ByTime && s.Order != file.ByName {
				r.problem(e.value, "unknown order %q: use time (the default) or name", s.Order)
			}
		case "columns":
			s.Schema = r.columns(e.value)
		case "partitions":
			s.Partitions = r.columns(e.value)
		case "csv":
			s.CSV = r.csv(e.value)
		}
	}
	if s.URL == "" {
		r.problem(n, "the file has no url")
	}
	if s.Settle != 0 && s.Watch == 0 {
		r.problem(n, "settle applies to watched files only: add watch, such as watch: 10s")
	}
	if s.Order != "" && s.Watch == 0 {
		r.problem(n, "order applies to new files only: add watch, such as watch: 10s")
	}
	return s
}

func (r *reader) columns(n *yaml.Node) *arrow.Schema {
	var fields []arrow.Field
	for _, e := range r.entries(n, "a list of columns") {
		name := r.scalar(e.value, "a column's type")
		t := types.Named(name)
		if t == nil {
			r.problem(e.value, "column %q: unknown type %q: use one of %s", e.key, name, types.AllNames())
			continue
		}
		fields = append(fields, arrow.Field{Name: e.key, Type: t, Nullable: true})
	}
	return arrow.NewSchema(fields, nil)
}

func (r *reader) csv(n *yaml.Node) (o file.CSVOptions) {
	for _, e := range r.entries(n, "csv", "comma", "header", "null") {
		switch e.key {
		case "comma":
			text := r.scalar(e.value, "comma")
			if o.Comma, _ = utf8.DecodeRuneInString(text); utf8.RuneCountInString(text) != 1 {
				r.problem(e.value, "comma %q must be one character", text)
			}
		case "header":
			has, err := strconv.ParseBool(r.scalar(e.value, "header"))
			if err != nil {
				r.problem(e.value, "header must be true or false")
			}
			o.NoHeader = !has
		case "null":
			o.Null = r.list(e.value, "null")
		}
	}
	return o
}

// sinkKeys returns the keys of the committed sinks.
func sinkKeys() []string {
	keys := make([]string, len(sinks))
	for i, c := range sinks {
		keys[i] = c.key
	}
	return keys
}

// committed returns the committed sink defined by the entries, or nil if they are invalid.
func (r *reader) committed(es []entry, at *yaml.Node) connectors.Sink {
	var s connectors.Sink
	for _, c := range sinks {
		if n := find(es, c.key); n != nil && s == nil {
			s = c.read(r, n)
		} else if n != nil {
			r.problem(at, "the sink has several destinations: use several sinks")
		}
	}
	if s == nil {
		r.problem(at, "the sink has no destination: add file: {url: ...} or stdout: {}")
	}
	return s
}

func (r *reader) fileSink(n *yaml.Node) connectors.Sink {
	var s file.Sink
	for _, e := range r.entries(shorthand(n, "url"), "file", "url", "format", "partition_by", "roll_bytes", "roll_age") {
		switch e.key {
		case "url":
			s.URL = r.scalar(e.value, "url")
		case "format":
			s.Format = file.Format(r.scalar(e.value, "format"))
		case "partition_by":
			s.PartitionBy = r.list(e.value, "partition_by")
		case "roll_bytes":
			var err error
			if s.RollBytes, err = strconv.ParseInt(r.scalar(e.value, "roll_bytes"), 10, 64); err != nil ||
				s.RollBytes < 1 {
				r.problem(e.value, "roll_bytes must be a positive number of bytes")
			}
		case "roll_age":
			s.RollAge = r.duration(e.value)
		}
	}
	return s
}

// time parses a point in time.
func (r *reader) time(n *yaml.Node, name string) time.Time {
	t, err := time.Parse(time.RFC3339, r.scalar(n, name))
	if err != nil {
		r.problem(n, "%s is %q, not a time such as 2026-01-02T15:04:05Z", name, n.Value)
	}
	return t
}

// percentage parses a share such as 10%, above 0 and at most 100%, and returns it as a fraction.
func (r *reader) percentage(n *yaml.Node) float64 {
	number, percent := strings.CutSuffix(r.scalar(n, "a percentage"), "%")
	x, err := strconv.ParseFloat(number, 64)
	if err != nil || !percent || !(x > 0 && x <= 100) {
		r.problem(n, "%q is not a percentage above 0%% and up to 100%%, such as 10%%", n.Value)
		return 1
	}
	return x / 100
}

func (r *reader) postgresSource(n *yaml.Node) connectors.Source {
	var s postgres.Source
	r.postgres(n, &s)
	return s
}

func (r *reader) postgresSink(n *yaml.Node) connectors.Sink {
	s := &postgres.Sink{}
	r.postgres(n, s)
	return s
}

// postgres reads the options of a source or sink, which are the fields of its type.
func (r *reader) postgres(n *yaml.Node, to any) {
	r.options(n, "postgres", reflect.ValueOf(to).Elem())
	if es := r.entries(n, "postgres"); find(es, "url") == nil || find(es, "table") == nil {
		r.problem(n, "postgres needs a url and a table: {url: \"${PGURL}\", table: totals}")
	}
}

// flag returns a value that is true or false.
func (r *reader) flag(n *yaml.Node, name string) bool {
	v, err := strconv.ParseBool(r.scalar(n, name))
	if err != nil {
		r.problem(n, "%s must be true or false", name)
	}
	return v
}
