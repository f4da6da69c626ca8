package plan

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Matches reports whether a stored fingerprint belongs to p. Earlier versions included the names of
// Go types, which it takes from the stored plan.
func (p *Plan) Matches(fingerprint string, stored []byte, columns []string) bool {
	if fingerprint == p.Fingerprint(columns) {
		return true
	}
	named := goTypesOf(stored)
	return len(named) > 0 &&
		fingerprint == p.hash(columns, func(n *Node) []byte { return named[n.Name].addTo(n.options()) })
}

// goTypes holds the names of the Go types that a function takes and returns.
type goTypes struct{ In, Out string }

// goTypesOf returns the names in a stored plan, by node.
func goTypesOf(stored []byte) map[string]goTypes {
	var p struct {
		Nodes []struct {
			Name          string
			Func, Process goTypes
		}
	}
	if json.Unmarshal(stored, &p) != nil {
		return nil
	}
	named := map[string]goTypes{}
	for _, n := range p.Nodes {
		for _, t := range []goTypes{n.Func, n.Process} {
			if t != (goTypes{}) {
				named[n.Name] = t
			}
		}
	}
	return named
}

// addTo adds the names to a node, at the beginning of its function's options.
func (t goTypes) addTo(node []byte) []byte {
	var names []string
	for _, x := range [][2]string{{"In", t.In}, {"Out", t.Out}} {
		if x[1] != "" {
			name, _ := json.Marshal(x[1]) // a string can always be encoded
			names = append(names, fmt.Sprintf("%q:%s", x[0], name))
		}
	}
	// Quotes within strings are escaped, so these keys occur nowhere else.
	for _, key := range []string{`"func":{`, `"process":{`} {
		before, after, found := bytes.Cut(node, []byte(key))
		if !found || len(names) == 0 {
			continue
		}
		if after[0] != '}' {
			names = append(names, "")
		}
		return slices.Concat(before, []byte(key+strings.Join(names, ",")), after)
	}
	return node
}
