package formats

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

// JSON may omit any field, so a producer that renames one turns its column into nulls without an error. The
// decoder therefore reports the columns that many messages have lacked, with the names that they had instead.

const (
	// minAbsent is the number of records from which a file's lack of a field is reported, even if the records have no
	// other field in its place.
	minAbsent = 100
	// minRemoved is the number of consecutive messages of a stream that must lack a field.
	minRemoved = 1000
	maxListed  = 8 // names in one message
)

// withoutColumns returns the error for a valid object that has none of the table's columns.
func withoutColumns(m []byte) *Bad {
	bad := &Bad{Reason: "it has none of the table's columns", Remedy: "declare a column that each record has"}
	var names []string
	jsontext.Members(m, func(name []byte, first byte, value []byte) {
		if len(names) < maxListed {
			names = append(names, fmt.Sprintf("%.60q", name))
		}
		if first == '[' && value[jsontext.SkipSpace(value, 1)] == '{' {
			bad.Remedy = fmt.Sprintf("set records = '%.60s' if that array has the rows", name)
		}
	})
	if names != nil {
		bad.Reason += ", but the fields " + strings.Join(names, ", ")
	}
	return bad
}

// RemovedFields implements RemovedFields.
func (d *jsonDecoder) RemovedFields() map[string]int64 {
	return d.absences(func(o *jsonObject, field *member) bool {
		return o.visit-field.seen >= minRemoved && o.hasNewMember(field.seen)
	})
}

// AbsentFields implements AbsentFields.
func (d *jsonDecoder) AbsentFields() map[string]int64 {
	return d.absences(func(o *jsonObject, field *member) bool {
		return field.seen == 0 && (o.visit >= minAbsent || o.hasNewMember(0))
	})
}

// absences counts the objects that have lacked each absent field, at any depth, and have not been counted before.
func (d *jsonDecoder) absences(isAbsent func(*jsonObject, *member) bool) (counts map[string]int64) {
	for queue := []*jsonObject{d.jsonObject}; len(queue) > 0; queue = queue[1:] {
		o := queue[0]
		for i := range o.fields {
			for v := &o.fields[i]; v != nil; v = v.element {
				if v.object != nil {
					queue = append(queue, v.object)
				}
			}
			field := &o.members[i+1]
			n := o.visit - max(field.seen, field.reported)
			if n == 0 || !isAbsent(o, field) {
				continue
			}
			if counts == nil {
				counts = map[string]int64{}
			}
			field.reported = o.visit
			counts[DescribeAbsent(o.prefix+o.fields[i].Name, o.namesSince(field.seen))] = int64(n)
		}
	}
	return counts
}

// hasNewMember reports whether a member without a column has first appeared after some visit.
func (o *jsonObject) hasNewMember(visit uint64) bool {
	return slices.ContainsFunc(o.members, func(m member) bool { return m.isNewSince(visit) })
}

func (m *member) isNewSince(visit uint64) bool { return m.since > visit && !m.isColumn && m.alias == 0 }

// namesSince returns the names that the objects have had after some visit, with the new ones first.
func (o *jsonObject) namesSince(visit uint64) []string {
	var added, others []string
	for _, m := range o.members {
		name := strings.Trim(m.name, `":`)
		switch {
		case m.isNewSince(visit):
			added = append(added, name)
		case m.name != "" && (m.column < 0 || m.seen > visit):
			others = append(others, name)
		}
	}
	return append(added, others...)
}

// DescribeAbsent returns the key in connectors.Chunk.Removed for a column, given the fields that its records have.
func DescribeAbsent(column string, present []string) string {
	if len(present) > maxListed {
		present = append(present[:maxListed:maxListed], "...")
	}
	if present == nil {
		return column
	}
	return fmt.Sprintf("%s (the records have %.500s)", column, strings.Join(present, ", "))
}
