package kernel

import (
	"math"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/parser"
)

// A column of uint64 may have values beyond int64, such as hashes.
func TestLargeUnsignedIntegers(t *testing.T) {
	schema := arrow.NewSchema([]arrow.Field{{Name: "u", Type: arrow.PrimitiveTypes.Uint64, Nullable: true},
		{Name: "i", Type: arrow.PrimitiveTypes.Int64}, {Name: "x", Type: arrow.PrimitiveTypes.Float64}}, nil)
	b := batch.NewBuilder(schema)
	limit := uint64(math.MaxUint64)
	for _, u := range []uint64{limit, 7} {
		b.AppendInt(0, int64(u))
		b.AppendInt(1, -1)
		b.AppendFloat(2, 7.5)
	}
	b.AppendNull(0)
	b.AppendInt(1, -1)
	b.AppendFloat(2, 7.5)
	cols := b.Build()
	for text, want := range map[string][3]string{
		"u is null":                          {"false", "false", "true"},
		"u > i":                              {"true", "true", "(null)"},
		"u = 7":                              {"false", "true", "(null)"},
		"u > x":                              {"true", "false", "(null)"},
		"u > 6.5":                            {"true", "true", "(null)"},
		"u = u":                              {"true", "true", "(null)"},
		"u in (7, 8)":                        {"false", "true", "(null)"},
		"u || ''":                            {"18446744073709551615", "7", "(null)"},
		"cast(u as float64)":                 {"1.8446744073709552e+19", "7", "(null)"},
		"cast(u as decimal(20, 0)) % 10 = 5": {"true", "false", "(null)"},
	} {
		e, err := parser.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		p, err := Compile(e, schema)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		got, err := p.Eval(cols, 3)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		for i, w := range want {
			if got.ValueStr(i) != w {
				t.Errorf("%s in row %d is %s, want %s", text, i, got.ValueStr(i), w)
			}
		}
	}
}
