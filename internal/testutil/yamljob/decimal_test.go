package yamljob_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
)

// money formats cents as a decimal.
func money(cents int64) string {
	if cents < 0 {
		return "-" + money(-cents)
	}
	return fmt.Sprintf("%d.%02d", cents/100, cents%100)
}

// Decimals keep every digit from files of each format, through filters, keys and windows, to
// files of each format.
func TestDecimals(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 9))
	var csv, jsonl, rows strings.Builder
	csv.WriteString("at,price,rate\n")
	type totals struct{ n, cents, least, most int64 }
	byRate := map[string]*totals{}
	for i := range 3000 {
		cents, rate := r.Int64N(2_000_000_000)-500_000_000, []string{"7.00", "19.00", "0.05"}[r.IntN(3)]
		price, at := money(cents), fmt.Sprintf("2024-01-01T00:%02d:00Z", i/60)
		fmt.Fprintf(&csv, "%s,%s,%s\n", at, price, rate)
		line := fmt.Sprintf(`{"at":"%s","price":%s,"rate":%s}`, at, price, rate)
		jsonl.WriteString(line + "\n")
		fmt.Fprintf(&rows, `%s{"at":"%s","price":"%s","rate":"%s"}`, map[bool]string{true: "[", false: ","}[i == 0],
			at[:19], price, rate)
		if cents <= 123 {
			continue
		}
		s := byRate[rate]
		if s == nil {
			s = &totals{least: cents, most: cents}
			byRate[rate] = s
		}
		s.n, s.cents, s.least, s.most = s.n+1, s.cents+cents, min(s.least, cents), max(s.most, cents)
	}
	var want []string
	for rate, s := range byRate {
		want = append(want, fmt.Sprintf(`{"rate":%s,"n":%d,"total":%s,"least":%s,"most":%s,"more":%s}`, rate, s.n,
			money(s.cents), money(s.least), money(s.most),
			fmt.Sprintf("%d.%03d", s.cents*15/1000, s.cents*15%1000)))
	}
	f := newFolder(t, map[string]string{"in.csv": csv.String(), "in.jsonl": jsonl.String()})
	money10, money5 := &arrow.Decimal128Type{Precision: 10, Scale: 2}, &arrow.Decimal128Type{Precision: 5, Scale: 2}
	f.writeColumnar(arrow.NewSchema([]arrow.Field{{Name: "at", Type: &arrow.TimestampType{Unit: arrow.Microsecond}},
		{Name: "price", Type: money10, Nullable: true},
		{Name: "rate", Type: money5, Nullable: true}}, nil), rows.String()+"]")
	for _, format := range []string{"csv", "jsonl", "parquet", "arrow"} {
		t.Run(format, func(t *testing.T) {
			f.t = t
			columns := func(of string) string {
				if format == "csv" || format == "jsonl" {
					return "\n      columns: " + of
				}
				return ""
			}
			if _, err := f.run(fmt.Sprintf(`
job: first-%[1]s
sources:
  in:
    file:
      url: DIR/in.%[1]s%[2]s
    event_time: {column: at}
operators:
  hourly:
    from: in
    filter: price > 1.23
    key_by: rate
    window: {tumbling: 1h}
    aggregate: {n: count(price), total: sum(price), least: min(price), most: max(price), mean: avg(price)}
sinks: {out: {from: hourly, file: {url: DIR/mid-%[1]s, format: %[1]s}}}`, format, columns(`{at: timestamp, price: "decimal(10, 2)", rate: "decimal(5, 2)"}`))); err != nil {
				t.Fatal(err)
			}
			f.checkIn("out-"+format, fmt.Sprintf(`
job: second-%[1]s
sources:
  in:
    file:
      url: DIR/mid-%[1]s/*.%[1]s%[2]s
operators: {show: {from: in, select: {rate: rate, n: n, total: total, least: least, most: most, more: total * 1.5}}}
sinks: {out: {from: show, file: {url: DIR/out-%[1]s, format: jsonl}}}`, format, columns(`{rate: "decimal(5, 2)", n: int64, total: "decimal(38, 2)", least: "decimal(10, 2)", most: "decimal(10, 2)"}`)),
				want...)
		})
	}
}
