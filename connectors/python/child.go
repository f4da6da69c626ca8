package python

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/python"
)

// handler is a class with its arguments.
type handler struct {
	class          python.Handler
	args           map[string]string
	timeout        time.Duration
	table, version string
}

// location identifies the input or the destination. The arguments may be secret, so the table's name
// distinguishes the uses of one class.
func (h handler) location() string {
	location := fmt.Sprintf("%s (Python handler %s", h.table, h.class.Name)
	if h.version != "" {
		location += ", version " + h.version
	}
	return location + ")"
}

// minSecret is the length below which an argument would match ordinary words and numbers.
const minSecret = 6

// redact replaces the values of the arguments in a message with their names.
func (h handler) redact(message string) string {
	longestFirst := func(a, b string) int { return cmp.Or(len(h.args[b])-len(h.args[a]), strings.Compare(a, b)) }
	var pairs []string
	for _, name := range slices.SortedFunc(maps.Keys(h.args), longestFirst) {
		if len(h.args[name]) >= minSecret {
			pairs = append(pairs, h.args[name], "[args."+name+"]")
		}
	}
	return strings.NewReplacer(pairs...).Replace(message)
}

// definition tells runner/connector.py what to load.
type definition struct {
	ID         string            `json:"id"`
	Kind       string            `json:"kind"`
	Handler    python.Handler    `json:"handler"`
	Args       map[string]string `json:"args,omitempty"`
	Requires   string            `json:"requires"`          // the method that the class must have
	Columns    *python.Shape     `json:"columns,omitempty"` // of a source
	HasKey     bool              `json:"has_key"`
	TakesArrow bool              `json:"takes_arrow"`
}

// request is a call of the handler; see the package comment.
type request struct {
	ID       string              `json:"id"`
	Call     string              `json:"call"`
	Split    connectors.SplitID  `json:"split,omitempty"`
	Position connectors.Position `json:"position,omitempty"`
	End      connectors.Position `json:"end,omitempty"`
	Output   string              `json:"output,omitempty"`
	Shape    *python.Shape       `json:"shape,omitempty"`
	Rows     json.RawMessage     `json:"rows,omitempty"`
	Arrow    []byte              `json:"arrow,omitempty"` // an IPC stream
}

// response is the result of any request.
type response struct {
	Error     string
	Transient bool
	Methods   []string
	Splits    []connectors.SplitID
	End       connectors.Position
	AtEnd     bool `json:"at_end"` // the position has reached the end in the request or the response
	yield
}

// child runs a handler in an interpreter, which it starts on demand. One goroutine at a time may use it.
type child struct {
	handler
	definition  definition
	threads     *python.Threads // nil if the child has an interpreter to itself
	interpreter interpreter     // nil if none is running
}

// interpreter is a python.Interpreter, or a python.Thread.
type interpreter interface {
	Exchange(ctx context.Context, request []byte, timeout time.Duration) ([]byte, error)
	Stop()
}

func (h handler) childFor(d definition) *child {
	d.Kind, d.Handler, d.Args = "connector", h.class, h.args
	return &child{handler: h, definition: d}
}

// load imports the handler's module, unless it is loaded. A mistake in the module or in the arguments
// is an error of kind Invalid.
func (c *child) load(ctx context.Context) error {
	for attempt := 1; c.interpreter == nil; attempt++ {
		if err := c.start(ctx); err != nil && !python.MayHaveBeenKilled(err, attempt) {
			return c.failure(ctx, "handler "+c.class.Name, err)
		}
	}
	return nil
}

func (c *child) start(ctx context.Context) error {
	if c.threads != nil {
		thread, err := c.threads.Start(ctx)
		if err == nil {
			c.interpreter = thread
		}
		return err
	}
	in, err := python.Start()
	if err != nil {
		return err
	}
	if err := in.Define(ctx, c, func() any { return c.definition }); err != nil {
		in.Stop()
		return err
	}
	c.interpreter = in
	return nil
}

// call makes one request. An OSError is an error of kind Retry. Other exceptions have no kind, and
// neither has the loss of the interpreter. The next call then starts another.
func (c *child) call(ctx context.Context, req request) (response, error) {
	if err := c.load(ctx); err != nil {
		return response{}, err
	}
	line, err := json.Marshal(req)
	if err == nil {
		line, err = c.interpreter.Exchange(ctx, line, c.timeout)
	}
	if errors.Is(err, python.ErrDisplaced) { // the split that is to blame counts the failure
		c.Close()
		return c.call(ctx, req)
	}
	var r response
	if err == nil {
		err = json.Unmarshal(line, &r)
	}
	switch {
	case err == nil && r.Error == "":
		return r, nil
	case r.Transient:
		err = base.WithKind(base.Retry, errors.New(r.Error))
	default:
		c.Close()
		err = cmp.Or(err, errors.New(r.Error))
	}
	return response{}, c.failure(ctx, c.class.Name+"."+req.Call, err)
}

// failure returns an error of the same kind, without the values of the arguments.
func (c *child) failure(ctx context.Context, subject string, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	redacted := errors.New(subject + ": " + c.redact(err.Error()))
	if kind := base.KindOf(err); kind != base.Internal {
		return base.WithKind(kind, redacted)
	}
	return redacted
}

// Close stops the interpreter, or the thread. It never fails.
func (c *child) Close() error {
	if c.interpreter != nil {
		c.interpreter.Stop()
		c.interpreter = nil
	}
	return nil
}
