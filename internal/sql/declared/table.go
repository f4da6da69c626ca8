// Package declared interprets CREATE TABLE ... WITH, for jobs and for sessions. Declaring does no
// I/O.
//
// Whether a table is a source or a sink depends on its use, so its options are decoded only then.
package declared

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/connectors/python"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/frontend"
)

// Table is a table with a connector. Errors of its methods have the type *parser.Error.
type Table struct {
	Name      string
	Connector string
	Columns   *arrow.Schema // the declared columns that are not computed; nil if the connector supplies any
	Defaults  []parser.Expr // parallel to Columns
	Text      string        // of the script
	Tree      *parser.CreateTable
	Fakes     Fakes // nil except in a test

	available frontend.Connectors
	options   *option.Node
	key       []string
	input     connectors.Source         // replaces the options; nil unless the table belongs to a mirror
	stored    []parser.ColumnDefinition // parallel to Columns; an inferred column has only a name
	overrides *Table                    // the declared columns of a list with *, until WithInferred merges them
}

// New checks the declaration of a table, which may name one of the available connectors, or a handler in
// Python. Script is the file that has the statement, if any, beside which the module of a handler may be.
func New(available frontend.Connectors, script, text string, c *parser.CreateTable) (*Table, error) {
	o := &Options{Source: text}
	t := &Table{Name: c.Name[len(c.Name)-1].Normalized(), Text: text, Tree: c}
	t.available = append(slices.Clip(available), python.Connector(script, t.Name))
	t.options = o.Tree(c.Start, c.Options)
	if c.As != nil {
		o.Fail(c.As.Start, "a table with a connector cannot be created with AS: fill it with INSERT INTO")
	}
	if name := find(t.options, "connector"); name != nil {
		t.Connector = name.Text
	}
	var fields []arrow.Field
	var names []string
	seen := map[string]bool{}
	for _, column := range c.Columns {
		name := t.columnName(column.Name)
		if seen[column.Name.Normalized()] {
			o.Fail(column.Name.Start, "there are two columns %q", name)
		}
		seen[column.Name.Normalized()] = true
		names = append(names, name)
		if column.Type == nil {
			continue
		}
		typ, err := t.typeOf(column.Type)
		if err != nil {
			o.Fail(column.Type.Start, "%v", err)
			return nil, o.Err
		}
		fields = append(fields, arrow.Field{Name: name, Type: typ, Nullable: true})
		t.Defaults = append(t.Defaults, column.DefaultValue())
		t.stored = append(t.stored, column)
	}
	for _, id := range c.PrimaryKey {
		name := t.columnName(id)
		if found := binder.Find(names, func(s string) string { return s }, id.Identifier); found != nil {
			name = names[found[0]]
		} else if fields != nil && !c.Infers {
			o.Fail(id.Start, "the table has no column %q", id.Name)
		}
		t.key = append(t.key, name)
	}
	if fields != nil {
		t.Columns = arrow.NewSchema(fields, nil)
	}
	if fields != nil && c.Infers {
		t.overrides = new(*t)
		t.Columns, t.Defaults, t.stored = nil, nil, nil
	}
	return t, o.Err
}

// NeedsInference reports whether the table declares some of its columns, and takes the others from
// its input. Its Source then only serves to describe the input for WithInferred.
func (t *Table) NeedsInference() bool { return t.overrides != nil }

// WithInferred returns a table that NeedsInference as if it declared all columns. A declared column
// takes the place of the inferred one with its name, or else follows them.
func (t *Table) WithInferred(inferred *arrow.Schema) *Table {
	declared, whole := t.overrides, *t
	whole.overrides = nil
	var fields []arrow.Field
	for _, f := range inferred.Fields() {
		name := parser.Ident{Span: t.Tree.Span}
		name.Name, name.Quoted = f.Name, true
		fields = append(fields, arrow.Field{Name: f.Name, Type: f.Type, Nullable: true})
		whole.stored = append(whole.stored, parser.ColumnDefinition{Name: name})
	}
	marked, candidates := declared.marked(), inferred.Fields()
	for k, f := range declared.Columns.Fields() {
		// If the name is ambiguous, binding the table reports that.
		if i, _ := formats.MatchField(marked[k], candidates); i >= 0 {
			fields[i], whole.stored[i] = f, declared.stored[k]
		} else {
			fields, whole.stored = append(fields, f), append(whole.stored, declared.stored[k])
		}
	}
	whole.Columns, whole.Defaults = arrow.NewSchema(fields, nil), make([]parser.Expr, len(fields))
	return &whole
}

// postgresTypes has the types that only a postgres table may declare, and the types that stand for them.
var postgresTypes = map[string]arrow.DataType{
	"smallserial": arrow.PrimitiveTypes.Int16, "serial": arrow.PrimitiveTypes.Int32, "bigserial": types.Int64,
}

func (t *Table) typeOf(name *parser.TypeName) (arrow.DataType, error) {
	if found := postgresTypes[name.Name]; found != nil && t.Connector == "postgres" {
		return found, nil
	}
	declared, err := name.Type()
	if err != nil {
		return nil, err
	}
	// Formats have only one kind of string. If the input tells them apart, refine restores the varchar.
	return types.MapLeaves(declared, func(leaf arrow.DataType) arrow.DataType {
		if types.Is(leaf, types.Varchar) {
			return types.DeriveCollation(types.String, leaf)
		}
		return leaf
	}), nil
}

// columnName keeps the case of a name, because JSON and other formats distinguish it. Postgres folds
// it. So does a metadata column, or else _OFFSET would be looked up in the payload.
func (t *Table) columnName(id parser.Ident) string {
	if t.Connector == "postgres" || t.isMetadata(id.Normalized()) {
		return id.Normalized()
	}
	return id.Name
}

// isMetadata reports whether the table's connector, or a successor under "then", has a metadata
// column with this name.
func (t *Table) isMetadata(name string) bool {
	return t.hasConnector(func(c option.Connector) bool { return slices.Contains(c.Metadata, name) })
}

// hasConnector reports whether the table's connector, or a successor under "then", matches.
func (t *Table) hasConnector(matches func(option.Connector) bool) bool {
	for input := t.options; input != nil; input = find(input, "then") {
		options := *input // connector removes the name from it
		if matches(t.decoder().connector(&options, false)) {
			return true
		}
	}
	return false
}

// File returns the table for a path or URL in a statement. The options may be nil.
func File(available frontend.Connectors, text string, at parser.Span, url string,
	options []parser.Option) (*Table, error) {
	id := parser.Ident{Span: at}
	id.Name, _, _ = strings.Cut(path.Base(url), ".")
	options = append([]parser.Option{literal(at, "connector", "file"), literal(at, "url", url)}, options...)
	return New(available, "", text, &parser.CreateTable{Span: at, Name: []parser.Ident{id}, Options: options})
}

// JobView returns the table for a view of another job in the same bucket.
func JobView(available frontend.Connectors, text string, at parser.Span, job, view string) (*Table, error) {
	id := parser.Ident{Span: at}
	id.Name, id.Quoted = view, true
	options := []parser.Option{literal(at, "connector", "view"), literal(at, "job", job), literal(at, "view", view)}
	return New(available, "", text, &parser.CreateTable{Span: at, Name: []parser.Ident{id}, Options: options})
}

func literal(at parser.Span, name, value string) parser.Option {
	text := &parser.Literal{Span: at, Kind: parser.StringLiteral, Text: value}
	return parser.Option{Span: at, Name: name, Value: text}
}

// decoder returns a new decoder for the table's options.
func (t *Table) decoder() *Options { return &Options{Source: t.Text, Connectors: t.available} }

func (t *Table) list(names []string) *option.Node {
	list := Scalar(t.Tree.Start, "")
	list.Kind = option.List
	for _, name := range names {
		list.Items = append(list.Items, Scalar(t.Tree.Start, name))
	}
	return list
}

// Sink is a table that INSERT writes.
type Sink struct {
	option.Sink
	Modes []string // keys of frontend.EmitModes
	Emit  Emit
	// BeginsNow means that an INSERT which an edit adds must skip the rows that the job has already
	// read.
	BeginsNow bool
	StateTTL  *time.Duration // of its INSERT statements; nil if it is not given
}

// Upserts reports whether the sink can replace and delete rows.
func (s Sink) Upserts() bool {
	return s.Immediate == nil && len(connectors.OfSink(s.Committed).Key) > 0
}

// OnlyAppends reports whether the sink cannot take the retraction of a row in any form.
func (s Sink) OnlyAppends() bool { return !s.Upserts() && s.Modes == nil }

// takeSinkOptions removes and decodes the options that every sink has, and no source. It returns a Sink without
// a connector.
func takeSinkOptions(o *Options, n *option.Node) (s Sink) {
	for _, mode := range []string{"final", "changes"} {
		if flag := take(n, mode); flag != nil && o.Value(mode, flag).Bool() {
			s.Modes = append(s.Modes, mode)
		}
	}
	if emit := take(n, "emit"); emit != nil {
		s.Emit.Set(o.Value("emit", emit))
	}
	if ttl := take(n, "state_ttl"); ttl != nil {
		s.StateTTL = new(StateTTL(o.Value("state_ttl", ttl)))
	}
	begin := take(n, "begin")
	s.BeginsNow = begin != nil && o.Value("begin", begin).OneOf("earliest", "now") == "now"
	return s
}

// CheckReadOnly returns an error if a table that nothing writes has an option of sinks. Its author expects the
// option to affect how the table is read.
func (t *Table) CheckReadOnly() error {
	o := t.decoder()
	for _, name := range []string{"final", "changes", "begin", "emit", "state_ttl"} {
		value := find(t.options, name)
		if value == nil {
			continue
		}
		hint := ""
		if name == "changes" {
			hint = ". To read a file or topic of Debezium's change events, write debezium = true"
		}
		o.Value("", value).Errorf("the option %s applies to a table that INSERT writes, but the job does not write %q: "+
			"remove the option%s", name, t.Name, hint)
	}
	return o.Err
}

// Sink decodes the options for writing.
func (t *Table) Sink() (Sink, error) {
	o, n := t.decoder(), *t.options
	s := takeSinkOptions(o, &n)
	if t.Tree.Infers {
		o.Fail(t.Tree.Start, "a table that INSERT writes cannot have * among its columns: remove the list, and cast "+
			"the column in the query")
	}
	takesKey := slices.Contains([]string{"postgres", "kafka", "kinesis", "iceberg", python.Name}, t.Connector)
	if t.key != nil && find(&n, "key") == nil && takesKey {
		o.Set(&n, t.Tree.Start, "key", t.list(t.key))
	}
	o.tolerates = t.lacksVariable
	s.Sink = o.Destination(n)
	holdsResult := o.Err == nil && ((s.Upserts() && s.Modes == nil) || slices.Contains(s.Modes, "final"))
	if s.BeginsNow && holdsResult {
		o.Value("begin", find(t.options, "begin")).Errorf("a table with a key or with final = true holds the whole result of its query, " +
			"so it cannot begin now: remove begin, and select the rows that you want with WHERE")
	}
	if o.Err == nil && s.Emit == EmitEarly && s.OnlyAppends() {
		o.Value("emit", find(t.options, "emit")).Errorf("the rows of open windows change, but this table can only append " +
			"rows: remove emit, or add changes = true to write each insert and delete")
	}
	if o.Err == nil && t.Fakes != nil {
		s.Sink = option.Sink{Committed: t.Fakes.Sink(t, connectors.OfSink(s.Committed))}
	}
	return s, o.Err
}

// Source is a table that queries read.
type Source struct {
	*Table
	Input connectors.Source
	Lock  connectors.LockFunc // set by Once; may be nil

	sourceOptions plan.SourceSpec
	unique        []string
	ids           IDs
	time          *frontend.EventTime // may be nil
	changelog     connectors.Source   // a captured table, whose Input Once has replaced; otherwise nil
}

// Source decodes the options for reading.
func (t *Table) Source() (*Source, error) {
	s, o, n := &Source{Table: t, unique: t.key}, t.decoder(), *t.options
	takeSinkOptions(o, &n) // the table may also be written
	if unique := find(&n, "unique"); unique != nil {
		s.unique = o.Value("unique", take(&n, "unique")).Strings()
	}
	isBatchID := func(c option.Connector) bool { return c.BatchID != "" && slices.Equal(s.unique, []string{c.BatchID}) }
	if t.hasConnector(isBatchID) {
		o.Fail(t.Tree.Start, "%s cannot be the key of the table, because it is the id of a request: it may be null, and "+
			"all rows of the request share it. Remove the key, or use a column of the rows", s.unique[0])
	}
	s.ids = takeIDs(o, &n)
	for name, decode := range frontend.SourceOptions {
		if value := take(&n, name); value != nil {
			decode(o.Value(name, value), &s.sourceOptions)
		}
	}
	if eventTime := t.eventTime(o, take(&n, "event_time")); eventTime != nil {
		if old := take(eventTime, "clock_after"); old != nil {
			o.Value("event_time", old).Errorf("event_time.clock_after is now part of event_time.idle: remove it, and "+
				"set event_time.idle = '%s then clock'", old.Text)
		}
		s.time = new(frontend.DecodeEventTime(o.Value("event_time", eventTime)))
	}
	if t.key != nil && find(&n, "key") == nil && (t.Connector == python.Name || readsChanges(o, &n)) {
		o.Set(&n, t.Tree.Start, "key", t.list(t.key))
	}
	var columns *option.Node
	if t.Columns != nil {
		var names []string
		fields := t.marked()
		for _, f := range fields {
			names = append(names, f.Name)
		}
		columns = t.list(names)
		columns.Schema = arrow.NewSchema(fields, nil)
	}
	o.tolerates = t.lacksVariable
	if s.Input = t.input; s.Input == nil {
		s.Input = o.input(n, columns)
	}
	if o.Err == nil && t.Fakes != nil {
		s.Input = t.fakeSource(o, s.Input)
	}
	return s, o.Err
}

// IsTransient reports whether the rows of the table cannot be read twice.
func (t *Table) IsTransient() bool {
	s, err := t.Source()
	return err == nil && s.Input.Capabilities().Transient
}

// readsChanges reports whether the options make a source a changelog, to which a primary key applies.
func readsChanges(o *Options, n *option.Node) bool {
	if policy := find(n, "on_change"); policy != nil && policy.Text == "follow" {
		return true
	}
	return slices.ContainsFunc([]string{"debezium", "compacted"}, func(name string) bool {
		return find(n, name) != nil && o.Value(name, find(n, name)).Bool()
	})
}

// marked returns the stored columns for the connector. An unquoted name matches other spellings, unless the
// declaration itself tells names apart by their case.
func (t *Table) marked() []arrow.Field {
	fields := t.Columns.Fields()
	ignoresCase := formats.MayIgnoreCase(fields)
	for i, f := range fields {
		if t.stored[i].Type == nil {
			fields[i] = formats.InferredColumn(f, ignoresCase[i])
		} else {
			fields[i] = formats.SQLColumn(f, !t.stored[i].Name.Quoted && ignoresCase[i])
		}
	}
	return fields
}

// eventTime merges WATERMARK into the option event_time, which may be nil.
func (t *Table) eventTime(o *Options, given *option.Node) *option.Node {
	w := t.Tree.Watermark
	if w == nil {
		return given
	}
	merged, at := o.Tree(w.Column.Start, nil), w.Expr.Pos().Start
	if given != nil {
		merged.Entries = slices.Clone(given.Entries)
	}
	column, delay, ok := w.Expr, time.Duration(0), true
	if minus, _ := w.Expr.(*parser.Operation); minus != nil && minus.Op == "-" && len(minus.Args) == 2 {
		column = minus.Args[0]
		delay, ok = duration(t.Text, minus.Args[1])
	}
	if name, _ := column.(*parser.Name); !ok || name == nil || len(name.Parts) != 1 || !strings.EqualFold(name.Parts[0].Name, w.Column.Name) {
		o.Fail(at, "a watermark must be its column minus a fixed interval, such as %s - INTERVAL '5 minutes'", w.Column.Name)
	}
	o.Set(merged, w.Column.Start, "column", Scalar(w.Column.Start, w.Column.Name))
	o.Set(merged, at, "max_delay", Scalar(at, fmt.Sprint(delay)))
	return merged
}

// duration evaluates a constant interval without months.
func duration(text string, tree parser.Expr) (time.Duration, bool) {
	d, err := binder.New(binder.Env{}, text).FixedInterval(tree)
	return d, err == nil
}
