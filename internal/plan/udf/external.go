package udf

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// External is a function that may block, so that an operator calls it instead of an expression.
type External struct {
	Name string
	// ID is the name with a digest of all that determines the answers. It holds no secret.
	ID        string
	Immutable bool // equal arguments always get the same answer
	// InFlight is the most rows that sources read at a time, however fast the function is.
	InFlight int
	// Concurrency is the number of rows that take no longer than a single row. Zero means 1.
	Concurrency int
	// Exactly one of these is set. Handler runs a process function.
	Caller
	Handler BatchHandler
	// KeepsState lets a process function continue with the state of its other versions.
	KeepsState bool
	Spreads    bool // as in plan.Function
	// Modules returns a digest of each of the user's modules that the code imports, by name. The ID
	// does not cover these. It may be nil.
	Modules func(context.Context) (map[string]string, error)
}

func (f *External) code() Code {
	if f.Handler != nil {
		return f.Handler
	}
	return f.Caller
}

// Check implements Code.
func (f *External) Check(ctx context.Context) error { return f.code().Check(ctx) }

// Hold implements Code.
func (f *External) Hold() io.Closer { return f.code().Hold() }

// InPlan returns the function as a plan needs it. f may be nil, which stands for an unknown function.
func (f *External) InPlan() plan.Function {
	if f == nil {
		return plan.Function{}
	}
	return plan.Function{Impl: f, Immutable: f.Immutable, KeepsState: f.KeepsState, Spreads: f.Spreads}
}

// Code is the code of an external function.
type Code interface {
	// Check reports what would keep the function from running, without calling it.
	Check(context.Context) error
	// Hold keeps processes and connections open between calls, until the result is closed.
	Hold() io.Closer
}

// Caller runs an external function. It is safe for concurrent use.
type Caller interface {
	Code
	// Call returns an answer for each row of arguments, which is the physical value of a struct; see
	// types.Elements. It retries transient failures itself, because an error restarts the lanes.
	// With an error, it may return answers for the first rows, some of which may be Missing.
	Call(ctx context.Context, arguments []string) ([]Answer, error)
}

type progressKey struct{}

// WithProgress returns a context under which Caller.Call calls report, from any goroutine, whenever
// some of its rows have been answered.
func WithProgress(ctx context.Context, report func()) context.Context {
	return context.WithValue(ctx, progressKey{}, report)
}

// ReportProgress calls the function from WithProgress, if any.
func ReportProgress(ctx context.Context) {
	if report, ok := ctx.Value(progressKey{}).(func()); ok {
		report()
	}
}

type lanesKey struct{}

// WithLanes returns a context under which Caller.Call may use up to n cores.
func WithLanes(ctx context.Context, n int) context.Context {
	return context.WithValue(ctx, lanesKey{}, n)
}

// Lanes returns the number from WithLanes, and at least 1.
func Lanes(ctx context.Context) int {
	n, _ := ctx.Value(lanesKey{}).(int)
	return max(1, n)
}

// Answer is the outcome of a call for one row.
type Answer struct {
	Value   string // from types.AppendElement; empty for null
	Failure string // why the row is a dead letter; empty if it is not
	// Erratic marks a failure that might not recur even if the function is immutable, such as a crash.
	Erratic bool
	Missing bool // the call has failed before this row got an answer
}

// CloserFunc is a function as an io.Closer.
type CloserFunc func()

// Close implements io.Closer.
func (f CloserFunc) Close() error {
	f()
	return nil
}

// CallInBatches implements Caller.Call with a function that returns an Answer for each row of a
// batch. Equal rows share an answer.
func (d *Dispatcher) CallInBatches(ctx context.Context, arguments []string,
	call func(context.Context, []string) ([]Answer, error)) ([]Answer, error) {
	first := make(map[string]int32, len(arguments))
	var distinct []int32
	for i, row := range arguments {
		if _, ok := first[row]; !ok {
			first[row] = int32(i)
			distinct = append(distinct, int32(i))
		}
	}
	answers := slices.Repeat([]Answer{{Missing: true}}, len(arguments))
	bad, err := d.Run(ctx, distinct, func(ctx context.Context, part []int32) error {
		rows := make([]string, len(part))
		for k, i := range part {
			rows[k] = arguments[i]
		}
		got, err := call(ctx, rows)
		if err != nil {
			return err
		}
		if len(got) != len(rows) {
			return fmt.Errorf("there are %d results for %d rows", len(got), len(rows))
		}
		for k, i := range part {
			answers[i] = got[k]
		}
		return nil
	})
	for i, reason := range bad {
		answers[i] = Answer{Failure: cmp.Or(reason, "an error without a message")}
	}
	for i, row := range arguments {
		answers[i] = answers[first[row]]
	}
	return answers, err
}
