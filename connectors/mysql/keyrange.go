package mysql

import (
	"context"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"

	protocol "github.com/go-mysql-org/go-mysql/mysql"

	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
)

// keyRange is a part of a table that has yet to be copied. Its bounds are keys in SQL, or their first columns.
// Only the server compares keys, because their order depends on its collations.
type keyRange struct {
	From  []string `json:"from,omitempty"`  // exclusive; nil: the start of the table
	Until []string `json:"until,omitempty"` // inclusive; nil: the end of the table
	After []string `json:"after,omitempty"` // the last key that was copied
	Whole bool     `json:"whole,omitempty"` // it is not worth dividing
}

// maxSetMembers limits a set in a key, because a query lists its possible values.
const maxSetMembers = 10

// hasRanges reports whether the index of the key can start a read after any key, and return rows in an order
// that the next read can continue. Otherwise each chunk would read the whole table.
func (r *relation) hasRanges() bool {
	t := r.catalog
	for i, name := range t.Key {
		_, isPrefix := t.Prefixes[name]
		isLast := i == len(t.Key)-1
		if isPrefix && (!isLast || t.Descending[name]) {
			return false
		}
		if c := t.Column(name).Type; c.Name == "set" && len(c.Arguments) > maxSetMembers {
			return false
		}
	}
	return len(t.Key) > 0 && !(t.IsPartitioned && r.sortsForOrder())
}

// sortsForOrder reports whether the server may sort the rest of the table for ORDER BY on its key. It does if the
// index has only a prefix of a column, or if a condition leaves an enum or a set with one value. Without that
// clause, it returns the rows of one partition in the order of the index.
func (r *relation) sortsForOrder() bool {
	isLabeled := func(name string) bool {
		t := r.catalog.Column(name).Type.Name
		return t == "enum" || t == "set"
	}
	return len(r.catalog.Prefixes) > 0 || slices.ContainsFunc(r.catalog.Key, isLabeled)
}

// chunker writes the queries that copy a relation in the order of its key.
type chunker struct {
	*relation
	ascending bool // whatever the order of the index
}

// selectChunk returns the query for the next rows of a range.
func (c chunker) selectChunk(r keyRange, limit int) string {
	return fmt.Sprintf("%s%s limit %d", c.selectList(), c.from(r), limit)
}

// from returns the clauses that select the rest of a range in order.
func (c chunker) from(r keyRange) string {
	hasPrefix := len(c.catalog.Prefixes) > 0
	conditions := []string{"true"}
	if r.From != nil && (r.After == nil || hasPrefix) {
		conditions = append(conditions, c.compare(r.From, ">", ">", false))
	}
	if r.After != nil {
		conditions = append(conditions, c.compare(r.After, ">", ">", hasPrefix))
	}
	if r.Until != nil {
		conditions = append(conditions, c.compare(r.Until, "<", "<=", false))
	}
	clauses := " from " + c.catalog.FromIndex() + " where " + strings.Join(conditions, " and ")
	if c.sortsForOrder() {
		return clauses
	}
	var order []string
	for _, name := range c.catalog.Key {
		if c.descends(name) {
			order = append(order, column.Quote(name)+" desc")
		} else {
			order = append(order, column.Quote(name))
		}
	}
	return clauses + " order by " + strings.Join(order, ", ")
}

func (c chunker) descends(name string) bool { return c.catalog.Descending[name] && !c.ascending }

// compare compares the key with a bound, in the order of the index. The server uses no index for a comparison of
// rows, so the condition is a > 1 or (a = 1 and (b > 2)). The last column has an operator of its own. If
// byPrefix is set, only its indexed prefix counts.
func (c chunker) compare(bound []string, operator, last string, byPrefix bool) (condition string) {
	for i, value := range slices.Backward(bound) {
		name := c.catalog.Key[i]
		quoted := column.Quote(name)
		length := c.catalog.Prefixes[name]
		switch {
		case condition != "":
			condition = fmt.Sprintf("%s or (%s = %s and (%s))", c.compareColumn(name, operator, value), quoted, value,
				condition)
		case byPrefix: // the first comparison only lets the server use its index
			prefix := fmt.Sprintf("left(%s, %d)", value, length)
			condition = fmt.Sprintf("%s >= %s and left(%[1]s, %[3]d) > %[2]s", quoted, prefix, length)
		default:
			condition = c.compareColumn(name, last, value)
		}
	}
	return "(" + condition + ")"
}

func (c chunker) compareColumn(name, operator, value string) string {
	if c.descends(name) {
		operator = strings.NewReplacer("<", ">", ">", "<").Replace(operator)
	}
	t := c.catalog.Column(name).Type
	highest := len(t.Arguments)
	if t.Name == "set" {
		highest = 1<<highest - 1
	} else if t.Name != "enum" {
		return column.Quote(name) + " " + operator + " " + value
	}
	// The server uses an index on these types only for equality.
	bound, _ := strconv.Atoi(value) // we have written it
	var matching []string
	for n := 0; n <= highest; n++ {
		isBeyond := (operator[0] == '<' && n < bound) || (operator[0] == '>' && n > bound)
		if isBeyond || (n == bound && strings.HasSuffix(operator, "=")) {
			matching = append(matching, strconv.Itoa(n))
		}
	}
	if matching == nil {
		return "false"
	}
	return column.Quote(name) + " in (" + strings.Join(matching, ", ") + ")"
}

// bisect returns a bound in the middle of the rest of a range, if the key begins with an integer that has at least
// the given number of values left. That reads no rows. Otherwise it returns nil.
func (c chunker) bisect(ctx context.Context, conn *server.Reader, r keyRange, least int) (middle []string, err error) {
	w := c.writers[c.keyAt[0]]
	if !w.IsInteger() || c.descends(w.Name) {
		return nil, nil
	}
	end := r.Until
	if end == nil {
		if end, err = c.highestKey(ctx, conn); end == nil || err != nil {
			return nil, err
		}
	}
	low, _ := new(big.Int).SetString(r.After[0], 10) // we have written both
	high, _ := new(big.Int).SetString(end[0], 10)
	if new(big.Int).Sub(high, low).Cmp(big.NewInt(int64(max(2, least)))) < 0 {
		return nil, nil
	}
	return []string{low.Add(low, high).Rsh(low, 1).String()}, nil
}

// highestKey returns the highest value of the key's first column, or nil if the table is empty.
func (c chunker) highestKey(ctx context.Context, conn *server.Reader) (key []string, err error) {
	w := c.writers[c.keyAt[0]]
	query := fmt.Sprintf("select %s from %s order by 1 desc limit 1", w.Select(), c.catalog.FromIndex())
	row := func(values []protocol.FieldValue) error {
		key = []string{w.Literal(w.Copied(&values[0]))}
		return nil
	}
	err = conn.Read(ctx, server.Query{Table: c.catalog, SQL: query, IsCopy: true, Row: row})
	return key, err
}

// skip returns the key that follows the last copied one by some rows, or nil if the range has fewer. The server
// reads these rows, but skips them several times faster than it could send them.
func (c chunker) skip(ctx context.Context, conn *server.Reader, r keyRange, rows int64) (key []string, err error) {
	keys := relation{catalog: c.catalog}
	for i, at := range c.keyAt {
		keys.writers, keys.keyAt = append(keys.writers, c.writers[at]), append(keys.keyAt, i)
	}
	query := fmt.Sprintf("%s%s limit 1 offset %d", keys.selectList(), c.from(r), rows)
	err = conn.Read(ctx, keys.query(query, func(values []protocol.FieldValue) error {
		key = keys.keyOf(keys.appendCopied(nil, values))
		// The server uses no index for a value that is longer than the prefix.
		if len(c.catalog.Prefixes) > 0 {
			last := len(key) - 1
			key[last] = fmt.Sprintf("left(%s, %d)", key[last], c.catalog.Prefixes[c.catalog.Key[last]])
		}
		return nil
	}))
	return key, err
}
