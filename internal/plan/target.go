package plan

import (
	"encoding/json"
	"net/url"
	"strings"
)

// Target identifies the relation to which a name in SQL is bound.
type Target struct {
	Job    string `json:"job,omitempty"`    // set for a view of another job
	Mirror string `json:"mirror,omitempty"` // set, with Schema, for a relation in the database of a mirror
	Schema string `json:"schema,omitempty"`
	Name   string `json:"name"` // for a view of a job, its namespace.Key
}

// TargetOf returns the identity of one of the mirror's tables.
func (m Mirror) TargetOf(t MirrorTable) Target {
	return Target{Mirror: m.Name, Schema: t.Schema, Name: t.Table}
}

// NameList is a search path, or the parts of a dotted name. Unlike a slice, it is comparable.
type NameList string

// ListOf returns a list of names.
func ListOf(names ...string) NameList {
	escaped := make([]string, len(names))
	for i, name := range names {
		escaped[i] = url.PathEscape(name)
	}
	return NameList(strings.Join(escaped, "/"))
}

// Names returns the elements of the list.
func (l NameList) Names() (names []string) {
	for escaped := range strings.SplitSeq(string(l), "/") {
		if name, err := url.PathUnescape(escaped); err == nil && name != "" {
			names = append(names, name)
		}
	}
	return names
}

// Bindings records what the names in a query have resolved to, so that they keep their meaning when
// relations are created or renamed. It is an encoded map, so that statements are comparable.
type Bindings string

// BindingsOf encodes targets by the names that the query has for them.
func BindingsOf(targets map[NameList]Target) Bindings {
	encoded, _ := json.Marshal(targets) // it has only strings
	return Bindings(encoded)
}

// Targets returns a new map with the bindings.
func (b Bindings) Targets() (targets map[NameList]Target) {
	if json.Unmarshal([]byte(b), &targets) != nil || targets == nil {
		return map[NameList]Target{}
	}
	return targets
}

// Moved returns the bindings after some relations have got other names, all at once.
func (b Bindings) Moved(to map[Target]Target) Bindings {
	targets, changes := b.Targets(), false
	for name, old := range targets {
		if now, ok := to[old]; ok {
			targets[name], changes = now, true
		}
	}
	if !changes {
		return b
	}
	return BindingsOf(targets)
}

// InputColumns records the columns that the inputs of a plain view had at its creation. It omits
// the mirrored relations whose columns an Edition identifies. It is encoded like Bindings.
type InputColumns string

// InputColumnsOf encodes columns by the names that the query has for their relations.
func InputColumnsOf(columns map[NameList][]string) InputColumns {
	encoded, _ := json.Marshal(columns) // it has only strings
	return InputColumns(encoded)
}

// ByInput returns a new map with the columns.
func (c InputColumns) ByInput() (columns map[NameList][]string) {
	if json.Unmarshal([]byte(c), &columns) != nil || columns == nil {
		return map[NameList][]string{}
	}
	return columns
}
