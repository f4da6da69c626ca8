package parser

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/internal/plan"
)

// function builds a call. Special forms take literal arguments or have their own plan operation.
func function(name string, args []plan.Expr) (plan.Expr, error) {
	want := map[string]int{"truncate": 2, "extract": 2, "time": 1, "date_format": 2}
	if n, ok := want[name]; ok && len(args) != n {
		return plan.Expr{}, fmt.Errorf("%s takes %d arguments, not %d", name, n, len(args))
	}
	all := make([]any, len(args))
	for i, a := range args {
		all[i] = a
	}
	if part := timeParts[name]; part != "" && len(args) == 1 {
		return plan.Extract(part, args[0]), nil
	}
	switch name {
	case "date_format":
		return dateFormat(args[0], args[1])
	case "coalesce":
		if len(args) == 0 {
			return plan.Expr{}, errors.New("coalesce takes one argument or more")
		}
		return plan.Coalesce(all...), nil
	case plan.Reinterpret, plan.Assert, plan.WindowEnds, plan.WindowLastEnd, plan.WindowStart, plan.External, plan.Fold:
		return plan.Expr{}, fmt.Errorf("the function %s is internal", name)
	case "truncate":
		s, err := literal(args[1])
		if err != nil {
			return plan.Expr{}, err
		}
		d, err := Duration(s)
		return plan.TruncateTime(args[0], d), err
	case "extract":
		s, err := literal(args[0])
		return plan.Extract(strings.ToLower(s), args[1]), err
	case "time":
		s, err := literal(args[0])
		if err != nil {
			return plan.Expr{}, err
		}
		t, err := time.Parse(time.RFC3339Nano, s)
		if err != nil {
			err = fmt.Errorf("time() takes a timestamp such as '2024-01-02T09:30:00Z': for a time of day, write cast('%s' as time)", s)
		}
		return plan.Lit(t), err
	}
	return plan.Call(name, all...), nil // package kernel checks the name and the arguments
}

// literal returns the value of an argument that must be a string literal.
func literal(e plan.Expr) (string, error) {
	if e.Op != plan.OpLit || e.Lit.Kind != "string" {
		return "", errors.New("this argument must be a string literal")
	}
	return e.Lit.Str, nil
}
