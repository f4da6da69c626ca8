package yamljob

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot"
)

// frame parses the options of "over".
func (r *reader) frame(n *yaml.Node) (f sabot.Frame) {
	es := r.entries(n, "over", "rows", "range", "by", "lookahead", "changelog")
	switch rows, span := find(es, "rows"), find(es, "range"); {
	case rows != nil && span != nil:
		r.problem(n, "over can have either rows or a range")
	case rows != nil:
		start, end := r.frameBounds(rows, "rows")
		f = sabot.RowsBetween(start, end)
		if offset, _ := strconv.Atoi(start.Number); offset < 0 && end == sabot.CurrentRow() {
			f = sabot.RowsBefore(-offset)
		}
	case span != nil:
		start, end := r.frameBounds(span, "range")
		f = sabot.RangeBetween(start, end)
		if start.Time < 0 && end == sabot.CurrentRow() {
			f = sabot.TimeBefore(-start.Time)
		}
	}
	if by := find(es, "by"); by != nil {
		f = f.By(r.orders(by)...)
	}
	if d := find(es, "lookahead"); d != nil {
		f = f.Lookahead(r.duration(d))
	}
	if flag := find(es, "changelog"); flag != nil && r.flag(flag, "changelog") {
		f = f.Changelog()
	}
	return f
}

// frameBounds parses START, [START, END] or "between START and END".
func (r *reader) frameBounds(n *yaml.Node, key string) (start, end sabot.Bound) {
	text := strings.ToLower(strings.Join(r.list(n, key), " and "))
	first, second, both := strings.Cut(strings.TrimPrefix(text, "between "), " and ")
	if !both {
		second = "current row"
	}
	start, from := r.frameBound(n, first, -1)
	end, to := r.frameBound(n, second, 1)
	startsAtEnd := start.Unbounded && from > 0
	endsAtStart := end.Unbounded && to < 0
	if from > to || startsAtEnd || endsAtStart {
		r.problem(n, "a frame cannot start at %s and end at %s: write both ends in order, "+
			"as in %s: [current row, unbounded following]", first, second, key)
	}
	return start, end
}

var (
	boundPattern  = regexp.MustCompile(`^(unbounded|[0-9]\S*)(?: +(preceding|following))?$`)
	numberPattern = regexp.MustCompile(`^[0-9]+(\.[0-9]+)?$`)
)

// frameBound parses one end of a frame. The direction is -1 for preceding, 0 for the current row
// and 1 for following. It has the given default.
func (r *reader) frameBound(n *yaml.Node, text string, direction int) (sabot.Bound, int) {
	match := boundPattern.FindStringSubmatch(text)
	if match == nil {
		if text != "current row" {
			r.problem(n, "%q is not a bound of a frame, such as 3 preceding, 1h following, current row or unbounded", text)
		}
		return sabot.CurrentRow(), 0
	}
	direction = map[string]int{"preceding": -1, "following": 1, "": direction}[match[2]]
	switch offset := match[1]; {
	case offset == "unbounded":
		return sabot.Unbounded(), direction
	case offset == "0":
		return sabot.CurrentRow(), direction
	case !numberPattern.MatchString(offset):
		d := r.duration(&yaml.Node{Kind: yaml.ScalarNode, Value: offset, Line: n.Line})
		return sabot.Following(time.Duration(direction) * d), direction
	case direction < 0:
		return sabot.Bound{Number: "-" + offset}, direction
	default:
		return sabot.Bound{Number: offset}, direction
	}
}
