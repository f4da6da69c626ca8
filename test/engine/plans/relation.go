package plans

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
)

// kind is the type of a column.
type kind int

const (
	intKind kind = iota
	stringKind
	timestampKind // a timestamp, in SQL its microseconds
	floatKind     // includes NaN and the infinities; sums of source values are exact
	decimalKind   // a decimal
	total         // the sum of decimals, which has more digits
	boolKind
	dateKind
	binaryKind // bytes
	float      // a mean, which is only passed on
)

// exact are the kinds whose values can be keys.
var exact = []kind{intKind, stringKind, timestampKind, floatKind, decimalKind, total, boolKind, dateKind, binaryKind}

type column struct {
	name  string
	kind  kind
	dated bool // holds a bound of a window, which determines the event time of the row
}

// relation is a stream, and the name of the same rows in SQL. There, the column t_ has their event times.
type relation struct {
	stream *sabot.Stream
	sql    string
	cols   []column

	placed    []kind   // types of the key by which the rows are divided among lanes; nil: there is none
	key       []string // its columns, which may have gone
	timed     bool     // the rows have event times
	vague     bool     // but the SQL does not know them
	apart     bool     // all event times differ
	changes   bool     // rows may be retracted
	waits     bool     // some rows come only when the watermark has passed a time
	watermark string   // the watermark in SQL
	size      int      // estimated number of rows
}

// kindsOf returns the types of some columns.
func kindsOf(cols []column) (out []kind) {
	for _, c := range cols {
		out = append(out, c.kind)
	}
	return out
}

// clock reports whether event times may decide something about the rows.
func (x relation) clock() bool { return x.timed && !x.vague }

// names returns the names of some columns.
func names(cols []column) []string {
	out := make([]string, len(cols))
	for i, c := range cols {
		out[i] = c.name
	}
	return out
}

// passed is a condition for the rows that have come if they wait until the watermark has passed their event
// time.
func (x relation) passed() string {
	if !x.waits || !x.timed {
		return "true"
	}
	return "t_ < " + x.watermark
}

// lowest returns the watermark of an operator with two inputs.
func lowest(x, y relation) string {
	if x.watermark == y.watermark {
		return x.watermark
	}
	return "least(" + x.watermark + ", " + y.watermark + ")"
}

// of returns the columns of the given kinds.
func (x relation) of(kinds ...kind) []column {
	return slices.DeleteFunc(slices.Clone(x.cols), func(c column) bool { return !slices.Contains(kinds, c.kind) })
}

// builder makes a random job, and the same query in SQL.
type builder struct {
	r       *rand.Rand
	job     *sabot.Job
	scale   int // factor for the number of rows
	sources map[string]*source
	read    *recorder           // gets the numbers of the rows read
	known   map[string]relation // sources
	made    []relation          // results that may be used again
	results []relation          // published by the job
	with    []string            // the query as a list of named queries
	fresh   int                 // number of names given
	ties    bool                // event times are whole seconds
	unique  bool                // the ids of source c are declared as unique
	late    []string            // names under which operators have published late rows of source d
	growing *growing            // nil: all input exists from the start
	semi    bool                // the plan has a semi join, which may emit rows behind the watermark
}

// maxDelay is how long rows may be late.
const maxDelay = 5 * time.Second

// long is a string that does not fit into small buffers.
var long = strings.Repeat("long", 200)

const second = int64(time.Second / time.Microsecond)

func newBuilder(name string, seed uint64, scale int, read *recorder) *builder {
	b := &builder{
		r:       rand.New(rand.NewPCG(seed, 0)),
		job:     sabot.NewJob(name),
		scale:   scale,
		sources: map[string]*source{},
		read:    read,
		known:   map[string]relation{},
	}
	b.ties, b.unique = b.r.IntN(4) == 0, b.r.IntN(2) == 0
	return b
}

func (b *builder) name(prefix string) string {
	b.fresh++
	return fmt.Sprint(prefix, b.fresh)
}

// query adds a named query and returns its name.
func (b *builder) query(format string, args ...any) string {
	name := b.name("q")
	b.with = append(b.with, name+" as materialized ("+fmt.Sprintf(format, args...)+")")
	return name
}

// chance is true once in n times.
func (b *builder) chance(n int) bool { return b.r.IntN(n) == 0 }

func pick[T any](b *builder, from []T) T { return from[b.r.IntN(len(from))] }

// some returns up to most of the elements, at least one, in random order.
func some[T any](b *builder, from []T, most int) []T {
	from = slices.Clone(from)
	b.r.Shuffle(len(from), func(i, j int) { from[i], from[j] = from[j], from[i] })
	return from[:1+b.r.IntN(min(most, len(from)))]
}

// source returns one of the sources a, b and c.
func (b *builder) source() relation { return b.sourceOf(pick(b, []string{"a", "b", "c"})) }

// sourceOf returns the source of a name. Source d has rows that may come too late.
func (b *builder) sourceOf(name string) relation {
	if x, ok := b.known[name]; ok {
		return x
	}
	index := int64(name[0] - 'a')
	s := &source{seed: b.r.Uint64(), splits: make([][]row, 1+b.r.IntN(2)), most: 9 * b.scale, waits: 80}
	rows := (10 + b.r.IntN(40)) * b.scale
	for i := range int64(rows) {
		x := row{n: i, id: b.r.Int64N(8), at: (i + b.r.Int64N(int64(maxDelay/time.Second))) * second}
		if name == "c" {
			x.id = i
		}
		if !b.ties {
			x.at += 4*i + index
		}
		if name == "d" && b.chance(4) {
			x.at, x.delayed = max(0, x.at-b.r.Int64N(20)*second), true
		}
		x.until = x.at + (b.r.Int64N(12)-1)*second
		if !b.chance(8) {
			x.k = new(int64)
			*x.k = b.r.Int64N(5)
		}
		if !b.chance(6) {
			x.v = new(int64)
			*x.v = b.r.Int64N(9) - 2
			if b.chance(20) { // too large for rows that are added up before they are sent
				*x.v <<= 40
			}
		}
		if !b.chance(8) {
			x.s = new(string)
			*x.s = pick(b, []string{"", "a", "b", "ab", long})
		}
		if b.chance(5) {
			x.gone = 1
		}
		b.others(&x)
		split := &s.splits[b.r.IntN(len(s.splits))]
		*split = append(*split, x)
	}
	options := []sabot.SourceOption{sabot.EventTime("ts", sabot.MaxDelay(maxDelay))}
	if name == "c" && b.unique {
		options = append(options, sabot.Unique("id"))
	}
	b.sources[name] = s
	s.splits = slices.DeleteFunc(s.splits, func(rows []row) bool { return len(rows) == 0 })
	x := relation{timed: true, apart: !b.ties, size: rows}
	if b.growing != nil {
		x.timed = !b.chance(8)
		x.stream = b.growing.source(b, name, x.timed)
	} else {
		x.stream = b.job.Source(name, s, options...)
	}
	x.watermark = "getvariable('low_" + name + "')"
	if b.read != nil {
		x.stream.Select(sabot.Col("n")).Sink("read-"+name, named{b.read, name})
	}
	for i, f := range sourceSchema.Fields() {
		x.cols = append(x.cols, column{name: f.Name, kind: sourceKinds[i]})
	}
	x.sql = b.query("select *, ts as t_ from %s where cut_ <= getvariable('cut')", name)
	b.known[name] = x
	return x
}

// others sets the columns of a row whose types are less usual.
func (b *builder) others(x *row) {
	if !b.chance(6) {
		x.f = new(pick(b, []float64{0, math.Copysign(0, -1), 0.5, 3, -1.25, 3, math.NaN(), math.Inf(1), math.Inf(-1)}))
	}
	if !b.chance(6) {
		x.d = new(cents(pick(b, []int64{0, 1, -1, 50, 100, 150, -275, 999_999_999})))
	}
	if !b.chance(6) {
		x.b = new(b.chance(2))
	}
	if !b.chance(6) {
		x.day = new(arrow.Date32(b.r.Int64N(4) - 1))
	}
	if !b.chance(6) {
		x.x = new(pick(b, []blob{"", "\x00", "\x00\x01", "a", "\xff", "\xff\x00"}))
	}
}

// table returns a source read as a changelog: each row replaces or deletes the previous row with
// its id.
func (b *builder) table() relation {
	x := b.source()
	if !x.timed || (b.growing != nil && !b.chance(4)) { // tables have no event time
		return x
	}
	in := x.sql
	name := b.name("table")
	order, by := "t_ desc", []sabot.TopOption{sabot.Latest()}
	if !x.apart {
		order = "ts desc"
		by = []sabot.TopOption{sabot.Desc("ts").WithNullsLast()}
		for _, c := range x.cols {
			if c.name != "ts" {
				order += ", " + c.name + " nulls last"
				by = append(by, sabot.Asc(c.name))
			}
		}
	}
	if x.apart && b.chance(2) {
		x.stream = x.stream.KeyBy("id").KeepLast(name, 0)
	} else {
		x.stream = x.stream.KeyBy("id").Top(name, 1, by...)
	}
	x.stream = x.stream.Filter(sabot.Col("gone").Eq(0))
	x.sql = b.query("select * exclude (r_, t_), null::bigint as t_ from (select *, row_number() over (partition by id order by %s) as r_ "+
		"from %s) where r_ = 1 and gone = 0", order, in)
	x.placed, x.key = []kind{intKind}, []string{"id"}
	x.timed, x.apart, x.changes, x.size = false, false, true, min(x.size, 8)
	return x
}

// relation returns a random query of at most the given depth.
func (b *builder) relation(depth int) relation {
	switch {
	case depth == 0 || b.chance(12):
		if b.chance(2) {
			return b.table()
		}
		return b.source()
	case len(b.made) > 0 && b.chance(8):
		return pick(b, b.made)
	}
	x := b.relation(depth - 1)
	for {
		operator := pick(b, []func(relation, int) (relation, bool){
			b.filter, b.project, b.extend, b.union, b.join, b.join, b.join, b.aggregate, b.aggregate, b.top, b.top, b.over, b.window,
			b.dedupe, b.asOf, b.topOfWindow, b.topOfJoin, b.lateWindow,
		})
		if b.growing != nil && !b.chance(3) { // prefer the operators that depend on watermarks
			operator = pick(b, []func(relation, int) (relation, bool){b.join, b.window, b.dedupe, b.asOf, b.topOfWindow})
		}
		if out, ok := operator(x, depth); ok {
			b.made = append(b.made, out)
			return out
		}
	}
}

// script returns the statements that compute the results after each snapshot. The function
// snapshot returns the number of the snapshot that read a row.
func (b *builder) script(snapshots []uint64, snapshot func(source string, n int64) uint64) string {
	var s strings.Builder
	s.WriteString("set threads = 1;\npragma disable_optimizer;\n")
	for name, from := range b.sources {
		fmt.Fprintf(&s, "create table %s (", name)
		for i, f := range sourceSchema.Fields() {
			fmt.Fprintf(&s, "%s %s, ", f.Name, sourceTypes[i])
		}
		s.WriteString("cut_ ubigint);\n")
		separator := fmt.Sprintf("insert into %s values", name)
		for _, rows := range from.splits {
			for _, x := range rows {
				s.WriteString(separator + " (")
				for _, v := range x.values() {
					s.WriteString(literal(v) + ", ")
				}
				fmt.Fprintf(&s, "%d)", snapshot(name, x.n))
				separator = ","
			}
		}
		s.WriteString(";\n")
	}
	for _, name := range b.late {
		fmt.Fprintf(&s, "create table %s (n bigint);\n", name)
		for _, x := range slices.Concat(b.sources["d"].splits...) {
			if x.delayed && snapshot(name, x.n) > 0 { // others must not be late
				fmt.Fprintf(&s, "insert into %s values (%d);\n", name, x.n)
			}
		}
	}
	for _, at := range snapshots {
		fmt.Fprintf(&s, "set variable cut = %d;\n", at)
		var ending []string // names of the watermarks that are not known
		for name, from := range b.sources {
			watermark, known := from.watermark(func(n int64) bool { return snapshot(name, n) <= at })
			if at == snapshots[len(snapshots)-1] {
				watermark, known = math.MaxInt64, true
			}
			if !known {
				ending = append(ending, "low_"+name)
			}
			fmt.Fprintf(&s, "set variable low_%s = %d::bigint;\n", name, watermark)
		}
		for i, x := range b.results {
			if x.waits && slices.ContainsFunc(ending, func(watermark string) bool {
				return strings.Contains(x.watermark, watermark)
			}) {
				continue
			}
			fmt.Fprintf(&s, ".print =%d/%d\nwith %s\nselect %s from %s;\n", i, at, strings.Join(b.with, ",\n"), x.text(), x.sql)
		}
	}
	return s.String()
}

// text returns a row as text in SQL.
func (x relation) text() string {
	values := make([]string, len(x.cols))
	for i, c := range x.cols {
		values[i] = c.name + "::varchar"
		switch c.kind {
		case floatKind, float:
			values[i] = fmt.Sprintf("if(%s = 0, '0', format('{:.9g}', %[1]s))", c.name)
		case binaryKind:
			values[i] = "hex(" + c.name + ")"
		}
		values[i] = "coalesce(" + values[i] + ", 'NULL')"
	}
	return "concat_ws('|', " + strings.Join(values, ", ") + ")"
}

// operators returns the names of the operators of the job that have state.
func (b *builder) operators() string {
	p, err := b.job.Plan()
	if err != nil {
		return err.Error()
	}
	var out []string
	for _, n := range p.Nodes {
		if n.Name != "" {
			out = append(out, n.Name)
		}
	}
	return strings.Join(out, ", ")
}
