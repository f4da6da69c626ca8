package declared

import (
	"strconv"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/binder"
)

// ViewOptions are the options of a materialized view. A field is 0 or nil if it is not given.
type ViewOptions struct {
	History  time.Duration  // how long its changes are kept
	Clock    time.Duration  // see binder.Env.ClockStep
	MaxDepth int            // see binder.Env.MaxDepth
	StateTTL *time.Duration // see StateTTL
	Emit     Emit
}

// Emit is the option that says when the rows of a result appear. It is empty if it is not given.
type Emit string

// The values of the option.
const (
	EmitEarly Emit = "early" // each commit has the open windows too
	EmitFinal Emit = "final" // a row appears once, when it can no longer change
)

// Set decodes the option. It reports errors through the value.
func (e *Emit) Set(value option.Value) { *e = Emit(value.OneOf(string(EmitEarly), string(EmitFinal))) }

// OptionsOfView decodes the WITH clause of a view.
func OptionsOfView(text string, c *parser.CreateView) (v ViewOptions, err error) {
	o := &Options{Source: text}
	fields := option.Fields{
		"history":   v.setHistory,
		"clock":     v.SetClock,
		"max_depth": v.SetMaxDepth,
		"emit":      v.Emit.Set,
		"state_ttl": func(value option.Value) { v.StateTTL = new(StateTTL(value)) },
	}
	o.Value("a materialized view", o.Tree(c.Start, c.Options)).Decode(fields)
	return v, o.Err
}

func (v *ViewOptions) setHistory(value option.Value) {
	if v.History = value.Duration(); v.History < 0 {
		value.Errorf("history cannot be negative: it is how long changes are kept, such as '24h'")
	}
}

// SetClock decodes the option clock. It reports errors through the value.
func (v *ViewOptions) SetClock(value option.Value) {
	if v.Clock = value.Duration(); v.Clock < time.Second {
		value.Errorf("clock needs steps of at least a second, such as '1m'")
	}
}

// SetMaxDepth decodes the option max_depth. It reports errors through the value.
func (v *ViewOptions) SetMaxDepth(value option.Value) {
	depth, err := strconv.Atoi(value.Text())
	if err != nil || depth < 1 || depth > binder.DepthLimit {
		value.Errorf("max_depth must be between 1 and %d: a deeper query can only run once", binder.DepthLimit)
		return
	}
	v.MaxDepth = depth
}

// StateTTL decodes the option state_ttl, which is an interval such as '30 days', a duration such as
// '30d', or 'off'. It returns 0 for the last, and reports errors through the value.
func StateTTL(value option.Value) time.Duration {
	text := value.Text()
	if strings.EqualFold(text, "off") || text == "0" {
		return 0
	}
	ttl := interval(text)
	if ttl < time.Millisecond {
		value.Errorf("%s must be 'off' or a positive interval without months, such as '30 days'", value.Name)
	}
	return ttl
}

// interval parses a duration such as 90s, or an interval such as 30 days. It returns 0 for any other text.
func interval(text string) time.Duration {
	d, err := parser.Duration(text)
	if err != nil {
		d, _ = duration(text, &parser.Literal{Kind: parser.StringLiteral, Text: text})
	}
	return d
}
