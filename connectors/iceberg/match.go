package iceberg

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	ice "github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
)

// matcher finds the fields of a table that the fields of a sink's rows belong in, at any depth. A field
// belongs in the first of these that exists:
//
//  1. the field with the id that the engine has recorded for it;
//  2. the field with its name;
//  3. the field that had its name in an earlier schema. That covers runs and outputs without a record.
//
// If the table has had its name but has dropped that field, it is omitted. Otherwise it is new.
type matcher struct {
	current  *ice.Schema
	schemas  []*ice.Schema // all of the table's, the latest first
	recorded connectors.Identity
	evolves  bool // the sink may widen columns

	found   []connectors.Field // the fields that the table has, under the names of the rows
	renamed []connectors.Field // the fields that the table has renamed
	omitted [][]string         // the paths of the fields that it has dropped
}

// newMatcher returns a matcher for one set of rows. t is nil for a table that does not exist yet.
func newMatcher(t table.Metadata, recorded connectors.Identity) *matcher {
	if t == nil {
		return &matcher{current: ice.NewSchema(0)}
	}
	schemas := slices.SortedFunc(slices.Values(t.Schemas()), func(a, b *ice.Schema) int { return cmp.Compare(b.ID, a.ID) })
	return &matcher{current: t.CurrentSchema(), schemas: schemas, recorded: recorded}
}

// topLevel stands for the id of the struct whose fields are the columns.
const topLevel = -1

// childrenOf returns the fields of a nested field in a schema, or nil.
func childrenOf(schema *ice.Schema, parent int) []ice.NestedField {
	if parent == topLevel {
		return schema.Fields()
	}
	t, _ := schema.FindTypeByID(parent)
	if nested, ok := t.(ice.NestedType); ok {
		return nested.Fields()
	}
	return nil
}

// findField returns the field with a name, or else one that differs only in case, as most engines do.
func findField(fields []ice.NestedField, name string) (ice.NestedField, bool) {
	for _, equal := range []func(a, b string) bool{func(a, b string) bool { return a == b }, strings.EqualFold} {
		if i := slices.IndexFunc(fields, func(f ice.NestedField) bool { return equal(f.Name, name) }); i >= 0 {
			return fields[i], true
		}
	}
	return ice.NestedField{}, false
}

// matchedField is a field of the rows, with the table's names at any depth.
type matchedField struct {
	spelled arrow.Field // has all fields of the rows
	kept    arrow.Field // without the omitted fields, and with the types in which it is written
	omitted bool
}

// matchFields matches the fields of a struct at path with those of the table's field parent.
func (m *matcher) matchFields(fields []arrow.Field, parent int, path []string) ([]matchedField, error) {
	stored := childrenOf(m.current, parent)
	matched, taken := make([]matchedField, len(fields)), map[int]string{}
	for i, f := range fields {
		own := append(slices.Clip(path), f.Name)
		id, isKnown := m.idOf(f.Name, fields, parent, path)
		at := slices.IndexFunc(stored, func(s ice.NestedField) bool { return s.ID == id })
		if !isKnown || at < 0 {
			matched[i] = matchedField{spelled: f, kept: f, omitted: isKnown}
			if isKnown {
				m.omitted = append(m.omitted, own)
			}
			continue
		}
		if other, isTaken := taken[id]; isTaken {
			return nil, invalidf("both %q and %q of the rows match %q in the table: remove one", other, f.Name,
				stored[at].Name)
		}
		taken[id] = f.Name
		m.found = append(m.found, connectors.Field{Path: own, ID: strconv.Itoa(id)})
		if !strings.EqualFold(f.Name, stored[at].Name) {
			m.renamed = append(m.renamed, m.found[len(m.found)-1])
		}
		spelled, kept, err := m.matchType(f.Type, stored[at], own)
		if err != nil {
			return nil, err
		}
		matched[i].spelled = arrow.Field{Name: stored[at].Name, Type: spelled, Nullable: true}
		matched[i].kept = arrow.Field{Name: stored[at].Name, Type: kept, Nullable: true}
	}
	return matched, nil
}

// matchType returns a type with the names of a stored field, both with and without the omitted fields.
func (m *matcher) matchType(t arrow.DataType, stored ice.NestedField, path []string) (
	spelled, kept arrow.DataType, err error) {
	nested, isNested := stored.Type.(ice.NestedType)
	if !isNested || !types.IsNested(t) {
		return t, typeInColumn(t, stored.Type, m.evolves), nil
	}
	if s, isStruct := t.(*arrow.StructType); isStruct {
		matched, err := m.matchFields(s.Fields(), stored.ID, path)
		var all, rest []arrow.Field
		for _, f := range matched {
			all = append(all, f.spelled)
			if !f.omitted {
				rest = append(rest, f.kept)
			}
		}
		return types.StructOf(all...), types.StructOf(rest...), err
	}
	all, rest := slices.Clone(types.Children(t)), slices.Clone(types.Children(t))
	for i, f := range nested.Fields()[:min(len(all), len(nested.Fields()))] {
		if all[i], rest[i], err = m.matchType(all[i], f, path); err != nil {
			return nil, nil, err
		}
	}
	return types.WithChildren(t, all), types.WithChildren(t, rest), nil
}

// idOf returns the id for the named one of a struct's fields. The table may have dropped it.
func (m *matcher) idOf(name string, fields []arrow.Field, parent int, path []string) (id int, isKnown bool) {
	stored := childrenOf(m.current, parent)
	// A job can have a renamed field under its new name, and another field under the old one.
	isClaimed := func(id int) bool {
		now, exists := m.current.FindFieldByID(id)
		return exists && slices.ContainsFunc(fields, func(sibling arrow.Field) bool {
			recorded, isRecorded := m.recordedID(path, sibling.Name)
			return sibling.Name != name && strings.EqualFold(sibling.Name, now.Name) && (!isRecorded || recorded == id)
		})
	}
	if id, isRecorded := m.recordedID(path, name); isRecorded && !isClaimed(id) {
		if slices.ContainsFunc(stored, func(f ice.NestedField) bool { return f.ID == id }) {
			return id, true
		}
	}
	if f, exists := findField(stored, name); exists {
		return f.ID, true
	}
	for _, schema := range m.schemas {
		if f, existed := findField(childrenOf(schema, parent), name); existed {
			return f.ID, !isClaimed(f.ID)
		}
	}
	return 0, false
}

// recordedID returns the recorded id of a field, unless the job has since taken up the new name for it.
func (m *matcher) recordedID(parent []string, name string) (id int, isRecorded bool) {
	path := append(slices.Clip(parent), name)
	text, isRecorded := m.recorded.IDOf(path...)
	for _, f := range slices.Backward(m.recorded.Fields) {
		if f.ID == text {
			isRecorded = f.Path[len(f.Path)-1] == name
			break
		}
	}
	id, err := strconv.Atoi(text)
	return id, isRecorded && err == nil
}

// find returns the id of a matched field, given the names of the rows joined by dots.
func (m *matcher) find(name string) (id int, ok bool) {
	for _, f := range m.found {
		if strings.EqualFold(strings.Join(f.Path, "."), name) {
			id, err := strconv.Atoi(f.ID)
			return id, err == nil
		}
	}
	return 0, false
}

// storedName returns the name in the table for a name as find takes it, which may also be the table's own.
func (m *matcher) storedName(name string) string {
	if id, ok := m.find(name); ok {
		name, _ = m.current.FindColumnName(id)
	}
	return name
}
