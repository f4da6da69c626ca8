package postgres

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

func TestMirrorSinkConforms(t *testing.T) {
	db := server.Get(t).Database(t)
	db.Exec("create extension ltree", `create type stage as enum ('new')`)
	tableAt := func(location string) string { return quoteTable(strings.SplitN(location, " ", 3)[2]) }
	conntest.Mirror(t, conntest.MirrorDestination{
		Open: func() connectors.MirrorSink { return &Sink{URL: db.URL, Table: "{schema}_copy.{table}"} },
		Read: func(t *testing.T, location string, columns []arrow.Field) []map[string]string {
			return readColumns(t, db.URL, tableAt(location), columns)
		},
		Drop:       func(t *testing.T, location string) { db.For(t).Exec("drop table " + tableAt(location)) },
		Refuses:    func(_ arrow.DataType, value string) bool { return strings.Contains(value, "\x00") },
		BadColumns: [][]string{{"xmin"}, {numberColumn}, {strings.Repeat("ü", 32)}},
	})
}

func readColumns(t *testing.T, url, table string, columns []arrow.Field) []map[string]string {
	db, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close(t.Context())
	var pairs []string
	for _, f := range columns {
		format := "(%[1]s, case when %[2]s is not null then concat(%[2]s) end)"
		if f.Type.ID() == arrow.BINARY {
			format = "(%s, encode(%s, 'base64'))"
		} else if types.IsNested(f.Type) {
			format = "(%s, to_json(%s)::text)"
		}
		pairs = append(pairs, fmt.Sprintf(format, literal(f.Name), "t."+identifier(f.Name)))
	}
	rows, _ := db.Query(t.Context(), fmt.Sprintf(`select (select json_object_agg(k, v) from (values %s) x(k, v)
		where v is not null) from %s t`, strings.Join(pairs, ", "), table))
	found, err := pgx.CollectRows(rows, pgx.RowTo[map[string]string])
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func mirrorOf(t *testing.T, options *Sink, table string, key ...string) *Sink {
	target := connectors.MirrorTarget{Name: connectors.TableName{Schema: "public", Table: table}, Key: key}
	m := options.Mirroring(target).(*Sink)
	t.Cleanup(func() { m.Close() })
	return m
}

func publishMirrored(t *testing.T, m *Sink, number uint64, rec arrow.RecordBatch) error {
	id := output(number)
	id.Sink = m.Table
	if refused, err := m.Refused(t.Context(), rec); len(refused) > 0 || err != nil {
		return fmt.Errorf("refused %v, error %v", refused, err)
	}
	return m.Publish(t.Context(), connectors.NewOutput(id, rec))
}

func expectRefusal(t *testing.T, err error, text string) {
	t.Helper()
	if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), text) {
		t.Errorf("the error is %v, want one of kind Invalid with %q", err, text)
	}
}

func expectRows(t *testing.T, db *servertest.Database, query string, want ...string) {
	t.Helper()
	if got := db.Rows(query); !slices.Equal(got, want) {
		t.Errorf("%s returns %q, want %q", query, got, want)
	}
}

func TestMirrorSinksShareConnections(t *testing.T) {
	db := server.Get(t).Database(t)
	options := &Sink{URL: db.URL, Table: "copy.{table}"}
	rec := rows(t, `[{"_op":"truncate"},{"_op":"insert","shop":"a","tags":["x"]}]`, opField, shopField,
		field("tags", types.ListOf(types.String)))
	var all sync.WaitGroup
	for i := range 20 {
		m := mirrorOf(t, options, fmt.Sprint("t", i), "shop")
		all.Go(func() {
			if err := publishMirrored(t, m, 1, rec); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	const sessions = `select count(*) from pg_stat_activity
		where datname = current_database() and application_name = 'sabot'`
	if n := db.Int(sessions); n > publisherConnections+otherConnections {
		t.Errorf("the sinks have %d connections", n)
	}
	expectRows(t, db, "select count(*) from pg_class where relpersistence = 't'", "0")
}

func TestMirrorSinkInExistingTable(t *testing.T) {
	db := server.Get(t).Database(t)
	db.Exec(`create table totals (id int primary key, shop varchar(1) not null, cents int,
		copied boolean not null default true)`, "create view report as select cents from totals")
	m := mirrorOf(t, &Sink{URL: db.URL, Table: "{table}"}, "totals", "shop")
	rec := rows(t, `[{"_op":"insert","shop":"north","cents":1}]`, opField, shopField, centsField)
	_, err := m.Inspect(t.Context(), connectors.InspectRequest{Schema: rec.Schema()})
	expectRefusal(t, err, "drop the views")
	expectRefusal(t, publishMirrored(t, m, 1, rec), "view")
	expectRefusal(t, publishMirrored(t, m, 1, rec), "Do not run it yourself")

	db.Exec("drop view report")
	if err := publishMirrored(t, m, 1, rec); err != nil {
		t.Fatal(err)
	}
	expectRows(t, db, "select id is null, shop, cents, copied::text from totals", "t,north,1,true")
	retyped := rows(t, `[{"_op":"insert","shop":"south","cents":"x"}]`, opField, shopField,
		field("cents", types.String))
	expectRefusal(t, publishMirrored(t, m, 2, retyped), `column "cents" has changed its type`)
	db.Exec("alter table totals drop column cents")
	expectRefusal(t, publishMirrored(t, m, 2, rec), `column "cents" has been dropped`)
}

func TestMirrorDoesNotReadItsDestination(t *testing.T) {
	db, other := server.Get(t).Database(t), server.Get(t).Database(t)
	check := func(from, table string) error {
		input := &connectors.MirrorInput{Database: Database{URL: from},
			Matches: func(name connectors.TableName) bool { return name.Schema == "public" }}
		_, err := mirrorOf(t, &Sink{URL: db.URL, Table: table}, "totals", "shop").Inspect(t.Context(),
			connectors.InspectRequest{Schema: arrow.NewSchema([]arrow.Field{opField, shopField}, nil), Mirror: input})
		return err
	}
	expectRefusal(t, check(db.URL, "{schema}.{table}"), "its own destination")
	expectRefusal(t, check(db.URL, "copy_{table}"), "its own destination")
	for from, table := range map[string]string{db.URL: "copy.{table}", other.URL: "{schema}.{table}"} {
		if err := check(from, table); err != nil {
			t.Error(err)
		}
	}
}
