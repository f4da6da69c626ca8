package parser

import (
	"regexp"
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/plan"
)

// timeParts maps Flink's functions to the parts of extract.
var timeParts = map[string]string{
	"year": "year", "quarter": "quarter", "month": "month", "week": "week", "dayofyear": "doy", "dayofmonth": "day",
	"hour": "hour", "minute": "minute", "second": "second",
}

var (
	javaToken  = regexp.MustCompile(`'[^']*'|%|y+|M+|d+|H+|h+|m+|s+|S+|E+|[A-Za-z]`)
	javaFields = map[string]string{
		"yyyy": "%Y", "yy": "%y", "MM": "%m", "MMM": "%b", "MMMM": "%B", "dd": "%d", "HH": "%H", "hh": "%I", "mm": "%M",
		"ss": "%S", "EEE": "%a", "EEEE": "%A", "a": "%p", "%": "%%", "''": "'",
	}
)

// dateFormat translates date_format, which takes one of Java's date patterns, to format_time.
func dateFormat(t, pattern plan.Expr) (plan.Expr, error) {
	strftime, err := Strftime(pattern)
	return plan.Call("format_time", t, strftime), err
}

// Strftime translates a string literal with one of Java's date patterns to a format of strftime.
func Strftime(pattern plan.Expr) (string, error) {
	java, err := literal(pattern)
	strftime := javaToken.ReplaceAllStringFunc(java, func(token string) string {
		switch {
		case javaFields[token] != "":
			return javaFields[token]
		case token[0] != '\'':
			err = sqlstate.Unsupported.Errorf("the field %s of date_format is not supported: use to_char", token)
		}
		return strings.ReplaceAll(strings.Trim(token, "'"), "%", "%%")
	})
	return strftime, err
}

// statementSet parses the rest of a statement set. A job runs all its INSERT statements together
// anyway, so the set stands for its members.
func (p *parser) statementSet() (inserts []Statement) {
	for !p.take("end") {
		if p.take(";") {
			continue
		}
		if !p.sees("insert") {
			p.expected(`"insert", or the "end" of the statement set`)
		}
		inserts = append(inserts, p.statement())
		p.expect(";")
	}
	return inserts
}
