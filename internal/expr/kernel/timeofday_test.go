package kernel

import (
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/parser"
)

func TestTimeOfDay(t *testing.T) {
	schema := arrow.NewSchema([]arrow.Field{{Name: "t", Type: types.Time}}, nil)
	column := vector.Vector{Type: types.Time, Len: 1, Ints: []int64{45_296_500_000}}
	eval := func(source string) string {
		e, err := parser.Parse(source)
		if err != nil {
			t.Fatal(err)
		}
		p, err := Compile(e, schema)
		if err != nil {
			return "invalid"
		}
		out, err := p.Eval([]arrow.Array{column.Array()}, 1)
		if err != nil {
			return "failed"
		}
		return types.Format(out.DataType(), vector.ValueAt(out, 0))
	}
	for source, want := range map[string]string{
		"cast(t as string)":                           "12:34:56.5",
		"cast(t as int64)":                            "45296500000",
		"t between '09:00' and '12:34:56.5'":          "true",
		"'12:34:57' <= t":                             "false",
		"extract('hour', t)":                          "12",
		"extract('minute', t)":                        "34",
		"date_part('second', t)":                      "56.5",
		"extract('epoch', t)":                         "45296",
		"extract('hour', cast('24:00' as time))":      "24",
		"cast('01:02:03.123456789' as time)":          "01:02:03.123457",
		"cast(time('1969-12-31T23:00:00Z') as time)":  "23:00:00",
		"cast(1000000 as time)":                       "00:00:01",
		"cast(-1 as time)":                            "failed",
		"cast('24:00:01' as time)":                    "failed",
		"cast('12:60' as time)":                       "failed",
		"cast('12:00:00+01' as time)":                 "12:00:00",
		"cast(cast('infinity' as timestamp) as time)": "failed",
		"extract('year', t)":                          "invalid",
		"t > 'noon'":                                  "invalid",
		"t > 5":                                       "invalid",
		"t + 1":                                       "invalid",
		"t = time('2024-01-01T00:00:00Z')":            "invalid",
	} {
		if got := eval(source); got != want {
			t.Errorf("%s is %s, want %s", source, got, want)
		}
	}
}
