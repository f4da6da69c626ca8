package sqljob

import (
	"cmp"
	"context"
	"errors"
	"io"
	"reflect"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan/udf"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/declared"
)

// Function makes a Go function callable from SQL, in all jobs of this process. Its parameters and its result
// have the types that the fields of a row may have. It may also return an error, which makes the row a dead
// letter. If an argument is null and its parameter is not a pointer, the result is null without a call.
//
// The function must be fast and safe for concurrent use. It must always return the same result for the same
// arguments, because a retraction calls it again. Otherwise, use [BatchFunction].
func Function(name string, f any) error { return kernel.Register(name, f) }

// Batching configures a [BatchFunction]. Zero fields use the defaults.
type Batching struct {
	Rows        int    // the most rows in a call; defaults to 100
	Concurrency int    // the most calls in progress per process; defaults to 8
	Immutable   bool   // equal arguments always have the same result, so answers need not be stored
	Version     string // stands for the code: a change rebuilds the views that call the function
}

// BatchFunction makes a Go function that may block, such as an RPC, callable from a script. The fields of the
// struct In are its parameters, and it returns one result for each row. A null argument needs a field that can
// hold it, or else fails its row. The job's Plan method reports a mistake in the types.
//
// Over a changelog, the job stores the answers, so f may answer differently each time. Timeouts and errors of
// kind [sabot.Retry] are retried. After any other error, the batch is bisected, and the rows that fail alone
// become dead letters. f must be safe for concurrent use.
func BatchFunction[In, Out any](s *Script, name string, f func(context.Context, []In) ([]Out, error), opt Batching) {
	in, errIn := structs.Schema(reflect.TypeFor[In]())
	out, errOut := structs.Schema(reflect.TypeFor[batchResult[Out]]())
	if err := cmp.Or(errIn, errOut); err != nil {
		s.job.Problem("function "+name, err)
		return
	}
	typeName := func(t arrow.DataType) *parser.TypeName { return &parser.TypeName{Defined: &parser.UserType{Type: t}} }
	c := &parser.CreateFunction{Returns: typeName(out.Field(0).Type), Immutable: opt.Immutable}
	c.Name.Name = strings.ToLower(name)
	for _, field := range in.Fields() {
		c.Parameters = append(c.Parameters, parser.FunctionParameter{Name: field.Name, Type: typeName(field.Type)})
	}
	function := &binder.Function{CreateFunction: c, Arguments: types.StructOf(in.Fields()...), Result: out.Field(0).Type}
	declared.Externalize(function, opt.Version)
	calls := udf.NewDispatcher(max(1, cmp.Or(opt.Rows, 100)), max(1, cmp.Or(opt.Concurrency, 8)))
	calls.Spread = true
	function.External.InFlight, function.External.Concurrency = calls.InFlight(), calls.Concurrency()
	function.External.Caller = batchCaller[In, Out]{f, arrow.NewSchema(function.Arguments.Fields(), nil), calls}
	if err := s.addFunction(function); err != nil {
		s.job.Problem("function "+name, errors.New("the script already has this function"))
	}
}

type batchResult[Out any] struct{ Result Out }

// batchCaller is a udf.Caller.
type batchCaller[In, Out any] struct {
	f     func(context.Context, []In) ([]Out, error)
	in    *arrow.Schema
	calls *udf.Dispatcher
}

func (batchCaller[In, Out]) Check(context.Context) error { return nil }
func (batchCaller[In, Out]) Hold() io.Closer             { return udf.CloserFunc(func() {}) }

func (c batchCaller[In, Out]) Call(ctx context.Context, arguments []string) ([]udf.Answer, error) {
	return c.calls.CallInBatches(ctx, arguments, func(ctx context.Context, rows []string) ([]udf.Answer, error) {
		in, err := c.decode(rows)
		if err != nil {
			return nil, err
		}
		out, err := c.f(ctx, in)
		if err != nil {
			return nil, err
		}
		return answersOf(out), nil
	})
}

func (c batchCaller[In, Out]) decode(rows []string) ([]In, error) {
	b := vector.NewBuilder(c.in)
	for _, row := range rows {
		for i := range c.in.NumFields() {
			v, null, rest := types.NextElement(row)
			if null {
				b.AppendNull(i)
			} else {
				b.Append(i, v)
			}
			row = rest
		}
	}
	columns := batch.New(c.in, b.Build(), len(rows), nil)
	defer columns.Release()
	record := batch.ToRecord(columns)
	defer record.Release()
	return sabot.Rows[In](record)
}

func answersOf[Out any](results []Out) []udf.Answer {
	encoder, _ := structs.NewEncoder[batchResult[Out]]() // BatchFunction has checked the type
	answers := make([]udf.Answer, len(results))
	for i, r := range results {
		if err := encoder.Append(&batchResult[Out]{r}); err != nil {
			answers[i].Failure = err.Error()
		}
	}
	columns := encoder.Flush()
	defer vector.Release(columns)
	values := vector.Of(columns[0])
	for i := range answers {
		answers[i].Value = string(values.AppendElement(nil, i))
	}
	return answers
}

// Functions implements binder.FunctionCatalog.
func (c catalog) Functions(name string) []*binder.Function { return c.script.functions.Named(name) }
