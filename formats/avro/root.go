package avro

import (
	"slices"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
)

// rootPlan resolves a writer schema against the columns of a topic.
func (r resolver) rootPlan(s *schema, columns []formats.Column) (*plan, error) {
	if name, ok := r.wholeColumn(s, columns); ok {
		wrap := func(s *schema) *schema { return &schema{kind: record, fields: []field{{name: name, t: s}}} }
		return r.narrow(wrap).recordPlan(wrap(s), columns)
	}
	if s.kind == union {
		return r.unionPlan(s, columns)
	}
	if r.expected != "" && r.expected != s.name && !r.topic.ReadsAllTypes() {
		versions, err := r.history()
		if err != nil {
			return nil, err
		}
		if !s.hasRecord(r.expected, versions) {
			return nil, schemas.OtherType(s.name, r.expected)
		}
	}
	// Versions of other records have neither the aliases nor the defaults of this one.
	return r.narrow(func(version *schema) *schema {
		versions, _ := r.history() // narrow has checked the error
		for _, candidate := range version.records() {
			if candidate.name == s.name || s.hasRecord(candidate.name, versions) {
				return candidate
			}
		}
		return nil
	}).recordPlan(s, columns)
}

// narrow returns a resolver whose history has the records that pick returns for each version.
func (r resolver) narrow(pick func(*schema) *schema) resolver {
	all := r.history
	r.history = sync.OnceValues(func() (history, error) {
		versions, err := all()
		versions = slices.Clone(versions)
		for i, v := range versions {
			versions[i].Schema = pick(v.Schema)
		}
		return versions, err
	})
	return r
}

// wholeColumn returns the column that receives the whole message, unless the message's fields are the
// columns.
func (r resolver) wholeColumn(s *schema, columns []formats.Column) (name string, ok bool) {
	column := arrow.Field{Name: valueColumn}
	isOnly := schemas.HasDeclaredFields(r.topic) && r.topic.Columns.NumFields() == 1
	if isOnly {
		column = r.topic.Columns.Field(0)
	}
	if r.topic.Whole || s.records() == nil {
		return column.Name, true
	}
	isRead := slices.ContainsFunc(columns, func(c formats.Column) bool { return c.Name == column.Name })
	isField := slices.ContainsFunc(columnsOf(s).Fields(), func(f arrow.Field) bool { return formats.Reads(column, f.Name) })
	// A declared scalar is rather a field that these branches lack.
	fits := !isOnly || holdsRecords(column.Type)
	mayBeRoot := s.kind == union && isRead && !isField && fits
	return column.Name, mayBeRoot && (isOnly || !schemas.HasDeclaredFields(r.topic))
}

func holdsRecords(t arrow.DataType) bool {
	return types.IsJSON(t) || types.IsString(t) || t.ID() == arrow.STRUCT
}

// unionPlan resolves each branch of a union of records. A branch that does not fit makes only its own
// messages bad.
func (r resolver) unionPlan(s *schema, columns []formats.Column) (*plan, error) {
	plans, errs := make([]*plan, len(s.branches)), make([]error, len(s.branches))
	for i, b := range s.branches {
		if b.kind == null {
			plans[i] = &plan{}
			for k := range columns {
				plans[i].missing = append(plans[i].missing, constant{column: &columns[k]})
			}
			continue
		}
		if plans[i], errs[i] = r.rootPlan(b, columns); errs[i] != nil && formats.AsBad(errs[i]) == nil {
			return nil, errs[i]
		}
	}
	p := &plan{steps: []step{{read: func(to *batch.Builder, in *input) {
		k := in.branch(s)
		if in.err == nil && errs[k] != nil {
			in.fail(errs[k])
		} else if in.err == nil {
			plans[k].read(to, in)
		}
	}}}}
	for _, branch := range plans {
		if branch != nil {
			p.Unknown = append(p.Unknown, branch.Unknown...)
		}
	}
	p.Unknown = slices.Compact(slices.Sorted(slices.Values(p.Unknown)))
	return p, nil
}

// recordPlan resolves a top-level record.
func (r resolver) recordPlan(s *schema, columns []formats.Column) (*plan, error) {
	p, err := r.newPlan(s, columns, func(i int) string { return columns[i].Name })
	if err != nil {
		return nil, err
	}
	p.AddNested(r.topic, columnsOf(s))
	for i := range s.fields {
		f := &s.fields[i]
		isKnown := r.topic.Known == nil || r.topic.Knows(f.name) || slices.ContainsFunc(f.def.Aliases, r.topic.Knows)
		if !isKnown && slices.ContainsFunc(p.steps, func(st step) bool { return st.skipped == f }) {
			p.Unknown = append(p.Unknown, f.name)
		}
	}
	return p, nil
}
