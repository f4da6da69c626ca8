package parser

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Reading says how a restated query treats the choices that SQL leaves open.
type Reading uint8

// The first two readings give right results. The others do so only where the query leaves no choice, so a row
// that is in all results does not depend on one.
const (
	AsWritten Reading = iota
	// Sorted makes each aggregate sort its values last by themselves, as Sabot does.
	Sorted
	// Reversed is like Sorted with the opposite order. It shows which rows and columns depend on that order.
	Reversed
	// TiesFirst is like Sorted, and gives each row the first position among its peers. So LIMIT and DISTINCT ON
	// keep all rows that they may keep.
	TiesFirst
	// TiesLast gives each row the last position, so they keep only the rows that they must.
	TiesLast
)

// addReadings plans the changes for p.reading.
func (p *restater) addReadings(tree Expr) {
	var windows []NamedWindow
	kinds := map[*Query]SubqueryKind{}
	_ = Walk(tree, func(node Statement, _ int) error { // The visitor never fails.
		switch n := node.(type) {
		case *Subquery:
			kinds[n.Query] = n.Kind
			if n.Kind == ArraySubquery {
				p.readArray(n)
			}
		case *Query:
			if s, ok := n.Body.(*Select); ok {
				windows = append(windows, s.Windows...)
			}
			if kind, isSubquery := kinds[n]; !isSubquery || kind != ExistsSubquery {
				p.readChoiceOfRows(n, isSubquery && kind == ScalarSubquery)
			}
		case *Call:
			if n.Over != nil {
				p.readWindow(n, windowOf(*n.Over, windows))
			} else if p.names.Function(n) == nil {
				p.readAggregate(n)
			}
		}
		return nil
	})
}

// windowOf adds to a window the clauses of the one that it names. Later definitions are those of inner queries.
func windowOf(w Window, defined []NamedWindow) Window {
	for _, d := range slices.Backward(defined) {
		if w.Name == "" || !strings.EqualFold(d.Name.Name, w.Name) {
			continue
		}
		w.Name, w.PartitionBy = d.Window.Name, d.Window.PartitionBy
		if w.OrderBy == nil {
			w.OrderBy = d.Window.OrderBy
		}
		if w.Frame == nil {
			w.Frame = d.Window.Frame
		}
	}
	return w
}

// onTies notes a construct that chooses among ties, and replaces it in the readings that concern them.
func (p *restater) onTies(construct string, at Span, write func() string) {
	p.Ties = construct
	if p.reading >= TiesFirst {
		p.replace(at, write)
	}
}

// readAggregate handles the aggregates whose result depends on the order of their rows. Here and below, a CASE
// has the name of its ELSE.
func (p *restater) readAggregate(c *Call) {
	if len(c.Args) == 0 || c.Distinct {
		return
	}
	switch c.Name {
	case "any_value":
		p.onTies(c.Name, c.Span, func() string { return "case when count(*) > 1 then null else " + p.text(c) + " end" })
	case "json_object_agg", "jsonb_object_agg": // The last value of a key wins.
		p.onTies(c.Name, c.Span, func() string {
			return fmt.Sprintf("case when count(distinct %s) < count(%[1]s) then null else %s end", p.text(c.Args[0]),
				p.text(c))
		})
		p.sortValues(c, c.Args...)
	case "array_agg", "string_agg", "json_agg", "jsonb_agg":
		p.sortValues(c, c.Args[0])
	}
}

// sortValues adds some arguments of an aggregate to its ORDER BY.
func (p *restater) sortValues(c *Call, values ...Expr) {
	p.HasOpenOrder = true
	if p.reading == AsWritten {
		return
	}
	last, before := c.Args[len(c.Args)-1], "order by "
	if c.OrderBy != nil {
		last, before = c.OrderBy[len(c.OrderBy)-1].Expr, ", "
	}
	closing := p.tokenAt(last.Pos().End)
	for p.tokens[closing].key != ")" {
		closing++
	}
	p.replace(p.tokens[closing].Span, func() string {
		var keys []string
		for _, value := range values {
			keys = append(keys, p.keyOfValue(p.text(value)))
		}
		return before + strings.Join(keys, ", ") + ")"
	})
}

// keyOfValue returns a sort key for a value of any type. Postgres cannot sort json, or rows with a field of that
// type. Where the key differs from Sabot's order, a view is merely unconfirmed.
func (p *restater) keyOfValue(value string) string {
	key := `(select case when num_nulls(v) = 1 then null ` +
		`when pg_typeof(v)::text in ('json', 'json[]', 'jsonb') then row(to_jsonb(v)) ` +
		`when json_typeof(to_json(v)) <> 'object' then row(v) ` +
		`else row(array(select nullif(value::jsonb, 'null') from json_each(to_json(v)))) end ` +
		`from (select ` + value + ` offset 0) "sabot value" (v))`
	if p.reading == Reversed {
		return key + " desc"
	}
	return key
}

// readArray handles ARRAY(subquery), which is an aggregate too.
func (p *restater) readArray(s *Subquery) {
	q, key := s.Query, p.keyOfValue(`"sabot element"`)
	if q.OrderBy != nil {
		if p.sortsByResult(q) {
			return
		}
		key = "row_number() over () desc" // The keys are not visible outside, so any elements may tie.
	}
	p.HasOpenOrder = true
	if p.reading == AsWritten || (q.OrderBy != nil && p.reading != Reversed) {
		return
	}
	p.replace(s.Span, func() string {
		rows := Span{p.tokens[p.tokenAt(s.Start)+1].Start, s.End}
		return `array(select * from ` + p.text(&rows) + ` "sabot array" ("sabot element") order by ` + key + ")"
	})
}

// sortsByResult reports whether the only column of a query is among the keys of its ORDER BY.
func (p *restater) sortsByResult(q *Query) bool {
	s, ok := q.Body.(*Select)
	if !ok || s.Distinct { // No other key is allowed.
		return true
	}
	tokensOf := func(e Expr) []token { return p.tokens[p.tokenAt(e.Pos().Start):p.tokenAt(e.Pos().End)] }
	isSame := func(a, b token) bool { return a.kind == b.kind && a.text == b.text }
	for _, k := range q.OrderBy {
		key := inputOf(k.Expr, s)
		if key != nil && len(s.Items) == 1 && slices.EqualFunc(tokensOf(key), tokensOf(s.Items[0].Expr), isSame) {
			return true
		}
	}
	return false
}

func (p *restater) readWindow(c *Call, w Window) {
	over := func(order []SortKey) string { return p.over(w.PartitionBy, order) }
	isNavigation := slices.Contains([]string{"lag", "lead", "first_value", "last_value", "nth_value"}, c.Name)
	hasRowFrame := w.Frame != nil && w.Frame.Unit == "rows"
	switch {
	case c.Name == "row_number":
		p.onTies(c.Name, c.Span, func() string {
			position := "rank()"
			if p.reading == TiesLast {
				position = "count(*)"
			}
			return "case when true then " + position + over(w.OrderBy) + " else row_number() over () end"
		})
	case isNavigation, hasRowFrame, c.Name == "ntile", strings.HasSuffix(c.Name, "_agg"):
		// If any rows of the partition tie, the result gets other values. Null alone may be the right one.
		p.onTies(c.Name, c.Span, func() string {
			reversed := slices.Clone(w.OrderBy)
			for i, k := range reversed {
				reversed[i].Descending, reversed[i].NullsFirst = !k.Descending, !k.NullsFirst
			}
			other := "null"
			if isNavigation && p.reading == TiesFirst && c.Args != nil {
				other = p.text(c.Args[0])
			}
			return fmt.Sprintf("case when dense_rank()%s + dense_rank()%s <= count(*)%s then %s else %s end",
				over(w.OrderBy), over(reversed), over(nil), other, p.text(c))
		})
	}
}

func (p *restater) over(partition []Expr, order []SortKey) string {
	sql := " over ("
	if partition != nil {
		sql += "partition by " + strings.Join(p.texts(partition), ", ")
	}
	if order != nil {
		sql += " order by " + strings.Join(p.sortKeys(order), ", ")
	}
	return sql + ")"
}

func (p *restater) sortKeys(order []SortKey) (keys []string) {
	for _, k := range order {
		direction, nulls := " asc", " nulls last"
		if k.Descending {
			direction = " desc"
		}
		if k.NullsFirst {
			nulls = " nulls first"
		}
		keys = append(keys, p.text(k.Expr)+direction+nulls)
	}
	return keys
}

// readChoiceOfRows replaces DISTINCT ON, LIMIT and OFFSET with a condition on the positions of a row's peers.
// Postgres has no QUALIFY, but it drops a row for which a function in ORDER BY returns the empty set.
func (p *restater) readChoiceOfRows(q *Query, isScalar bool) {
	s, _ := q.Body.(*Select)
	isDistinctOn, isLimited := s != nil && s.DistinctOn != nil, (q.Limit != nil && !q.WithTies) || q.Offset != nil
	construct := "LIMIT"
	if isDistinctOn {
		construct = "DISTINCT ON"
	} else if !isLimited {
		return
	}
	p.onTies(construct, q.Span, func() string {
		keepsMost := p.reading == TiesFirst && !isScalar // A scalar subquery must not return more rows.
		at, prefix := p.bodyOf(q), ""
		with := p.text(&Span{q.Start, at.Start})
		if isDistinctOn {
			at.Start, prefix = s.Items[0].Expr.Pos().Start, "select "
		}
		body := prefix + p.text(&at)
		condition := p.keptRows(q, keepsMost)
		isCoarse := condition == "" || (isDistinctOn && isLimited)
		switch {
		case isCoarse && !keepsMost:
			return with + " " + body + " limit 0"
		case condition == "":
			return with + " " + body
		}
		keys := append(p.sortKeys(q.OrderBy), "generate_series(1, ("+condition+")::int)")
		return with + " " + body + " order by " + strings.Join(keys, ", ")
	})
}

// keptRows returns the condition for the rows that a query may keep, or for those that it must keep. It
// returns "" if a window cannot express the query's order.
func (p *restater) keptRows(q *Query, keepsMost bool) string {
	s, ok := q.Body.(*Select)
	if !ok || s.Distinct {
		return ""
	}
	order, partition := slices.Clone(q.OrderBy), slices.Clone(s.DistinctOn)
	for i := range order {
		if order[i].Expr = inputOf(order[i].Expr, s); order[i].Expr == nil {
			return ""
		}
	}
	for i := range partition {
		if partition[i] = inputOf(partition[i], s); partition[i] == nil {
			return ""
		}
	}
	offset, limit := "0", "null::bigint"
	if s.DistinctOn != nil {
		limit = "1"
	} else if q.Limit != nil {
		limit = "(" + p.text(q.Limit) + ")::bigint"
	}
	if s.DistinctOn == nil && q.Offset != nil {
		offset = "coalesce((" + p.text(q.Offset) + ")::bigint, 0)"
	}
	first, last := "rank()"+p.over(partition, order), "count(*)"+p.over(partition, order)
	if keepsMost {
		first, last = last, first
	}
	return fmt.Sprintf("%s > %s and coalesce(%s - %[2]s <= %[4]s, true)", first, offset, last, limit)
}

// inputOf returns the expression for which a key of ORDER BY or DISTINCT ON stands. It returns nil if that is
// unknown, or cannot be the key of a window.
func inputOf(key Expr, s *Select) Expr {
	switch n := key.(type) {
	case *Literal:
		position, err := strconv.Atoi(n.Text)
		if err != nil || position < 1 || position > len(s.Items) {
			return nil
		}
		for _, item := range s.Items[:position] {
			if _, isStar := item.Expr.(*Star); isStar {
				return nil
			}
		}
		key = s.Items[position-1].Expr
	case *Name:
		for _, item := range s.Items {
			if len(n.Parts) == 1 && outputName(item) == (Ident{Identifier: n.Parts[0]}).Normalized() {
				key = item.Expr
			}
		}
	}
	if slices.ContainsFunc(NodesOf[*Call](key), func(c *Call) bool { return c.Over != nil }) {
		return nil
	}
	return key
}

func outputName(item SelectItem) string {
	if item.Alias.Name != "" {
		return item.Alias.Normalized()
	}
	switch n := item.Expr.(type) {
	case *Name:
		return Ident{Identifier: n.Parts[len(n.Parts)-1]}.Normalized()
	case *Call:
		return n.Name
	case *Cast:
		return outputName(SelectItem{Expr: n.Of})
	}
	return ""
}

// bodyOf returns the span of a query's body, with any parentheses around its operands.
func (p *restater) bodyOf(q *Query) Span {
	first, last := p.tokenAt(q.Body.Pos().Start), p.tokenAt(q.Body.Pos().End)
	for first > 0 && p.tokens[first-1].key == "(" && p.tokens[first-1].Start >= q.Start {
		first--
	}
	for p.tokens[last].key == ")" && p.tokens[last].Start < q.End {
		last++
	}
	return Span{p.tokens[first].Start, p.tokens[last-1].End}
}
