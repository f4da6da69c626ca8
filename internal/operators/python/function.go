package python

import (
	"context"
	"encoding/json"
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
//	{"id", "columns": [[...], ...]}  ->  [result or {"error", "retry"}, ...]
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

// callInOrder uses one interpreter at a time. It stores an answer for each row of arguments.
func (f *Function) callInOrder(ctx context.Context, arguments []string, answers []udf.Answer) error {
	c := orderedCalls{f: f, rows: arguments}
	for i := range answers {
		c.answers = append(c.answers, &answers[i])
	}
	for len(c.rows) > 0 {
		if err := udf.Retry(ctx, func() error { return c.advance(ctx) }); err != nil {
			return err
		}
	}
	return nil
}

// orderedCalls holds the rows that have no answer yet, and the places for their answers.
type orderedCalls struct {
	f       *Function
	rows    []string
	answers []*udf.Answer
	// After a crash, the rows of the lost request are sent one by one. Unlike bisection, that loses
	// only one more interpreter, and waits for only one more timeout.
	searching bool
}

// advance sends one request. The error is of kind Retry if all calls of the response must be repeated.
func (c *orderedCalls) advance(ctx context.Context) error {
	rows := c.rows
	if c.searching {
		rows = rows[:1]
	}
	response, lost, err := c.f.exchange(ctx, c.f.define, c.f.encodeRequest(rows), nil, c.f.Timeout, c.searching)
	switch {
	case err != nil:
		return err
	case lost == nil:
		return c.store(response)
	case c.searching:
		*c.answers[0] = udf.Answer{Failure: lost.Error(), Erratic: true}
		c.rows, c.answers = c.rows[1:], c.answers[1:]
	}
	c.searching = !c.searching
	return nil
}

// store stores the answers of a response, and keeps the rows whose calls must be repeated.
func (c *orderedCalls) store(response []byte) (retry error) {
	result, values := c.f.shapeOf(c.f.Result), make([]byte, 0, len(response))
	var rows []string
	var answers []*udf.Answer
	n := 0
	for _, item := range jsontext.Children(response) {
		var failure struct {
			Error string
			Retry bool
		}
		var a udf.Answer
		if item[0] == '{' {
			_ = json.Unmarshal(item, &failure) // the runner has written it
			a.Failure = failure.Error
		} else if more, err := result.AppendElement(values, item); err != nil {
			a.Failure = err.Error()
		} else {
			a.Value = text.UnsafeString(more[len(values):]) // these bytes never change
			values = more
		}
		if failure.Retry {
			rows, answers, retry = append(rows, c.rows[n]), append(answers, c.answers[n]), retryError(failure.Error)
		} else {
			*c.answers[n] = a
		}
		n++
	}
	c.rows, c.answers = c.rows[n:], c.answers[n:]
	if retry != nil {
		c.rows, c.answers = append(rows, c.rows...), append(answers, c.answers...)
	}
	if len(rows) < n {
		return nil
	}
	return retry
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
