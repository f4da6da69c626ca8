package plan

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
)

// Projections and columns are most of a plan, and each edit encodes them twice: for the fingerprint
// and for the bucket. This file writes the same bytes as encoding/json, without reflection.
// A MarshalJSON method would gain nothing, because encoding/json parses its result again.

// encodeNodes returns the JSON of some nodes, without brackets.
func encodeNodes(nodes []*Node) (_ []byte, err error) {
	var all bytes.Buffer // It doubles, whereas append would copy megabytes many times.
	var b []byte
	for i, n := range nodes {
		if b, err = n.appendJSON(appendComma(b[:0], i)); err != nil {
			return nil, fmt.Errorf("node %q: %w", n.Name, err)
		}
		all.Write(b)
	}
	return all.Bytes(), nil
}

// appendJSON encodes the node with placeholders, and replaces these. No string can be taken for a
// placeholder, because its quotes are escaped.
func (n *Node) appendJSON(b []byte) ([]byte, error) {
	small := *n
	small.Project = make([]Expr, min(1, len(n.Project)))
	small.Columns = make([]Column, min(1, len(n.Columns)))
	rest, err := json.Marshal(&small)
	if err != nil {
		return nil, err
	}
	if len(n.Project) > 0 {
		before, after, _ := bytes.Cut(rest, []byte(`"project":[{"op":""}]`))
		b = append(append(b, before...), `"project":`...)
		if b, err = appendExprs(b, n.Project); err != nil {
			return nil, err
		}
		rest = after
	}
	if len(n.Columns) > 0 {
		const placeholder = `{"name":"","type":""}`
		at := bytes.LastIndex(rest, []byte(placeholder))
		b = appendColumns(append(b, rest[:at]...), n.Columns)
		rest = rest[at+len(placeholder):]
	}
	return append(b, rest...), nil
}

func appendColumns(b []byte, columns []Column) []byte {
	for i, c := range columns {
		b = appendString(appendComma(b, i), `{"name":`, c.Name)
		b = appendString(b, `,"type":`, c.Type)
		b = append(appendIf(b, c.Nullable, `,"nullable":true`), '}')
	}
	return b
}

func appendExprs(b []byte, exprs []Expr) (_ []byte, err error) {
	b = append(b, '[')
	for i := range exprs {
		e := &exprs[i]
		b = appendString(appendComma(b, i), `{"op":`, string(e.Op))
		if len(e.Args) > 0 {
			if b, err = appendExprs(append(b, `,"args":`...), e.Args); err != nil {
				return nil, err
			}
		}
		b = appendOptional(b, `,"column":`, e.Column)
		if e.Lit != (Literal{}) {
			literal, err := e.Lit.MarshalJSON()
			if err != nil {
				return nil, err
			}
			b = append(append(b, `,"lit":`...), literal...)
		}
		b = appendOptional(b, `,"type":`, e.Type)
		if e.Width != 0 {
			b = strconv.AppendInt(append(b, `,"width":`...), int64(e.Width), 10)
		}
		b = appendOptional(b, `,"part":`, e.Part)
		b = appendOptional(b, `,"func":`, e.Func)
		b = appendOptional(b, `,"name":`, e.Name)
		b = appendIf(b, e.Try, `,"try":true`)
		b = appendIf(b, e.KeepsTime, `,"keeps_time":true`)
		b = append(appendIf(b, e.IsTime, `,"is_time":true`), '}')
	}
	return append(b, ']'), nil
}

func appendComma(b []byte, position int) []byte { return appendIf(b, position > 0, ",") }

func appendIf(b []byte, condition bool, text string) []byte {
	if !condition {
		return b
	}
	return append(b, text...)
}

func appendOptional(b []byte, prefix, s string) []byte {
	if s == "" {
		return b
	}
	return appendString(b, prefix, s)
}

func appendString(b []byte, prefix, s string) []byte {
	b = append(b, prefix...)
	for _, c := range []byte(s) {
		if c < ' ' || c > '~' || c == '"' || c == '\\' || c == '<' || c == '>' || c == '&' {
			escaped, _ := json.Marshal(s) // every string has a JSON form
			return append(b, escaped...)
		}
	}
	return append(append(append(b, '"'), s...), '"')
}
