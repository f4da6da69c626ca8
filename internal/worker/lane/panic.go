package lane

import (
	"encoding/json"
	"fmt"
	"runtime"
	"strings"

	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// PanicError reports a panic in an operator or in user code.
type PanicError struct {
	Operator string
	Row      string // the row or timer being processed; empty if unknown
	Value    any
	Stack    []string // user code and the libraries that it called, innermost first
	Restarts int      // restarts from the last commit that ended in the same way
}

// Error returns several lines: the panic, the row, and the stack.
func (e *PanicError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "panic in operator %q: %v", e.Operator, e.Value)
	if e.Restarts > 0 {
		fmt.Fprintf(&b, " (again after %d restarts from the last commit)", e.Restarts)
	}
	if e.Row != "" {
		b.WriteString("\n  while processing " + e.Row)
	}
	for _, f := range e.Stack {
		b.WriteString("\n  at " + f)
	}
	return b.String()
}

// Brief returns the panic and its innermost frame on one line.
func (e *PanicError) Brief() string {
	s := fmt.Sprintf("panic in operator %q: %v", e.Operator, e.Value)
	if len(e.Stack) > 0 {
		s += " at " + e.Stack[0]
	}
	return s
}

// recovered turns a panic of the lane's goroutine into an error. The lane defers it.
func (s *scope) recovered(err *error) {
	v := recover()
	if v == nil {
		return
	}
	if e, ok := v.(*objstate.StorageError); ok {
		*err = e
		return
	}
	p := &PanicError{Operator: fmt.Sprintf("stage %d", s.stage), Value: v, Stack: PanicStack()}
	if s.now.name != "" {
		p.Operator, p.Row = s.now.name, s.currentRow()
	}
	*err = p
}

// currentRow describes the row or key that the current operator is processing. For an operator that
// processes whole batches, it returns the range of rows in the batch.
func (s *scope) currentRow() string {
	b := s.now.rows
	loc, ok := s.now.op.(operator.Locator)
	if !ok {
		if b == nil || b.Source == "" {
			return ""
		}
		return fmt.Sprintf("rows %d to %d of %s", b.RowNumber(0), b.RowNumber(b.N-1), b.Split)
	}
	row, key := loc.At()
	if b == nil || row < 0 || row >= b.N {
		if key == nil {
			return ""
		}
		if b == nil && row >= 0 { // it has waited for the watermark
			return fmt.Sprintf("a row of key %v", s.keyValues(key))
		}
		return fmt.Sprintf("a timer of key %v", s.keyValues(key))
	}
	letter := s.dead.letter(s.now.name, b, row, "")
	text, err := json.Marshal(letter.Columns)
	if err != nil {
		text = fmt.Append(nil, letter.Columns)
	}
	return fmt.Sprintf("%s: %.4096s", letter.Origin(), text)
}

// PanicStack returns the calls that led to the current panic. It omits the frames of the runtime
// and the engine's own frames below user code. It must be called from a deferred function.
func PanicStack() []string {
	var pcs [64]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(2, pcs[:])])
	var stack []string
	user := 0 // number of frames up to the outermost one of user code
	for more := true; more; {
		var f runtime.Frame
		f, more = frames.Next()
		if f.Function == "runtime.gopanic" { // the frames before it belong to the recovery
			stack = nil
		}
		if strings.HasPrefix(f.Function, "runtime.") || strings.HasPrefix(f.Function, "sync.") {
			continue
		}
		stack = append(stack, fmt.Sprintf("%s (%s:%d)", f.Function, f.File, f.Line))
		if !isEngine(f.Function) {
			user = len(stack)
		}
	}
	if user > 0 {
		stack = stack[:user]
	}
	return stack
}

// isEngine reports whether a function belongs to the packages that call user code.
func isEngine(function string) bool {
	const module = "github.com/sabot-stream/sabot"
	rest, ok := strings.CutPrefix(function, module)
	return ok && (strings.HasPrefix(rest, ".") || strings.HasPrefix(rest, "/internal/operators") ||
		strings.HasPrefix(rest, "/internal/worker"))
}
