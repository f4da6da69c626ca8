package queries_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/sql/session"
)

func csvOf(t *testing.T, s *session.Session, script string) string {
	t.Helper()
	var out strings.Builder
	if err := s.Run(t.Context(), "test.sql", script, session.CSV(&out)); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestFilesAreReadAndWrittenOnce(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("FOLDER", "out")
	db := session.Open(session.Options{Variables: map[string]string{"FIRST": "a"}})
	got := csvOf(t, db.Session(), `
		copy (select i, i * 2 twice from generate_series(1, 3) i order by 1 desc) to '${FIRST}.csv';
		create table a (i int, half as i / 2.0::float8, twice text) with (connector = 'file', url = '*.csv', watch = '1s');
		create table b with (connector = 'file', url = '${FOLDER}', format = 'parquet');
		insert into b select half, twice || '!' t from a;
		select * from '${FOLDER}/*.parquet' order by 1`)
	if want := "half,t\n0.5,2!\n1,4!\n1.5,6!\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if text, _ := os.ReadFile("a.csv"); string(text) != "i,twice\n3,6\n2,4\n1,2\n" {
		t.Errorf("COPY wrote %q", text)
	}
}

func TestNamesFromJSONAreKept(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("a.jsonl", []byte(`{"eventType": 1, "repo": {"fullName": "x"}, "": 2}`), 0o644); err != nil {
		t.Fatal(err)
	}
	s := session.Open(session.Options{}).Session()
	if got := csvOf(t, s, "select eventtype, repo.fullname from 'a.jsonl'"); got != "eventType,fullName\n1,x\n" {
		t.Errorf("got %q", got)
	}
	if got := csvOf(t, s, "select n from 'a.jsonl' t(a, b, n)"); got != "n\n2\n" {
		t.Errorf("the column without a name has %q", got)
	}
}

func TestExplainWarnsOfStateWithoutLimit(t *testing.T) {
	s := session.Open(session.Options{}).Session()
	csvOf(t, s, `create table bid (watermark for dateTime as dateTime - interval '4 seconds')
		with (connector = 'nexmark', table = 'bid')`)
	for query, warns := range map[string]bool{
		"select auction, count(*) from bid group by 1": true,
		"select count(*) from bid":                     false,
		"select auction, window_end, count(*) from tumble(bid, interval '1 minute') group by 1, 2": false,
	} {
		got := csvOf(t, s, "explain "+query)
		if !strings.Contains(got, "keeps ") || strings.Contains(got, "can grow forever") != warns {
			t.Errorf("%s:\n%s", query, got)
		}
	}
}

func TestOnlyAJobFollowsFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	_, err := askBucket(t, nil, `copy (select 1 a) to 'a.csv';
		create table a with (connector = 'file', url = '*.csv', watch = '1s');
		create materialized view v as table a`)
	if !strings.Contains(fmt.Sprint(err), "only a job can follow") {
		t.Errorf("got the error %v, want a refusal", err)
	}
}

func TestDeclaredColumns(t *testing.T) {
	t.Chdir(t.TempDir())
	const row = `select 1 "userId", 1.005 "Price", array[x] "lineItems" from (select 2 "itemNo", 2.35 "unitPrice") x`
	for _, format := range []string{"jsonl", "parquet", "avro", "csv"} {
		columns := ", lineitems struct(itemno int, unitprice numeric(4, 2))[]"
		want := `,"[{""itemno"": 2, ""unitprice"": 2.35}]"`
		if format == "csv" { // its nested values are parsed as text
			columns, want = ", lineitems text", ""
		}
		got, err := askBucket(t, nil, fmt.Sprintf(`copy (%s) to 'a.%s';
			create table a (userid int, price numeric(4, 2)%s) with (connector = 'file', url = 'a.%[2]s');
			select userid, price, to_jsonb(lineitems) from a where userid = 1`, row, format, columns))
		if !strings.Contains(got, " 1,1.01"+want) || err != nil {
			t.Errorf("%s: got %q and the error %v", format, got, err)
		}
	}
	for _, c := range []struct{ columns, record, want string }{
		{"id int", `{"ID": 1, "Id": 2, "id": 3}`, "id 3"},
		{"id int", `{"ID": 1, "ID": 2}`, "id 1"},
		{"id int", `{"ID": 1, "Id": 2}`, `matches both "ID" and "Id"`},
		{`"id" int, n int`, `{"ID": 1, "N": 2}`, "id,n ,2"},
		{`id int, "ID" int`, `{"ID": 1}`, "id,ID ,1"},
		{"n numeric(3, 2)", `{"n": 9.995}`, "is not a valid"},
		{"id int, n int not null", `{"id": 1}`, `"n" cannot be null`},
		{"s varchar(2), u varchar(2)", `{"s": "ab"}`, "s,u ab,"},
		{"s varchar(2)", `{"s": "abc"}`, "too long for varchar(2)"},
	} {
		if err := os.WriteFile("b.jsonl", []byte(c.record+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := askBucket(t, nil, "create table b ("+c.columns+") with (connector = 'file', url = 'b.jsonl'); table b")
		if !strings.Contains(fmt.Sprint(got, err), c.want) {
			t.Errorf("%s from %s: got %q and the error %v, want %q", c.columns, c.record, got, err, c.want)
		}
	}
	for values, want := range map[string]string{"(null)": "cannot be null", "('abc')": "too long", "('ab')": "<nil>"} {
		_, err := askBucket(t, nil, "create table o (s varchar(2) not null) with (connector = 'file', url = 'o');"+
			"insert into o values "+values)
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("insert %s: got the error %v, want %q", values, err, want)
		}
	}
}
