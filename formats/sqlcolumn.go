package formats

import (
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/types"
)

// The field metadata of a column that is declared in SQL. Nested fields inherit it.
const (
	sqlKey      = "sabot.sql"
	exactCase   = "exact"
	anyCase     = "any case"
	inferredKey = "sabot.inferred"
)

// SQLColumn marks a declared column, so that it is read by the rules of SQL: a number is rounded to its
// scale, and with ignoreCase its name and those of its fields also match other spellings; see [Match].
func SQLColumn(f arrow.Field, ignoreCase bool) arrow.Field {
	names := exactCase
	if ignoreCase {
		names = anyCase
	}
	f.Metadata = arrow.NewMetadata([]string{sqlKey}, []string{names})
	return f
}

// InferredColumn is like SQLColumn, for a column whose type stems from a sample. A later value is then
// bad if that type would change it, as an integer would change 01067.
func InferredColumn(f arrow.Field, ignoreCase bool) arrow.Field {
	names, _ := SQLColumn(f, ignoreCase).Metadata.GetValue(sqlKey)
	f.Metadata = arrow.NewMetadata([]string{sqlKey, inferredKey}, []string{names, ""})
	return f
}

// MayIgnoreCase reports for each column whether it may match other spellings. It may not if its name, or that
// of one of its fields, differs from another one only in case.
func MayIgnoreCase(columns []arrow.Field) []bool {
	may, twins := make([]bool, len(columns)), caseTwins(columns)
	for i, f := range columns {
		may[i] = !twins[f.Name] && !types.Contains(f.Type, func(t arrow.DataType) bool {
			s, ok := t.(*arrow.StructType)
			return ok && len(caseTwins(s.Fields())) > 0
		})
	}
	return may
}

// caseTwins returns the names that differ from another one only in case.
func caseTwins(fields []arrow.Field) map[string]bool {
	twins, first := map[string]bool{}, map[string]string{}
	for _, f := range fields {
		folded := strings.ToLower(strings.ToUpper(f.Name)) // some letters have two lower-case forms
		if other, ok := first[folded]; !ok {
			first[folded] = f.Name
		} else if other != f.Name {
			twins[f.Name], twins[other] = true, true
		}
	}
	return twins
}

// IsSQL reports whether f has the mark of SQLColumn.
func IsSQL(f arrow.Field) bool { return f.Metadata.FindKey(sqlKey) >= 0 }

// IgnoresCase reports whether f has the mark of SQLColumn with ignoreCase.
func IgnoresCase(f arrow.Field) bool {
	names, _ := f.Metadata.GetValue(sqlKey)
	return names == anyCase
}

// Marked returns schema with the marks of the declared columns, which may be nil. The engine drops
// field metadata, so a connector restores it for its decoders.
func Marked(schema, declared *arrow.Schema) *arrow.Schema {
	if declared == nil || declared.NumFields() == 0 || !IsSQL(declared.Field(0)) {
		return schema
	}
	fields := schema.Fields()
	for i := range fields {
		if own, ok := declared.FieldsByName(fields[i].Name); ok {
			fields[i].Metadata = own[0].Metadata
		}
	}
	return arrow.NewSchema(fields, nil)
}

// Match returns the index of a name among n others, or -1. With ignoreCase, and unless one is equal, a
// name that differs only in case matches too. Several such names are a *Bad.
func Match(name string, ignoreCase bool, n int, nameAt func(int) string) (found int, err error) {
	found = -1
	for i := range n {
		switch other := nameAt(i); {
		case other == name:
			return i, nil
		case !ignoreCase || !strings.EqualFold(other, name):
		case found >= 0:
			err = BadValue(name, "the name %q%s", name, ambiguity(nameAt(found), other))
		default:
			found = i
		}
	}
	if err != nil {
		return -1, err
	}
	return found, nil
}

// MatchField is Match for a column among the fields of its input.
func MatchField(f arrow.Field, input []arrow.Field) (int, error) {
	return Match(f.Name, IgnoresCase(f), len(input), func(i int) string { return input[i].Name })
}

// Knows reports whether a message's field belongs to a column of the source, even to an unused one.
func (t Topic) Knows(field string) bool {
	return slices.Contains(t.Known, field) || (t.Columns != nil &&
		slices.ContainsFunc(t.Columns.Fields(), func(f arrow.Field) bool { return Reads(f, field) }))
}

// Reads reports whether a column may take its value from the field with a name.
func Reads(column arrow.Field, field string) bool {
	return column.Name == field || (strings.EqualFold(column.Name, field) && IgnoresCase(column))
}

func ambiguity(a, b string) string {
	return fmt.Sprintf(" matches both %q and %q: declare it with one of these spellings", a, b)
}

// parse is types.Parse for a column.
func (c *Column) parse(s string) (v types.Value, ok bool) {
	if v, ok = types.Parse(c.Type, s); ok {
		if c.rules.zone != nil && types.HasZone(c.Type) {
			v.Int = inZone(c.rules.zone, s, v.Int)
		}
		return v, true
	}
	if t, isDecimal := c.Type.(*arrow.Decimal128Type); isDecimal && IsSQL(c.Field) {
		v.Decimal, ok = decimal.ParseRounded(strings.TrimSpace(s), t.Scale)
		return v, ok && decimal.Fits(v.Decimal, t.Precision)
	}
	if types.IsBigNumeric(c.Type) && IsSQL(c.Field) {
		written, isNumber := numeric.Parse(strings.TrimSpace(s))
		rounded, fits := types.FitNumeric(c.Type, written)
		return types.Value{Bytes: string(rounded.Encode(nil))}, isNumber && fits
	}
	return v, false
}
