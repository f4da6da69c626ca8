package python

import (
	"context"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
	"github.com/sabot-stream/sabot/internal/plan/udf"
)

// Function is a udf.Caller. Its fields must not change after the first use.
//
//	{"id", "columns": [[...], ...]}  ->  [result or {"error"}, ...]
type Function struct {
	*Pool
	ID, Name, Body string
	Handler        Handler           // takes the place of Body, unless it is zero
	Arguments      *arrow.StructType // has at least one field
	Result         arrow.DataType
	ParseJSON      bool          // jsonb values are Python objects instead of text
	Timeout        time.Duration // for one row
	Concurrency    int           // the calls that may wait at once in an interpreter; 0: one

	cost callCost
}

// slice is SLICE_SECONDS of the runner: how long the earlier rows of a request may take.
const slice = time.Second

// Check implements udf.Caller. It compiles the body, and runs its unconditional imports. If the body is
// a module that defines the function, or if there is a handler, Check runs the whole module.
func (f *Function) Check(ctx context.Context) error {
	return f.use(ctx, func(in *Interpreter) error { return f.define(ctx, in) })
}

func (f *Function) define(ctx context.Context, in *Interpreter) error {
	return in.Define(ctx, f, func() any {
		return map[string]any{"id": f.ID, "kind": "function", "name": f.Name, "body": f.Body, "handler": f.Handler,
			"arguments": f.shapeOf(f.Arguments), "result": f.shapeOf(f.Result), "concurrency": f.Concurrency}
	})
}

func (f *Function) shapeOf(t arrow.DataType) *Shape {
	return ShapeOf(t, Conversions{ParseJSON: f.ParseJSON})
}

// callInOrder uses one interpreter at a time. It appends to answers, which must be empty and have
// the capacity for all rows.
func (f *Function) callInOrder(ctx context.Context, arguments []string, answers []udf.Answer) error {
	// After a crash, the rows of the lost request are sent one by one. Unlike bisection, that loses
	// only one more interpreter, and waits for only one more timeout.
	searching := false
	for len(answers) < len(arguments) {
		rows := arguments[len(answers):]
		if searching {
			rows = rows[:1]
		}
		response, lost, err := f.exchange(ctx, f.define, f.encodeRequest(rows), f.Timeout, searching)
		switch {
		case err != nil:
			return err
		case lost == nil:
			answers = f.appendAnswers(answers, response)
		case searching:
			answers = append(answers, udf.Answer{Failure: lost.Error(), Erratic: true})
			searching = false
		default:
			searching = true
		}
	}
	return nil
}

func (f *Function) encodeRequest(rows []string) []byte {
	request := jsontext.AppendJSONString(append(make([]byte, 0, 32*len(rows)), `{"id":`...), f.ID)
	request = append(request, `,"columns":[`...)
	rest := slices.Clone(rows)
	for _, column := range f.shapeOf(f.Arguments).Children {
		request = append(request, '[')
		for i := range rest {
			v, null, next := types.NextElement(rest[i])
			request = append(column.AppendJSON(request, v, null), ',')
			rest[i] = next
		}
		request = append(jsontext.Close(request, ']'), ',')
	}
	return append(jsontext.Close(request, ']'), '}')
}

func (f *Function) appendAnswers(answers []udf.Answer, response []byte) []udf.Answer {
	result, values := f.shapeOf(f.Result), make([]byte, 0, len(response))
	for _, item := range jsontext.Children(response) {
		var a udf.Answer
		if item[0] == '{' {
			a.Failure = errorOf(item)
		} else if more, err := result.AppendElement(values, item); err != nil {
			a.Failure = err.Error()
		} else {
			a.Value = text.UnsafeString(more[len(values):]) // these bytes never change
			values = more
		}
		answers = append(answers, a)
	}
	return answers
}
