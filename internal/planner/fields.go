package planner

import (
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/udf"
)

// fieldMask selects parts of a value, for nested schema pruning. It applies to the elements of a
// list. The zero mask needs no field, only nulls and list lengths. Masks are immutable.
type fieldMask struct {
	whole  bool
	fields map[string]fieldMask // by lower-case name, because unquoted names ignore case
}

var wholeValue = fieldMask{whole: true}

// under returns the mask of a struct from the mask of one field.
func (m fieldMask) under(name string) fieldMask {
	return fieldMask{fields: map[string]fieldMask{strings.ToLower(name): m}}
}

func (m fieldMask) union(other fieldMask) fieldMask {
	if m.whole || other.whole {
		return wholeValue
	}
	if len(m.fields) == 0 {
		return other
	}
	out := fieldMask{fields: map[string]fieldMask{}}
	for _, of := range []fieldMask{m, other} {
		for name, field := range of.fields {
			out.fields[name] = out.fields[name].union(field)
		}
	}
	return out
}

// prune returns t without the struct fields that m does not select. It keeps maps whole.
func (m fieldMask) prune(t arrow.DataType) arrow.DataType {
	if m.whole {
		return t
	}
	switch t := t.(type) {
	case *arrow.ListType:
		return types.ListOf(m.prune(t.Elem()))
	case *arrow.StructType:
		fields := slices.DeleteFunc(t.Fields(), func(f arrow.Field) bool {
			_, selected := m.fields[strings.ToLower(f.Name)]
			return !selected
		})
		if len(fields) == 0 { // Parquet stores the nulls of a struct only in its leaves
			fields = t.Fields()[:min(1, t.NumFields())]
		}
		for i, f := range fields {
			fields[i].Type = m.fields[strings.ToLower(f.Name)].prune(f.Type)
		}
		return types.StructOf(fields...)
	}
	return t
}

// maskOf returns the mask that selects the fields of t.
func maskOf(t arrow.DataType) (m fieldMask) {
	switch t := t.(type) {
	case *arrow.ListType:
		return maskOf(t.Elem())
	case *arrow.StructType:
		for _, f := range t.Fields() {
			m = m.union(maskOf(f.Type).under(f.Name))
		}
		return m
	}
	return wholeValue
}

// maskOfNamed is maskOf for a type as a plan stores it.
func maskOfNamed(name string) fieldMask {
	t, err := types.FromArrowName(name)
	if err != nil { // the operator reports it
		return wholeValue
	}
	return maskOf(t)
}

// fieldMasks holds the masks of columns, by name.
type fieldMasks map[string]fieldMask

// add records the fields that e reads, if only the parts m of its result are needed.
func (masks fieldMasks) add(e plan.Expr, m fieldMask) {
	if e.Op == plan.OpCol {
		masks[e.Column] = masks[e.Column].union(m)
	}
	for i, arg := range e.Args {
		if i == 0 {
			masks.add(arg, firstOperandMask(e, m))
		} else {
			masks.add(arg, wholeValue)
		}
	}
}

// firstOperandMask returns the parts of e's first operand that determine the parts m of its result.
func firstOperandMask(e plan.Expr, m fieldMask) fieldMask {
	var key plan.Literal
	if len(e.Args) > 1 {
		key = e.Args[1].Lit
	}
	switch access := accessOf(e); access {
	case kernel.Length:
		return fieldMask{}
	case kernel.Slice:
		return m
	case kernel.Field, kernel.Member, kernel.MemberText:
		if access == kernel.MemberText {
			m = wholeValue
		}
		// A string of digits may be an index, and any other expression may be a name.
		switch {
		case key.Kind == "int64":
			return m
		case strings.HasPrefix(key.Str, "$") && access != kernel.Field:
			return pathMask(key.Str)
		case key.Kind == "string" && strings.Trim(key.Str, " +-0123456789") != "" && e.Func != "json_text":
			return m.under(key.Str)
		}
	}
	return wholeValue
}

// pathMask returns the parts of a value that a path such as $.a[0].b reads.
func pathMask(path string) fieldMask {
	m := wholeValue
	if names, ok := kernel.PathFields(path); ok {
		for _, name := range slices.Backward(names) {
			m = m.under(name)
		}
	}
	return m
}

// readMasks returns a function that yields the parts of a column of the given input that n itself reads. used
// holds the live parts of n's output.
func (n *Node) readMasks(input int, used uses) func(column string) fieldMask {
	spec, masks := n.Spec, fieldMasks{}
	results := spec.Project
	switch {
	case spec.Filter != nil:
		masks.add(*spec.Filter, wholeValue)
	case spec.TimeSpec() != nil:
		e, _ := spec.TimeSpec().EventTime()
		masks.add(e, wholeValue)
	case spec.Func != nil:
		if f, ok := spec.Impl.(udf.Projector); ok {
			for _, c := range f.Projection(n.In[input].Columns).Fields() {
				masks[c.Name] = maskOf(c.Type)
			}
		}
	case spec.Trim != nil:
		for _, c := range spec.Trim {
			masks[c.Name] = maskOfNamed(c.Type)
		}
	case spec.Normalize != nil:
		for _, f := range spec.Normalize.Stored {
			masks[f.Column] = maskOfNamed(f.Type)
		}
	case spec.Unnest != nil:
		results = spec.Unnest.Lists
	case spec.Join != nil: // the shuffles upstream read the keys
		results = spec.Join.Select
		if spec.Join.Where != nil {
			masks.add(*spec.Join.Where, wholeValue)
		}
	}
	for _, e := range results {
		masks.add(e, used[e.Name].fields)
	}
	return func(column string) fieldMask {
		if spec.Join != nil {
			if m, ok := masks[spec.Join.Names[input]+"."+column]; ok {
				return m.union(masks[column])
			}
		}
		if m, ok := masks[column]; ok {
			return m
		}
		return wholeValue
	}
}
