package avro_test

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// node is a random Avro type. Its text is the schema as encoding/json takes it.
type node struct {
	kind     string // as in a schema, or a logical type
	name     string // of a record
	text     any
	fields   []member
	items    *node
	branches []*node
	size     int // of a fixed
	scale    int // of a decimal
	symbols  []string
}

// member is a field of a record.
type member struct {
	name, alias string
	t           *node
	initial     any // default; nil: none
}

// maker makes random types and values.
type maker struct {
	*rand.Rand
	names int // named types so far
}

func (m *maker) name() string {
	m.names++
	return fmt.Sprint("T", m.names)
}

var plainKinds = []string{"boolean", "int", "long", "float", "double", "string", "bytes"}

var logicalKinds = map[string]string{"date": "int", "timestamp-millis": "long", "timestamp-micros": "long",
	"timestamp-nanos": "long", "local-timestamp-millis": "long", "local-timestamp-micros": "long"}

// node returns a type that is nested at most so many levels deep.
func (m *maker) node(depth int) *node {
	switch k := m.IntN(16); {
	case k < 6:
		return plain(plainKinds[m.IntN(len(plainKinds))])
	case k < 9:
		names := []string{"date", "timestamp-millis", "timestamp-micros", "timestamp-nanos", "local-timestamp-millis",
			"local-timestamp-micros"}
		name := names[m.IntN(len(names))]
		return &node{kind: name, text: map[string]any{"type": logicalKinds[name], "logicalType": name}}
	case k == 9:
		digits := 1 + m.IntN(38)
		n := &node{kind: "decimal", scale: m.IntN(digits + 1), size: digits}
		text := map[string]any{"type": "bytes", "logicalType": "decimal", "precision": digits, "scale": n.scale}
		if m.IntN(2) == 0 {
			text["type"], text["size"], text["name"] = "fixed", 17, m.name()
		}
		n.text = text
		return n
	case k == 10:
		if m.IntN(2) == 0 {
			return &node{kind: "uuid", text: map[string]any{"type": "string", "logicalType": "uuid"}}
		}
		return &node{kind: "uuid", text: map[string]any{"type": "fixed", "size": 16, "name": m.name(), "logicalType": "uuid"}}
	case k == 11:
		n := &node{kind: "enum", symbols: []string{"A", "B", "C"}[:1+m.IntN(3)]}
		n.text = map[string]any{"type": "enum", "name": m.name(), "symbols": n.symbols}
		return n
	case k == 12:
		n := &node{kind: "fixed", size: 1 + m.IntN(8)}
		n.text = map[string]any{"type": "fixed", "name": m.name(), "size": n.size}
		return n
	case depth == 0:
		return plain("long")
	case k == 13:
		n := &node{kind: "array", items: m.node(depth - 1)}
		n.text = map[string]any{"type": "array", "items": n.items.text}
		return n
	case k == 14:
		n := &node{kind: "map", items: m.node(depth - 1)}
		n.text = map[string]any{"type": "map", "values": n.items.text}
		return n
	default: // at least one field, because the decoder limits lists of items that take no bytes
		return m.record(depth-1, 1+m.IntN(3))
	}
}

func plain(kind string) *node { return &node{kind: kind, text: kind} }

// optional returns a union of null and a type, in any order, or of several simple types.
func (m *maker) optional(n *node) *node {
	u := &node{kind: "union", branches: []*node{plain("null"), n}}
	if m.IntN(4) == 0 {
		u.branches = []*node{plain("boolean"), plain("string"), plain("null"), plain("long"), plain("double")}
	}
	m.Shuffle(len(u.branches), func(i, j int) { u.branches[i], u.branches[j] = u.branches[j], u.branches[i] })
	var text []any
	for _, b := range u.branches {
		text = append(text, b.text)
	}
	u.text = text
	return u
}

func (m *maker) record(depth, fields int) *node {
	n := &node{kind: "record"}
	for i := range fields {
		f := member{name: fmt.Sprintf("%c%d", 'a'+rune(i), m.IntN(100)), t: m.node(depth)}
		if m.IntN(3) == 0 {
			f.t = m.optional(f.t)
		}
		n.fields = append(n.fields, f)
	}
	n.name = m.name()
	n.text = recordText(n.name, n.fields)
	return n
}

func recordText(name string, members []member) any {
	fields := []any{}
	for _, f := range members {
		text := map[string]any{"name": f.name, "type": f.t.text}
		if f.alias != "" {
			text["aliases"] = []string{f.alias}
		}
		if f.initial != nil {
			text["default"] = f.initial
		}
		fields = append(fields, text)
	}
	return map[string]any{"type": "record", "name": name, "fields": fields}
}

func textOf(t *testing.T, n *node) string {
	b, err := json.Marshal(n.text)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// widenings lists the types that a reader may have for a writer's.
var widenings = map[string][]string{"int": {"long", "float", "double"}, "long": {"float", "double"}, "float": {"double"},
	"string": {"bytes"}, "bytes": {"string"}}

// evolve returns a later version of a record: fields are removed, added, renamed, widened and made
// optional, and have another order.
func (m *maker) evolve(n *node) *node {
	next := &node{kind: "record", name: n.name}
	for _, f := range n.fields {
		wide := widenings[f.t.kind]
		switch m.IntN(8) {
		case 0:
			continue
		case 1:
			f.name, f.alias = "new_"+f.name, f.name
		case 2, 3:
			if len(wide) > 0 {
				f.t = plain(wide[m.IntN(len(wide))])
			}
		case 4:
			if f.t.kind != "union" {
				f.t = &node{kind: "union", branches: []*node{plain("null"), f.t}, text: []any{"null", f.t.text}}
			}
		}
		next.fields = append(next.fields, f)
	}
	for name, t := range map[string]string{"added_long": "long", "added_text": "string", "added_flag": "boolean"} {
		if m.IntN(3) == 0 {
			initial := map[string]any{"long": 42, "string": "none", "boolean": true}[t]
			next.fields = append(next.fields, member{name: name, t: plain(t), initial: initial})
		}
	}
	slices.SortFunc(next.fields, func(a, b member) int { return strings.Compare(a.name, b.name) })
	m.Shuffle(len(next.fields), func(i, j int) { next.fields[i], next.fields[j] = next.fields[j], next.fields[i] })
	if len(next.fields) == 0 {
		next.fields = append(next.fields, member{name: "only", t: plain("long"), initial: 1})
	}
	next.text = recordText(next.name, next.fields)
	return next
}

// value returns a random value in the form that the other library takes.
func (m *maker) value(n *node) any {
	whole := int64(m.Uint64()) >> m.IntN(64)
	at := time.UnixMicro(m.Int64N(8e15) - 4e15).UTC() // between the years 1843 and 2096
	switch n.kind {
	case "null":
		return nil
	case "boolean":
		return m.IntN(2) == 0
	case "int":
		return int32(whole)
	case "long":
		return whole
	case "float":
		return float32(m.NormFloat64() * 1e6)
	case "double":
		return m.NormFloat64() * math.Pow(10, float64(m.IntN(40)-20))
	case "string":
		return []string{"", "a", `"q\"`, "Zürich\n", "1", "null", "{}", "\x00", "[1]"}[m.IntN(9)]
	case "bytes": // valid text, because a reader may have a string
		return []byte([]string{"", "abc", "AAAA", "ü\x7f"}[m.IntN(4)])
	case "date":
		return at.Truncate(24 * time.Hour)
	case "timestamp-millis", "local-timestamp-millis":
		return at.Truncate(time.Millisecond)
	case "timestamp-nanos":
		return at.Add(time.Duration(m.IntN(1000)))
	case "timestamp-micros", "local-timestamp-micros":
		return at
	case "decimal":
		most := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n.size)), nil)
		v := new(big.Int).Rem(new(big.Int).Mul(big.NewInt(int64(m.Uint64())), big.NewInt(int64(m.Uint64()))), most)
		return new(big.Rat).SetFrac(v, new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n.scale)), nil))
	case "uuid":
		return fmt.Sprintf("%08x-0000-4000-8000-%012x", m.Uint32(), m.Uint32())
	case "enum":
		return n.symbols[m.IntN(len(n.symbols))]
	case "fixed":
		b := make([]byte, n.size)
		for i := range b {
			b[i] = byte(m.IntN(256))
		}
		return b
	case "array":
		list := make([]any, m.IntN(4))
		for i := range list {
			list[i] = m.value(n.items)
		}
		return list
	case "map":
		entries := map[string]any{}
		for i := range m.IntN(4) {
			entries[fmt.Sprint("k", i)] = m.value(n.items)
		}
		return entries
	case "union":
		return m.value(n.branches[m.IntN(len(n.branches))])
	}
	fields := map[string]any{}
	for _, f := range n.fields {
		fields[f.name] = m.value(f.t)
	}
	return fields
}
