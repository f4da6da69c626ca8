package jsonb

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

// Form describes the documents that a [Paths] searches.
type Form uint8

// The forms of documents.
const (
	Canonical Form = iota // jsonb, which is searched as by Get
	Verbatim              // json, which is searched as by GetLast
	Unchecked             // any text, which is validated, and searched as by Get
)

// Paths finds the values at several paths in one scan of a document. It is not safe for concurrent use.
//
// The member names with which the paths start form a trie. The steps from a path's first array index
// on are applied to the value that the scan has found.
type Paths struct {
	Form Form

	root  pathNode
	found [][]byte
	visit uint64 // the sequence number of the current document
}

// pathNode is a node of the trie.
type pathNode struct {
	name     string
	children []*pathNode
	byName   map[string]*pathNode // the children
	ends     []pathEnd
	visit    uint64 // the last document that had the member
}

// pathEnd is a path that leaves the trie.
type pathEnd struct {
	index int
	rest  []Step
}

// Add adds a path, and returns its index in the results of Find.
func (p *Paths) Add(path []Step) int {
	n := &p.root
	for ; len(path) > 0 && !path[0].Arrays; path = path[1:] {
		child := n.byName[path[0].Name]
		if child == nil {
			if n.byName == nil {
				n.byName = map[string]*pathNode{}
			}
			child = &pathNode{name: path[0].Name}
			n.children, n.byName[child.name] = append(n.children, child), child
		}
		n = child
	}
	n.ends = append(n.ends, pathEnd{len(p.found), slices.Clone(path)})
	p.found = append(p.found, nil)
	return len(p.found) - 1
}

// Len returns the number of paths.
func (p *Paths) Len() int { return len(p.found) }

// Find returns the value at each path, or nil where there is none, and reports whether the text is valid
// JSON. The values alias the text, and their list is valid until the next call.
func (p *Paths) Find(text []byte) (values [][]byte, ok bool) {
	clear(p.found)
	p.visit++
	at := jsontext.SkipSpace(text, 0)
	if p.Form != Unchecked && len(p.root.children) == 0 { // an index need not scan the whole array
		p.finish(&p.root, jsontext.Trim(text))
		return p.found, true
	}
	end := p.search(text, at, &p.root, 0)
	return p.found, end >= 0 && jsontext.SkipSpace(text, end) == len(text)
}

// search skips the value at a position, like jsontext.SkipValue, and finds the paths through n in it.
func (p *Paths) search(m []byte, at int, n *pathNode, depth int) (end int) {
	if len(n.children) > 0 && at < len(m) && m[at] == '{' {
		end = p.searchObject(m, at, n, depth)
	} else {
		end = jsontext.SkipValue(m, at, depth)
	}
	if end >= 0 {
		p.finish(n, m[at:end])
	}
	return end
}

// finish completes the paths that leave the trie at n, given the value there.
func (p *Paths) finish(n *pathNode, value []byte) {
	for _, e := range n.ends {
		if p.Form != Verbatim {
			p.found[e.index] = Get(value, e.rest...)
		} else if part := GetLast(value, e.rest...); part != nil {
			p.found[e.index] = part
		}
	}
}

func (p *Paths) searchObject(m []byte, at int, n *pathNode, depth int) (end int) {
	if at = jsontext.SkipSpace(m, at+1); at < len(m) && m[at] == '}' {
		return at + 1
	}
	for missing := len(n.children); ; {
		var name []byte
		if name, at = memberName(m, at); at < 0 {
			return at
		}
		if child := n.child(name); child != nil && (child.visit != p.visit || p.Form == Verbatim) {
			child.visit = p.visit
			missing--
			at = p.search(m, at, child, depth+1)
		} else {
			at = jsontext.SkipValue(m, at, depth+1)
		}
		if at < 0 {
			return at
		}
		if missing == 0 && depth == 0 && p.Form == Canonical {
			return len(m) // the rest is known to be valid
		}
		switch at = jsontext.SkipSpace(m, at); {
		case at < len(m) && m[at] == '}':
			return at + 1
		case at == len(m) || m[at] != ',':
			return -1
		}
		at = jsontext.SkipSpace(m, at+1)
	}
}

// child returns the child with a name, or nil.
func (n *pathNode) child(name []byte) *pathNode {
	const fewChildren = 4 // which are compared faster than a name is hashed
	if len(n.children) > fewChildren {
		return n.byName[string(name)]
	}
	for _, child := range n.children {
		if child.name == string(name) {
			return child
		}
	}
	return nil
}

// memberName returns the unescaped name of a member, and the position of its value or -1.
func memberName(m []byte, at int) (name []byte, value int) {
	if at == len(m) || m[at] != '"' {
		return nil, -1
	}
	end, escaped := jsontext.SkipString(m, at)
	colon := jsontext.SkipSpace(m, max(end, 0))
	if end < 0 || colon == len(m) || m[colon] != ':' {
		return nil, -1
	}
	name = m[at+1 : end-1]
	if escaped {
		name = jsontext.Unescape(nil, name)
	}
	return name, jsontext.SkipSpace(m, colon+1)
}
