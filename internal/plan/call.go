package plan

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// The kinds of node that call an external function: one that may block, such as Python code or a service.
const (
	KindCall NodeKind = "call" // Call: replaces a column of arguments with the answers
	KindMemo NodeKind = "memo" // Call: likewise over a changelog, with stored answers
)

// Like Reinterpret, these functions are for generated plans, and the parser rejects them.
const (
	// External is the call of an external function; see CallExternal. It has a type, but cannot be
	// evaluated: a CallLifter must replace it with a column.
	External = "$external"
	// Fold takes a list, an initial state, and the JSON of an expression that computes the next
	// state from the columns FoldState and FoldElement. It returns the last state.
	Fold = "$fold"
)

// The columns that the step of a Fold reads.
const FoldState, FoldElement = "state", "element"

// CallExternal calls the function with the given ID. The arguments are a struct. If that is null,
// the result is null without a call.
func CallExternal(id string, result arrow.DataType, arguments Expr) Expr {
	// As bytes, arguments that are equal but written differently, such as 1.0 and 1.00, stay apart.
	return Call(External, id, Cast(nil, result), Call(Reinterpret, arguments, Cast(nil, types.Binary)))
}

// ExternalParts returns the ID of the function, the name of the result type and the encoded
// arguments of a result of CallExternal.
func (e Expr) ExternalParts() (id, result string, arguments Expr) {
	return e.Args[0].Lit.Str, e.Args[1].Type, e.Args[2]
}

// CallsExternal reports whether any part of e calls an external function.
func (e Expr) CallsExternal() bool {
	return e.Func == External || slices.ContainsFunc(e.Args, Expr.CallsExternal)
}

// Function is the implementation of an external function, and whether it is immutable; see CallSpec.
type Function struct {
	Impl       any // nil: the function is unknown
	Immutable  bool
	KeepsState bool // see ProcessCall
	Spreads    bool // the append-only rows of a source pass Spread before they are called
}

// spreadKey is the temporary column of Spread.
const spreadKey = "_spread"

// Spread returns the steps that deal append-only rows evenly to all lanes, whatever their values.
func Spread() []Spec {
	return []Spec{ArrivalSpec{Position: spreadKey}, KeyBySpec{Columns: []string{spreadKey}}, DropColumns(spreadKey)}
}

// BeginsSpread reports whether n is the first step of Spread.
func (n *Node) BeginsSpread() bool { return n.Arrival != nil && n.Arrival.Position == spreadKey }

// LiftCalls returns the steps that replace a filter, a projection or an unnest whose expressions call external
// functions: an operator for each call, the spec itself over their answers, and the removal of these. It returns
// any other spec as the only step. The error names a function that find does not know.
func LiftCalls(spec Spec, find func(id string) Function) (steps []Spec, err error) {
	var answers []string
	lifter := CallLifter{Define: func(call Expr) string {
		id, result, arguments := call.ExternalParts()
		column, f := fmt.Sprint("_call_", len(answers)+1), find(id)
		if f.Impl == nil {
			err = fmt.Errorf("the function %s has been replaced or dropped", id)
		}
		answers = append(answers, column)
		steps = append(steps, AddColumns(arguments.As(column)),
			Named{Spec: CallSpec{Function: id, Column: column, Type: result, Immutable: f.Immutable}, Impl: f.Impl})
		return column
	}}
	lift := func(exprs []Expr) (lifted []Expr) {
		for _, e := range exprs {
			lifted = append(lifted, lifter.Lift(e))
		}
		return lifted
	}
	switch s := spec.(type) {
	case FilterSpec:
		spec = FilterSpec{lifter.Lift(s.Condition)}
	case ProjectSpec:
		spec = ProjectSpec{Columns: lift(s.Columns), Others: s.Others}
		if s.Others == nil { // it drops the answers itself
			answers = nil
		}
	case UnnestSpec:
		s.Lists = lift(s.Lists)
		for _, e := range s.Lists { // the operator drops a list that is a plain column
			answers = slices.DeleteFunc(answers, func(c string) bool { return c == e.Column })
		}
		spec = s
	}
	steps = append(steps, spec)
	if len(answers) > 0 {
		steps = append(steps, DropColumns(answers...))
	}
	return steps, err
}

// CallLifter moves the external calls out of expressions over the same rows. Equal calls share a
// column. A call in a branch gets null arguments for the rows that do not take the branch, because
// calls may fail or cost money.
type CallLifter struct {
	// Define adds a column for a call, and returns its name. The call contains no other, but may
	// read the columns of earlier calls.
	Define func(call Expr) string

	lifted []liftedCall
}

type liftedCall struct {
	call   Expr
	guards []Expr
	column string
}

// Lift returns e with columns in place of its external calls.
func (l *CallLifter) Lift(e Expr) Expr { return l.lift(e, nil) }

// lift rewrites an expression that is needed only where all guards are true.
func (l *CallLifter) lift(e Expr, guards []Expr) Expr {
	if !e.CallsExternal() {
		return e
	}
	e.Args = slices.Clone(e.Args)
	for i, arg := range e.Args {
		e.Args[i] = l.lift(arg, slices.Concat(guards, e.guardsOf(i)))
	}
	if e.Func != External {
		return e
	}
	return Col(l.column(e.As(""), guards)).As(e.Name)
}

// guardsOf returns the conditions under which e needs operand i.
func (e Expr) guardsOf(i int) (guards []Expr) {
	notTrue := func(condition Expr) []Expr { return []Expr{If(condition, false, true)} }
	switch {
	case e.Op == OpIf && i == 1:
		return e.Args[:1]
	case e.Op == OpIf && i == 2, e.Op == OpOr && i == 1:
		return notTrue(e.Args[0])
	case e.Op == OpAnd && i == 1:
		return notTrue(e.Args[0].Not())
	case e.Op == OpCoalesce:
		for _, earlier := range e.Args[:i] {
			guards = append(guards, earlier.IsNull())
		}
	}
	return guards
}

func (l *CallLifter) column(call Expr, guards []Expr) string {
	isMissing := func(guard Expr) bool {
		return !slices.ContainsFunc(guards, func(own Expr) bool { return reflect.DeepEqual(own, guard) })
	}
	for _, known := range l.lifted {
		// With only some of these guards, the earlier call covers all rows that need this one.
		if reflect.DeepEqual(known.call, call) && !slices.ContainsFunc(known.guards, isMissing) {
			return known.column
		}
	}
	guarded := call
	guarded.Args = slices.Clone(call.Args)
	for _, guard := range slices.Backward(guards) {
		guarded.Args[2] = If(guard, guarded.Args[2], nil)
	}
	column := l.Define(guarded)
	l.lifted = append(l.lifted, liftedCall{call, guards, column})
	return column
}

// ProcessCall describes a process function that SQL calls. Its output has the key, and then Results.
type ProcessCall struct {
	Function string        `json:"function"` // the ID of an external function
	Columns  []string      `json:"columns"`  // of the input
	Results  []Column      `json:"results"`
	TTL      time.Duration `json:"ttl,omitempty"`
	// Rows is equal for calls that compute the same rows from the same tables, whichever statements they belong to.
	Rows string `json:"rows,omitempty"`
	// KeepsState lets the operator continue with the state of another version of the function.
	KeepsState bool `json:"keeps_state,omitempty"`

	// These apply with ProcessSpec.InTimeOrder. SortsBy names the column with the time if that is not the event
	// time. All rows then wait for the end of the input.
	SortsBy   string `json:"sorts_by,omitempty"`
	LocalTime bool   `json:"local_time,omitempty"` // the time is a timestamp without a zone
	// TimeColumn names the result that has the time of its call, if there is one.
	TimeColumn string `json:"time_column,omitempty"`
}

// FunctionID returns the ID of the external function that the node calls, or "".
func (n *Node) FunctionID() string {
	switch {
	case n.Call != nil:
		return n.Call.Function
	case n.Process != nil && n.Process.Call != nil:
		return n.Process.Call.Function
	}
	return ""
}

// FunctionName returns the name in the ID of an external function, which is the name, @ and a digest.
func FunctionName(id string) string { return id[:max(0, strings.LastIndexByte(id, '@'))] }
