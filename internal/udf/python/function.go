package python

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
	"github.com/sabot-stream/sabot/internal/udf"
)

// Function is a udf.Caller. Its fields must not change after the first use.
type Function struct {
	*Pool
	ID, Name, Body string
	Arguments      *arrow.StructType // has at least one field
	Result         arrow.DataType
	ParseJSON      bool          // jsonb values are Python objects instead of text
	Timeout        time.Duration // for one row
}

const (
	// importTimeout is generous, because a package may load a model.
	importTimeout = 4 * time.Minute
	// slice is SLICE_SECONDS of runner.py: how long the earlier rows of a request may take.
	slice = time.Second
)

// Check implements udf.Caller. It compiles the body, and runs its unconditional imports. If the body is
// a module that defines the function, Check runs all of it.
func (f *Function) Check(ctx context.Context) error {
	return f.use(ctx, func(in *interpreter) error { return f.define(ctx, in) })
}

func (f *Function) define(ctx context.Context, in *interpreter) error {
	if in.defined[f] {
		return nil
	}
	request, _ := json.Marshal(map[string]any{ // it consists of strings
		"id": f.ID, "name": f.Name, "body": f.Body, "arguments": f.shapeOf(f.Arguments), "result": f.shapeOf(f.Result),
	})
	response, err := in.exchange(ctx, request, importTimeout)
	if err != nil {
		return fmt.Errorf("load the body: %w", err)
	}
	if reason := errorOf(response); reason != "" {
		return base.WithKind(base.Invalid, fmt.Errorf("%s cannot load the body: %s", in.process.Path, reason))
	}
	in.defined[f] = true
	return nil
}

// Call implements udf.Caller.
func (f *Function) Call(ctx context.Context, arguments []string) ([]udf.Answer, error) {
	answers := make([]udf.Answer, 0, len(arguments))
	// After a crash, the rows of the lost request are sent one by one. Unlike bisection, that loses
	// only one more interpreter, and waits for only one more timeout.
	searching := false
	for len(answers) < len(arguments) {
		rows := arguments[len(answers):]
		if searching {
			rows = rows[:1]
		}
		var response []byte
		var lost error
		err := f.use(ctx, func(in *interpreter) (err error) {
			if err := f.define(ctx, in); err != nil {
				return err
			}
			if response, err = in.exchange(ctx, f.encodeRequest(rows), slice+f.Timeout); errors.Is(err, errLost) {
				lost, err = err, nil
			}
			return err
		})
		udf.ReportProgress(ctx)
		switch {
		case err != nil:
			return answers, err
		case lost == nil:
			answers = f.appendAnswers(answers, response)
		case searching:
			answers = append(answers, udf.Answer{Failure: lost.Error(), Erratic: true})
			searching = false
		default:
			searching = true
			f.stopIdle() // if they have been killed too, the next row would get the blame
		}
	}
	return answers, nil
}

func (f *Function) encodeRequest(rows []string) []byte {
	request := jsontext.AppendJSONString(append(make([]byte, 0, 32*len(rows)), `{"id":`...), f.ID)
	request = append(request, `,"columns":[`...)
	rest := slices.Clone(rows)
	for _, column := range f.shapeOf(f.Arguments).Children {
		request = append(request, '[')
		for i := range rest {
			v, null, next := types.NextElement(rest[i])
			request = append(column.appendArgument(request, v, null), ',')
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
		} else if more, err := result.appendResult(values, item); err != nil {
			a.Failure = err.Error()
		} else {
			a.Value = text.UnsafeString(more[len(values):]) // these bytes never change
			values = more
		}
		answers = append(answers, a)
	}
	return answers
}

// errorOf returns the message in an object from the runner, or "".
func errorOf(object []byte) string {
	var response struct{ Error string }
	if err := json.Unmarshal(object, &response); err != nil {
		return err.Error()
	}
	return response.Error
}
