package batch

import (
	"fmt"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
)

// A dictionary may have nulls among its values as well as among its indexes.
func TestNormalizeNullsOfDictionaries(t *testing.T) {
	values, _, err := array.FromJSON(memory.DefaultAllocator, arrow.BinaryTypes.String, strings.NewReader(`["x", null]`))
	if err != nil {
		t.Fatal(err)
	}
	for _, index := range []arrow.DataType{arrow.PrimitiveTypes.Int8, arrow.PrimitiveTypes.Int32} {
		for rows, want := range map[string]string{"[0, 1, 0]": "[x (null) x]", "[0, 1, null]": "[x (null) (null)]", "[0, null]": "[x (null)]"} {
			indexes, _, err := array.FromJSON(memory.DefaultAllocator, index, strings.NewReader(rows))
			if err != nil {
				t.Fatal(err)
			}
			kind := &arrow.DictionaryType{IndexType: index, ValueType: arrow.BinaryTypes.String}
			got, err := DecodeDictionary(array.NewDictionaryArray(kind, indexes, values))
			if err != nil {
				t.Fatal(err)
			}
			if text := stringsOf(got); text != want {
				t.Errorf("indexes %s: %s, want %s", rows, text, want)
			}
		}
	}
}

// A column without any value becomes text, because IsNull is false for all rows of an array of Arrow's null type.
func TestNormalizeColumnWithoutValues(t *testing.T) {
	schema := arrow.NewSchema([]arrow.Field{{Name: "none", Type: arrow.Null, Nullable: true}}, nil)
	rec, err := Normalize(array.NewRecordBatch(schema, []arrow.Array{array.NewNull(2)}, 2))
	if err != nil {
		t.Fatal(err)
	}
	if text := stringsOf(rec.Column(0)); text != "[(null) (null)]" {
		t.Errorf("the column is %s", text)
	}
}

func stringsOf(a arrow.Array) string {
	var out []string
	for i := range a.Len() {
		if a.IsNull(i) {
			out = append(out, array.NullValueStr)
		} else {
			out = append(out, a.ValueStr(i))
		}
	}
	return fmt.Sprint(out)
}
