package yamljob_test

import "testing"

const typedRows = "k,small,big,local,instant\n" +
	"a,2,3,2024-01-02 10:00:00,2024-01-02T10:00:00+01:00\n" +
	"a,3,9223372036854775807,2024-01-02 11:00:00+01,2024-01-02T12:00:00Z\n"

func typedJob(operators string) string {
	return `job: j
sources: {in: {file: {url: DIR/in.csv, columns: {k: text, small: int, big: int8, local: timestamp, instant: timestamptz}}}}
operators: {` + operators + `}
sinks: {out: {from: o, file: {url: DIR/out, format: jsonl, final: true}}}`
}

// The results are those of PostgreSQL, also in the operator that follows the aggregates.
func TestAggregatesHaveTheTypesOfSQL(t *testing.T) {
	newFolder(t, map[string]string{"in.csv": typedRows}).check(typedJob(`
  sums: {from: in, key_by: [k], aggregate: {s: sum(small + small), b: sum(big), m: avg(small), v: variance(small),
    last: "max_by(small, big)", pairs: "jsonb_object_agg(small, k)"}},
  o: {from: sums, select: {s: s / 4, b: b, half: round(m), v: v, last: last, pairs: pairs}}`),
		`{"s":2,"b":9223372036854775810,"half":3,"v":0.50000000000000000000,"last":3,"pairs":{"2":"a","3":"a"}}`)
}

func TestUnionConvertsToCommonTypes(t *testing.T) {
	newFolder(t, map[string]string{"in.csv": typedRows}).check(typedJob(`
  a: {from: in, filter: small = 3, select: {n: 0, at: local}},
  b: {from: in, filter: small = 2, select: {n: big, at: instant}},
  o: {from: [a, b], select: {n: n, at: at}}`),
		`{"n":0,"at":"2024-01-02T10:00:00Z"}`, `{"n":3,"at":"2024-01-02T09:00:00Z"}`)
}
