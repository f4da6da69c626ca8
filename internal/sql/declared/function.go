package declared

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/operators/python"
	"github.com/sabot-stream/sabot/internal/operators/remote"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/outline"
	"github.com/sabot-stream/sabot/internal/plan/udf"
	"github.com/sabot-stream/sabot/internal/sql/binder"
)

// Functions holds user-defined functions and aggregates. The zero value has none. It is safe for
// concurrent use.
type Functions struct {
	Outer *Functions // has further functions for Named and Find; may be nil

	mu           sync.RWMutex
	all          []*binder.Function
	interpreters *python.Pool
}

// Named returns the overloads with a name, or nil.
func (fs *Functions) Named(name string) (overloads []*binder.Function) {
	if fs.Outer != nil {
		overloads = fs.Outer.Named(name)
	}
	fs.mu.RLock()
	defer fs.mu.RUnlock()
	for _, f := range fs.all {
		if f.Name.Name == name {
			overloads = append(overloads, f)
		}
	}
	return overloads
}

// Find returns the functions that a signature denotes. Without parameters, it denotes all overloads.
func (fs *Functions) Find(c *parser.CreateFunction) []*binder.Function {
	signature := (&binder.Function{CreateFunction: c}).Signature()
	return slices.DeleteFunc(fs.Named(c.Name.Name), func(f *binder.Function) bool {
		return c.Parameters != nil && f.Signature() != signature
	})
}

// Replaced returns the function that a statement replaces, or nil.
func (fs *Functions) Replaced(c *parser.CreateFunction) (*binder.Function, error) {
	found := fs.Find(c)
	if len(found) == 0 {
		return nil, nil
	}
	if !c.Replace {
		return nil, &parser.Error{State: sqlstate.DuplicateFunction,
			Message: fmt.Sprintf("there is already a function %s: use CREATE OR REPLACE", found[0].Signature())}
	}
	return found[0], nil
}

// Swap removes one function and adds another. Either may be nil.
func (fs *Functions) Swap(removed, added *binder.Function) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.all = slices.DeleteFunc(fs.all, func(f *binder.Function) bool { return f == removed })
	if added != nil {
		fs.all = append(fs.all, added)
	}
}

// InPlan returns the external function with an ID, or the zero value.
func (fs *Functions) InPlan(id string) plan.Function {
	fs.mu.RLock()
	defer fs.mu.RUnlock()
	for _, f := range fs.all {
		if f.External != nil && f.External.ID == id {
			return f.External.InPlan()
		}
	}
	return plan.Function{}
}

// DeclareIn lets a job call the functions that are not inlined.
func (fs *Functions) DeclareIn(job *outline.Job) {
	fs.mu.RLock()
	defer fs.mu.RUnlock()
	for _, f := range fs.all {
		if f.External != nil {
			job.DeclareFunction(f.External)
		}
	}
}

// New returns the function of a statement, without adding it. Script is the file that has the statement, if
// any, beside which the module of a handler may be.
func (fs *Functions) New(script, source string, c *parser.CreateFunction) (*binder.Function, error) {
	f, o := &binder.Function{CreateFunction: c, Source: source}, &Options{Source: source}
	if c.Language == parser.LanguageSQL {
		return f, nil
	}
	if (c.ReturnsSet || c.Returns == nil) && !c.TakesTable {
		o.Fail(c.Name.Start, "only a function in SQL can return rows: return an array or a struct, and unnest that")
		return nil, o.Err
	}
	typeOf := func(name *parser.TypeName) arrow.DataType {
		t, err := name.Type()
		if err != nil {
			o.Fail(name.Start, "%v", err)
		}
		return t
	}
	var fields []arrow.Field
	if c.TakesTable {
		for _, column := range c.Columns {
			if column.Name == "" {
				o.Fail(column.Type.Start, "this column has no name")
			}
			fields = append(fields, arrow.Field{Name: column.Name, Type: typeOf(column.Type), Nullable: true})
		}
		if o.Err == nil {
			f.Arguments, f.Result = types.StructOf(), types.StructOf(fields...)
			fs.asProcess(script, f, o)
		}
		return f, o.Err
	}
	for i, p := range c.Parameters {
		fields = append(fields, arrow.Field{Name: cmp.Or(p.Name, fmt.Sprint("$", i+1)), Type: typeOf(p.Type)})
	}
	if fields == nil { // a batch needs a column
		fields = []arrow.Field{{Name: "$0", Type: types.Boolean}}
	}
	f.Result = typeOf(c.Returns)
	if o.Err != nil {
		return nil, o.Err
	}
	f.Arguments = types.StructOf(fields...)
	if c.Language == parser.LanguagePython {
		fs.inPython(script, f, o)
	} else {
		overHTTP(f, o)
	}
	return f, o.Err
}

// Externalize sets f.External, without its Caller. The ID covers only what determines the answers, so another URL
// or rate keeps the state of a job.
func Externalize(f *binder.Function, version string) {
	digest := plan.Hash(f.Signature(), f.Language, f.Code, f.ParseJSON, f.Immutable, version,
		types.ArrowName(f.Arguments), types.ArrowName(f.Result))
	f.External = &udf.External{Name: f.Name.Name, ID: f.Name.Name + "@" + digest, Immutable: f.Immutable}
}

// pythonOptions are the options that all Python functions have.
type pythonOptions struct {
	version     string // with the handler, because another handler is other code
	handler     python.Handler
	rows        int
	timeout     time.Duration
	concurrency int
}

// decodePython decodes these options, and further ones.
func decodePython(script string, f *binder.Function, o *Options, fields option.Fields) pythonOptions {
	p := pythonOptions{rows: 2048, timeout: 30 * time.Second, concurrency: 1}
	fields["version"], fields["rows"], fields["timeout"] = &p.version, &p.rows, &p.timeout
	fields["concurrency"] = &p.concurrency
	fields["handler"] = func(v option.Value) {
		var err error
		if p.handler, err = python.NewHandler(v.Text(), script); err != nil {
			v.Errorf("%v", err)
		}
	}
	o.Value("a Python function", o.Tree(f.Start, f.Options)).Decode(fields)
	if p.handler.Name != "" {
		p.version = p.handler.Name + " " + p.version
	}
	return p
}

func (fs *Functions) pool() *python.Pool {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if fs.interpreters == nil {
		fs.interpreters = python.NewPool()
	}
	return fs.interpreters
}

func (fs *Functions) modulesOf(handler python.Handler, body string) func(context.Context) (map[string]string, error) {
	return func(ctx context.Context) (map[string]string, error) { return fs.pool().Modules(ctx, handler, body) }
}

func (fs *Functions) asProcess(script string, f *binder.Function, o *Options) {
	var keepsState bool
	p := decodePython(script, f, o, option.Fields{
		"ttl": func(v option.Value) { f.TTL = StateTTL(v) }, "keep_state": &keepsState,
	})
	Externalize(f, p.version)
	f.External.InFlight, f.External.Concurrency = p.rows, p.concurrency
	f.External.KeepsState = keepsState
	f.External.Modules = fs.modulesOf(p.handler, f.Code)
	f.External.Handler = &python.Process{Pool: fs.pool(), Name: f.Name.Name, Body: f.Code, Handler: p.handler,
		ParseJSON: f.ParseJSON, Timeout: p.timeout, Concurrency: p.concurrency}
}

func (fs *Functions) inPython(script string, f *binder.Function, o *Options) {
	var spreads bool
	p := decodePython(script, f, o, option.Fields{"spread": &spreads})
	if spreads { // a statement keeps its plan until the ID of a function changes
		p.version += " spread"
	}
	// The casts of SQL convert such values from and to text, because they know the session time zone.
	asText := func(t arrow.DataType, applies func(arrow.DataType) bool) arrow.DataType {
		return types.MapLeaves(t, func(leaf arrow.DataType) arrow.DataType {
			if applies(leaf) {
				return types.String
			}
			return leaf
		})
	}
	f.Arguments = asText(f.Arguments, types.HasZone).(*arrow.StructType)
	f.Result = asText(f.Result, python.IsOnlyText)
	Externalize(f, p.version)
	f.External.InFlight, f.External.Concurrency = p.rows, p.concurrency
	f.External.Spreads = spreads
	f.External.Modules = fs.modulesOf(p.handler, f.Code)
	f.External.Caller = &python.Function{Pool: fs.pool(), ID: f.External.ID, Name: f.Name.Name, Body: f.Code,
		Handler: p.handler, Arguments: f.Arguments, Result: f.Result, ParseJSON: f.ParseJSON, Timeout: p.timeout,
		Concurrency: p.concurrency}
}

func overHTTP(f *binder.Function, o *Options) {
	if len(f.Parameters) != 1 || !types.IsJSONB(f.Arguments.Field(0).Type) || !types.IsJSONB(f.Result) {
		o.Fail(f.Name.Start, "an HTTP function takes one jsonb and returns jsonb: convert other types in a "+
			"function in SQL that calls it")
	}
	var opt remote.Options
	var version string
	o.Value("an HTTP function", o.Tree(f.Start, f.Options)).Decode(option.Fields{
		"url":         &opt.URL,
		"headers":     &opt.Headers,
		"token_file":  &opt.TokenFile,
		"rows":        &opt.Rows,
		"concurrency": &opt.Concurrency,
		"rate":        func(v option.Value) { opt.Spacing = spacingOf(v) },
		"timeout":     &opt.Timeout,
		"version":     &version,
	})
	service, err := remote.New(opt)
	if err != nil {
		o.Fail(f.Name.Start, "%v", err)
		return
	}
	Externalize(f, version)
	f.External.Caller = service
	f.External.InFlight, f.External.Concurrency = service.InFlight(), service.Concurrency()
}

// spacingOf converts a rate such as 50/s to the time between two requests.
func spacingOf(rate option.Value) time.Duration {
	count, unit, _ := strings.Cut(rate.Text(), "/")
	n, _ := strconv.Atoi(count) // zero if it is not a number
	period := map[string]time.Duration{"s": time.Second, "m": time.Minute, "min": time.Minute, "h": time.Hour}[unit]
	if n <= 0 || period == 0 {
		rate.Errorf("a rate is a number of requests per second, minute or hour, such as '50/s', '600/m' or '1000/h'")
		return 0
	}
	return period / time.Duration(n)
}
