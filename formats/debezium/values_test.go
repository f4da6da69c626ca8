package debezium_test

import (
	"encoding/base64"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
)

// A time or a decimal is decoded directly, unless it is nested. Both ways must yield the same value.
func TestValuesAgreeWithListElements(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	schemas := []string{"", "", "", `"type":"string"`, `"type":"int64"`, cents, cents, cents}
	for _, name := range []string{"Date", "Time", "NanoTime", "Timestamp", "MicroTimestamp", "NanoTimestamp"} {
		schemas = append(schemas, timeType(name))
	}
	encodings := []string{"s", "ms", "us", "ns", "base64", "string"}
	for _, column := range []string{"timestamptz", "timestamp", "date", "time", "decimal(10, 2)", "decimal(38, 2)"} {
		for range 400 {
			v := strconv.FormatInt(int64(r.Uint64())>>r.IntN(64), 10)
			if strings.HasPrefix(column, "decimal") {
				digits := make([]byte, r.IntN(11))
				for i := range digits {
					digits[i] = byte(r.Uint32())
				}
				v = strconv.Quote(base64.StdEncoding.EncodeToString(digits))
			}
			o, schema, list := events, schemas[r.IntN(len(schemas))], ""
			if schema != "" {
				list = `"type":"array","items":{` + schema + `}`
			}
			if schema != "" || r.IntN(2) == 0 { // with a schema, a sample would infer a unit only for the list
				o.Encodings = map[string]string{"v": encodings[r.IntN(len(encodings))]}
			}
			got, err := decode(t, o, column, insert(schema, v))
			want, _ := decode(t, o, column+"[]", insert(list, "["+v+"]"))
			want = strings.NewReplacer(`"v":[`, `"v":`, `]}`, `}`).Replace(want)
			if err != nil || got != want {
				t.Fatalf("%s as %s with {%s} and %v is %s, %v; want %s", v, column, schema, o.Encodings, got, err, want)
			}
		}
	}
}

func TestPaddedNumberInString(t *testing.T) {
	want, _ := decode(t, events, "bigint", insert("", `7`))
	for _, v := range []string{`" 7"`, `"7 "`, `"\t7\n"`} {
		if got, err := decode(t, events, "bigint", insert("", v)); err != nil || got != want {
			t.Errorf("%s is %s, %v; want %s", v, got, err, want)
		}
	}
}
