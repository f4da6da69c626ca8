package parser

import (
	"bufio"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
)

// sample is a row of testdata/functions.jsonl.
type sample struct {
	A *int64
	X *float64
	S *string
	T *int64
	J *string
}

// TestFunctionsAgainstDuckDB evaluates every function on random rows and compares the values with
// DuckDB's results, which testdata/functions.py has recorded.
func TestFunctionsAgainstDuckDB(t *testing.T) {
	file, err := os.Open("testdata/functions.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, 1<<20)
	var data struct{ Rows []sample }
	if !lines.Scan() || json.Unmarshal(lines.Bytes(), &data) != nil || len(data.Rows) == 0 {
		t.Fatal("the first line has no rows")
	}
	schema, cols := columnsOf(data.Rows)
	for lines.Scan() {
		var c struct {
			Expression string
			Values     []any
		}
		if err := json.Unmarshal(lines.Bytes(), &c); err != nil {
			t.Fatal(err)
		}
		t.Run(c.Expression, func(t *testing.T) {
			e, err := Parse(c.Expression)
			if err != nil {
				t.Fatal(err)
			}
			p, err := kernel.Compile(e, schema)
			if err != nil {
				t.Fatal(err)
			}
			got, err := p.Eval(cols, len(data.Rows))
			if err != nil {
				t.Fatal(err)
			}
			defer got.Release()
			for i, want := range c.Values {
				if g := valueAt(got, i); !equal(g, want) {
					row, _ := json.Marshal(data.Rows[i])
					t.Errorf("%s is %v, want %v", row, g, want)
				}
			}
		})
	}
	if err := lines.Err(); err != nil {
		t.Fatal(err)
	}
}

func columnsOf(rows []sample) (*arrow.Schema, []arrow.Array) {
	schema := arrow.NewSchema([]arrow.Field{{Name: "a", Type: types.Named("int64"), Nullable: true},
		{Name: "x", Type: types.Named("float64"), Nullable: true},
		{Name: "s", Type: types.Named("string"), Nullable: true}, {Name: "t", Type: types.Named("timestamp"),
			Nullable: true}, {Name: "j", Type: types.Named("string"), Nullable: true}}, nil)
	b := batch.NewBuilder(schema)
	for _, r := range rows {
		add(b, 0, r.A, b.AppendInt)
		add(b, 1, r.X, b.AppendFloat)
		add(b, 2, r.S, b.AppendString)
		add(b, 3, r.T, b.AppendInt)
		add(b, 4, r.J, b.AppendString)
	}
	return schema, b.Build()
}

func add[T any](b *batch.Builder, col int, v *T, value func(int, T)) {
	if v == nil {
		b.AppendNull(col)
	} else {
		value(col, *v)
	}
}

func valueAt(a arrow.Array, i int) any {
	if a.IsNull(i) {
		return nil
	}
	switch a := a.(type) {
	case *array.Int64:
		return float64(a.Value(i)) // the type that encoding/json uses for numbers
	case *array.Int32:
		return float64(a.Value(i))
	case *array.Timestamp:
		return float64(a.Value(i))
	case *array.Float64:
		return a.Value(i)
	case *array.Boolean:
		return a.Value(i)
	case *array.String:
		return a.Value(i)
	}
	return fmt.Sprintf("a value of %s", a.DataType())
}

// equal ignores differences in the last digits of a float.
func equal(got, want any) bool {
	g, ok := got.(float64)
	w, too := want.(float64)
	if ok && too {
		return math.Abs(g-w) <= 1e-12*math.Abs(w)
	}
	return got == want
}
