package kernel

import (
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/internal/parser"
)

// coded returns a column of strings as a dictionary, which has an unused entry.
func coded(c arrow.Array, strs arrow.Array) arrow.Array {
	b := array.NewInt32Builder(memory.DefaultAllocator)
	for i := range c.Len() {
		if c.IsNull(i) {
			b.AppendNull()
			continue
		}
		for k := range strs.Len() {
			if strs.ValueStr(k) == c.ValueStr(i) {
				b.Append(int32(k))
			}
		}
	}
	typ := &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int32, ValueType: arrow.BinaryTypes.String}
	return array.NewDictionaryArray(typ, b.NewArray(), strs)
}

// An expression has the same values and errors if its text comes as a dictionary, whether each text is evaluated once or
// not yet.
func TestDictionaries(t *testing.T) {
	strs := array.NewStringBuilder(memory.DefaultAllocator)
	strs.AppendValues([]string{"x", "-7", "not a number", "12", "", "1.5", "ab", "a"}, nil)
	all := strs.NewArray()
	s := schema.FieldIndices("s")[0]
	for _, text := range []string{
		"s", "upper(s)", "upper(lower(s)) || s", "s || 'x'", "length(s)", "cast(s, 'int64')", "cast(s, 'float64') * 2", "s = 'a'",
		"s < 'b' and a > 0", "s is null", "coalesce(s, '?')", "coalesce(upper(s), 'none')", "nullif(s, 'a')",
		"case when length(s) > 1 then cast(s, 'int64') else 0 end", "case when p then upper(s) else 'n' end",
		"regexp_extract(s, '([a-z])b')", "cast(a, 'string') || upper(s)", "cast(substring(s, 1, 1), 'int64') + a",
	} {
		e, err := parser.Parse(text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		plain, err := Compile(e, schema)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		encoded, _ := Compile(e, schema)
		for seed := range uint64(4) {
			const n = 6 // fewer than strings, so that the first batch is evaluated by row
			cols, _ := data(n, seed)
			want, wantErr := plain.Eval(cols, n)
			cols = slices.Clone(cols)
			cols[s] = coded(cols[s], all)
			got, gotErr := encoded.Eval(cols, n)
			for i := range n {
				if got.IsNull(i) != want.IsNull(i) || (!want.IsNull(i) && got.ValueStr(i) != want.ValueStr(i)) {
					t.Errorf("%s, batch %d, row %d: %s, want %s", text, seed, i, got.ValueStr(i), want.ValueStr(i))
				}
			}
			var a, b *RowErrors
			if errors.As(gotErr, &a) != errors.As(wantErr, &b) || !reflect.DeepEqual(a, b) {
				t.Errorf("%s, batch %d: %v, want %v", text, seed, gotErr, wantErr)
			}
		}
	}
}
