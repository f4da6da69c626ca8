package binder

import (
	"regexp"
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/parser"
)

// timeParts maps Flink's functions to the parts of extract.
var timeParts = map[string]string{
	"year": "year", "quarter": "quarter", "month": "month", "week": "week", "dayofyear": "doy", "dayofmonth": "day",
	"hour": "hour", "minute": "minute", "second": "second",
}

// flinkCall binds the functions of Flink that Postgres lacks, or returns false for any other.
func (k *block) flinkCall(c *parser.Call) (e plan.Expr, ok bool) {
	switch n := len(c.Args); {
	case c.Name == "proctime" && n == 0:
		return k.procTime(), true
	case timeParts[c.Name] != "" && n == 1:
		e = plan.Extract(timeParts[c.Name], k.expr(c.Args[0]))
	case c.Name == "date_format" && n == 2:
		e = plan.Call("format_time", k.expr(c.Args[0]), k.strftime(c.Args[1]))
	case c.Name == "regexp_extract" && (n == 2 || n == 3): // unlike in job files, it is null without a match
		e = plan.Expr{Op: plan.OpCall, Func: "regexp_group", Args: k.exprs(c.Args)}
	default:
		return k.windowBound(c)
	}
	k.typeOf(c, e)
	return e, true
}

var (
	javaToken  = regexp.MustCompile(`'[^']*'|%|y+|M+|d+|H+|h+|m+|s+|S+|E+|[A-Za-z]`)
	javaFields = map[string]string{
		"yyyy": "%Y", "yy": "%y", "MM": "%m", "MMM": "%b", "MMMM": "%B", "dd": "%d", "HH": "%H", "hh": "%I", "mm": "%M",
		"ss": "%S", "EEE": "%a", "EEEE": "%A", "a": "%p", "%": "%%", "''": "'",
	}
)

// strftime translates one of Java's date patterns.
func (k *block) strftime(tree parser.Expr) string {
	pattern, _ := k.constant(tree, "a pattern of date_format", types.String)
	return javaToken.ReplaceAllStringFunc(pattern.Bytes, func(token string) string {
		switch {
		case javaFields[token] != "":
			return javaFields[token]
		case token[0] != '\'':
			k.fail(tree, sqlstate.Unsupported, "the field %s of date_format is not supported: use to_char", token)
		}
		return strings.ReplaceAll(strings.Trim(token, "'"), "%", "%%")
	})
}
