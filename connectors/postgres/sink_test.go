package postgres

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// rows returns a record of rows given as JSON.
func rows(t *testing.T, text string, fields ...arrow.Field) arrow.RecordBatch {
	t.Helper()
	rec, _, err := array.RecordFromJSON(memory.DefaultAllocator, arrow.NewSchema(fields, nil), strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(rec.Release)
	return rec
}

func field(name string, t arrow.DataType) arrow.Field {
	return arrow.Field{Name: name, Type: t, Nullable: true}
}

var (
	shopField  = field("shop", arrow.BinaryTypes.String)
	centsField = field("cents", arrow.PrimitiveTypes.Int64)
	opField    = field(connectors.OpColumn, arrow.BinaryTypes.String)
)

func output(number uint64) connectors.OutputID {
	return connectors.OutputID{Job: "job", Run: "run1", Sink: "out", Range: "2.80000000", Number: number}
}

func check(t *testing.T, s *Sink, rec arrow.RecordBatch) {
	t.Helper()
	if _, err := s.Inspect(t.Context(),
		connectors.InspectRequest{Env: connectors.Env{Job: "job", Run: "run1"}, Schema: rec.Schema()}); err != nil {
		t.Fatal(err)
	}
}

func publish(t *testing.T, s *Sink, number uint64, rec arrow.RecordBatch) {
	t.Helper()
	if err := s.Publish(t.Context(), connectors.NewOutput(output(number), rec)); err != nil {
		t.Fatalf("publish output %d: %v", number, err)
	}
}

func TestSinkConformance(t *testing.T) {
	p := server.Get(t)
	rec := rows(t, `[{"shop":"a","cents":1},{"shop":"b","cents":null}]`, shopField, centsField)
	open := func(t *testing.T) conntest.Destination {
		db := p.Database(t)
		db.Exec("create table totals (shop text, cents bigint)", createOutputs("public"))
		return conntest.Destination{
			Open: func() connectors.Sink { return &Sink{URL: db.URL, Table: "totals"} },
			// Each output inserts the same rows, so every further copy of them is another output.
			Outputs: func() map[string]string {
				out := map[string]string{}
				for _, row := range db.Rows(`select copy, string_agg(shop || ':' || coalesce(cents::text, ''), ' ' order by shop)
					from (select *, row_number() over (partition by shop) as copy from totals) t group by copy`) {
					name, content, _ := strings.Cut(row, ",")
					out[name] = content
				}
				return out
			},
		}
	}
	conntest.Sink(t, open, rec, map[string]connectors.Sink{
		"no URL":             &Sink{Table: "totals"},
		"no table":           &Sink{URL: p.URL("postgres")},
		"a missing table":    &Sink{URL: p.URL("postgres"), Table: "nothing"},
		"an invalid URL":     &Sink{URL: "postgres://a:secret@[", Table: "totals"},
		"a missing password": &Sink{URL: p.URL("postgres"), PasswordFile: "/nowhere", Table: "totals"},
	})
}

// The last row of a key counts, and a row that says so deletes it, within one output and across
// outputs.
func TestUpsert(t *testing.T) {
	db := server.Get(t).Database(t)
	s := &Sink{URL: db.URL, Table: "totals", Key: []string{"shop"}, Create: true}
	fields := []arrow.Field{opField, shopField, centsField}
	first := rows(t, `[{"_op":"insert","shop":"a","cents":1},{"_op":null,"shop":"b","cents":2},
		{"_op":"update","shop":"a","cents":3},{"_op":"insert","shop":"c","cents":4},{"_op":"delete","shop":"c","cents":null}]`, fields...)
	check(t, s, first)
	publish(t, s, 1, first)
	publish(t, s, 1, first)
	if d := cmp.Diff([]string{"a,3", "b,2"}, db.Rows("select * from totals order by 1")); d != "" {
		t.Errorf("after output 1 (-want +got):\n%s", d)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	publish(t, s, 2, rows(t, `[{"_op":"delete","shop":"a"},{"_op":"insert","shop":"c","cents":5},
		{"_op":"delete","shop":"b"},{"_op":"insert","shop":"b","cents":6}]`, fields...))
	publish(t, s, 1, first)
	if d := cmp.Diff([]string{"b,6", "c,5"}, db.Rows("select * from totals order by 1")); d != "" {
		t.Errorf("after output 2 (-want +got):\n%s", d)
	}
}

// Every type reaches the column that Check creates for it, and text reaches columns of any type.
func TestTypes(t *testing.T) {
	db := server.Get(t).Database(t)
	i := arrow.PrimitiveTypes
	rec := rows(t, `[{"b":true,"i8":-128,"u8":255,"i16":-32768,"u16":65535,"i32":-2147483648,"u32":4294967295,
			"i64":-9223372036854775808,"u64":18446744073709551615,"f32":1.5,"f64":1e300,"s":"a\tb\\N\nc\r","x":"AP8=",
			"t":"2026-01-02T03:04:05.678901Z","d":"2026-01-02","n":"123.45","user":"x"},
		{"b":null,"s":"","t":"0001-01-01T00:00:00Z","d":"0001-01-01","n":"-0.01"},
		{"s":"\u0000é\\","n":null}]`,
		field("b", arrow.FixedWidthTypes.Boolean), field("i8", i.Int8), field("u8", i.Uint8), field("i16", i.Int16),
		field("u16", i.Uint16), field("i32", i.Int32), field("u32", i.Uint32), field("i64", i.Int64), field("u64", i.Uint64),
		field("f32", i.Float32), field("f64", i.Float64), shopAs("s"), field("x", arrow.BinaryTypes.Binary),
		field("t", &arrow.TimestampType{Unit: arrow.Microsecond, TimeZone: "UTC"}), field("d", arrow.FixedWidthTypes.Date32),
		field("n", &arrow.Decimal128Type{Precision: 10, Scale: 2}), shopAs("user"))
	s := &Sink{URL: db.URL, Table: "types", Create: true}
	check(t, s, rec)
	publish(t, s, 1, rec)
	got := db.Rows(`select array_to_string(array[b::text, i8::text, u8::text, i16::text, u16::text, i32::text, u32::text, i64::text,
		u64::text, f32::text, f64::text, (s is null)::text, x::text, (t at time zone 'UTC')::text, d::text, n::text], '|', '-') from types`)
	want := []string{
		`true|-128|255|-32768|65535|-2147483648|4294967295|-9223372036854775808|18446744073709551615|1.5|1e+300|`,
	}
	if len(got) != 3 || !strings.Contains(got[0], want[0]) || !strings.Contains(got[0], "|2026-01-02 03:04:05.678901|2026-01-02|123.45") {
		t.Errorf("rows are %q", got)
	}
	if text := db.Rows(`select s = E'a\tb\\N\nc\r' from types where i8 is not null`)[0]; text != "t" {
		t.Errorf("text with control characters has changed: %s", got[0])
	}
	if n := db.Int(`select count(*) from types where s = U&'\FFFD\00E9\\'`); n != 1 {
		t.Errorf("the character 0 is not replaced: %q", got[2])
	}

	db.Exec("create type mood as enum ('happy')", "create table others (u uuid, j jsonb, m mood, a int[], at timestamptz)")
	other := rows(t, `[{"u":"0f3b1c9e-1111-2222-3333-444455556666","j":"{\"a\": 1}","m":"happy","a":"{1,2}","at":"2026-01-01 00:00:00+01"}]`,
		shopAs("u"), shopAs("j"), shopAs("m"), shopAs("a"), shopAs("at"))
	s = &Sink{URL: db.URL, Table: "others"}
	check(t, s, other)
	publish(t, s, 2, other)
	if n := db.Int("select count(*) from others where a[2] = 2 and j->>'a' = '1'"); n != 1 {
		t.Errorf("%d rows of text in typed columns, want 1", n)
	}
}

func shopAs(name string) arrow.Field { return field(name, arrow.BinaryTypes.String) }

// Publishers of the same outputs race, as after a takeover, while the server restarts.
func TestRivals(t *testing.T) {
	p := servertest.StartPostgres(t)
	db := p.Database(t)
	db.Exec("create table totals (shop text, cents bigint)", createOutputs("public"))
	rec := rows(t, `[{"shop":"a","cents":1},{"shop":"b","cents":2}]`, shopField, centsField)
	const outputs = 150
	retry := time.NewTicker(2 * time.Millisecond) // limits the rate of retries
	defer retry.Stop()
	var published atomic.Uint64
	var all sync.WaitGroup
	for range 3 {
		all.Go(func() {
			s := &Sink{URL: db.URL, Table: "totals"}
			for n := uint64(1); n <= outputs; n++ {
				for s.Publish(t.Context(), connectors.NewOutput(output(n), rec)) != nil {
					<-retry.C
				}
				published.Add(1)
			}
		})
	}
	for i := range uint64(2) {
		tier.Wait(t, "more outputs", func() bool { return published.Load() > 20+100*i })
		p.Stop()
		if err := p.Resume(); err != nil {
			t.Fatal(err)
		}
	}
	all.Wait()
	if n := db.Int("select count(*) from totals"); n != 2*outputs {
		t.Errorf("the table has %d rows, want %d", n, 2*outputs)
	}
}

// A publisher that stops in the middle of its transaction loses it to the next owner of the range.
func TestFrozenPublisher(t *testing.T) {
	db := server.Get(t).Database(t)
	db.Exec("create table totals (shop text, cents bigint)", createOutputs("public"))
	frozen, owner := &Sink{URL: db.URL, Table: "totals"}, &Sink{URL: db.URL, Table: "totals"}
	owner.lockTimeout = 100 * time.Millisecond
	w, err := openWriter(t, frozen)
	if err != nil {
		t.Fatal(err)
	}
	tx, err := w.claim(t.Context(), output(1), time.Second)
	if err != nil || tx == nil {
		t.Fatalf("claim: transaction %v, error %v", tx, err)
	}
	rec := rows(t, `[{"shop":"a","cents":1}]`, shopField, centsField)
	publish(t, owner, 1, rec)
	r, err := array.NewRecordReader(rec.Schema(), []arrow.RecordBatch{rec})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Release()
	columns, op := frozen.bind(w.table, r.Schema())
	if err := frozen.write(t.Context(), w, tx, connectors.Output{ID: output(1)}, &copyEncoder{rows: r, columns: columns, op: op}, 0); err == nil {
		t.Error("the frozen publisher still writes")
	}
	closeNow(w.Conn)
	publish(t, frozen, 1, rec)
	if n := db.Int("select count(*) from totals"); n != 1 {
		t.Errorf("the table has %d rows, want 1", n)
	}
}

// Each missing thing is named together with the SQL that adds it, and that SQL works.
func TestCheckNamesTheRemedy(t *testing.T) {
	p := server.Get(t)
	db := p.Database(t)
	rec := rows(t, `[{"shop":"a","cents":1}]`, shopField, centsField)
	s := &Sink{URL: db.URL, Table: "sales.Totals", Key: []string{"shop"}}
	problem := func(s *Sink) string {
		_, err := s.Inspect(t.Context(), connectors.InspectRequest{Schema: rec.Schema()})
		if err == nil {
			return ""
		}
		if sabot.KindOf(err) != sabot.Invalid {
			t.Errorf("kind %s, want %s: %v", sabot.KindOf(err), sabot.Invalid, err)
		}
		return err.Error()
	}
	sql := func(text string) string {
		_, after, _ := strings.Cut(text, ":\n\n")
		return after
	}
	db.Exec("create schema sales", "create role writer login", "grant usage on schema sales to writer")
	text := problem(s)
	for _, want := range []string{`table sales.Totals does not exist in postgres://127.0.0.1:`, `create table sales."Totals" (`,
		"create table sales.sabot_outputs (", "create = true"} {
		if !strings.Contains(text, want) {
			t.Errorf("the error does not contain %q:\n%s", want, text)
		}
	}
	db.Exec(strings.Split(sql(text), ";")[:2]...)
	if text := problem(s); text != "" {
		t.Errorf("after running the SQL: %s", text)
	}
	publish(t, s, 1, rec)

	s.URL = strings.Replace(db.URL, "postgres@", "writer@", 1)
	if text = problem(s); !strings.Contains(text, "user writer lacks permission to select, insert, update on table sales.sabot_outputs") {
		t.Errorf("missing permissions: %s", text)
	}
	db.Exec(strings.Split(strings.TrimSuffix(sql(text), ";\n"), ";")...)
	if text := problem(s); text != "" {
		t.Errorf("after granting the permissions: %s", text)
	}

	db.Exec("create table old (shop text, cents timestamptz, at date not null)", createOutputs("public"))
	old := &Sink{URL: db.URL, Table: "old", Key: []string{"shop"}}
	text = problem(old)
	for _, want := range []string{`column "cents" of table old is timestamp with time zone, which cannot hold the rows' bigint`,
		"alter table public.old alter column at drop not null", "create unique index on public.old (shop)",
		"alter table public.old alter column shop set not null"} {
		if !strings.Contains(text, want) {
			t.Errorf("the error does not contain %q:\n%s", want, text)
		}
	}

	own := rows(t, `[{"shop":"a","_sabot_row":1}]`, shopField, field(numberColumn, arrow.PrimitiveTypes.Int64))
	if _, err := old.Inspect(t.Context(), connectors.InspectRequest{Schema: own.Schema()}); err == nil || !strings.Contains(err.Error(), "rename the column") {
		t.Errorf("rows with a column of the connector: %v", err)
	}
}

// Passwords appear neither in errors nor in printed values.
func TestSecrets(t *testing.T) {
	for _, url := range []string{"postgres://me:hidden@127.0.0.1:1/x", "postgres://me:hidden@127.0.0.1:port/x",
		"postgres://me:1/hidden@127.0.0.1:1/x", "postgres://me:a@hidden@127.0.0.1:1/x",
		"host=127.0.0.1 port=1 password=hidden", "host=127.0.0.1 port=x password=hidden"} {
		s := &Sink{URL: url, Table: "t"}
		_, err := s.Inspect(t.Context(), connectors.InspectRequest{Schema: arrow.NewSchema([]arrow.Field{shopField}, nil)})
		if text := fmt.Sprintf("%v %v %+v %#v", err, s, s, s); err == nil || strings.Contains(text, "hidden") {
			t.Errorf("%s", text)
		}
	}
}

// openWriter returns a connection of a sink that is not in its pool.
func openWriter(t *testing.T, s *Sink) (*writer, error) {
	w, err := s.connect(t.Context())
	if err != nil {
		return nil, err
	}
	return w, s.loadTable(t.Context(), w, nil)
}
