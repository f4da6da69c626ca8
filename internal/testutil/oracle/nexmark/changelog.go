package nexmark

import (
	"fmt"
	"slices"
	"strings"
)

// final materializes an append-only, retract or upsert stream.
func (l *changelog) final() ([]Row, error) {
	upserts, final := len(l.changes) > 0 && l.changes[0].seq >= 0, true
	for _, c := range l.changes {
		final = final && (c.op == "" || c.op == "insert")
		if (c.op == "") != (l.changes[0].op == "") || (c.seq >= 0) != upserts {
			return nil, fmt.Errorf("some files have a column op or seq, and others do not")
		}
		if l.query.Key == "" && c.op != "" && c.op != "insert" {
			return nil, fmt.Errorf("the query only appends rows, but there is a %s of %s",
				c.op, c.row.format(l.query.columns()))
		}
	}
	switch {
	case upserts:
		return l.latest()
	case final:
		rows := make([]Row, len(l.changes))
		for i, c := range l.changes {
			rows[i] = c.row
		}
		return rows, nil
	}
	return l.sum()
}

// adds reports whether a change inserts its row rather than retracting it.
func (c change) adds() (bool, error) {
	switch c.op {
	case "", "insert", "update_after":
		return true, nil
	case "update_before", "delete":
		return false, nil
	}
	return false, fmt.Errorf("op is %q", c.op)
}

// sum materializes a retract stream as a multiset, so the order of changes does not matter.
func (l *changelog) sum() (out []Row, err error) {
	n, rows, columns := map[string]int{}, map[string]Row{}, l.query.columns()
	for _, c := range l.changes {
		text := c.row.format(columns)
		rows[text] = c.row
		adds, err := c.adds()
		if err != nil {
			return nil, err
		}
		if adds {
			n[text]++
		} else {
			n[text]--
		}
	}
	for text, count := range n {
		if count < 0 {
			return nil, fmt.Errorf("this row is retracted more often than it was inserted: %s", text)
		}
		for range count {
			out = append(out, rows[text])
		}
	}
	return out, nil
}

// latest materializes an upsert stream: for each key, the change with the highest seq wins.
func (l *changelog) latest() (out []Row, err error) {
	type version struct {
		key string
		seq int64
	}
	seen, last, columns := map[version]bool{}, map[string]change{}, l.query.columns()
	for i, c := range columns {
		columns[i].hidden = !slices.Contains(strings.Fields(l.query.Key), c.name)
	}
	for _, c := range l.changes {
		v := version{c.row.format(columns), c.seq}
		if seen[v] {
			return nil, fmt.Errorf("two changes of %s have the seq %d", v.key, v.seq)
		}
		seen[v] = true
		if before, ok := last[v.key]; !ok || c.seq > before.seq {
			last[v.key] = c
		}
	}
	for _, c := range last {
		adds, err := c.adds()
		if err != nil {
			return nil, err
		}
		if adds {
			out = append(out, c.row)
		}
	}
	return out, nil
}
