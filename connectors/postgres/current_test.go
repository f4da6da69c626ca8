package postgres

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// readCurrent returns the sorted values of a table's first column, as a one-off query reads them. After each
// chunk, it stops unless proceed is nil or returns true.
func readCurrent(ctx context.Context, s Source, req connectors.OpenRequest, proceed func() bool) (
	values []string, err error) {
	ctx, source := dryrun.With(ctx, nil), s.Current().Source
	if req.Schema, _, err = source.Describe(ctx, connectors.DescribeRequest{}); err != nil {
		return nil, err
	}
	isKey := func(f arrow.Field) bool { return f.Name == "k" } // A query need not select the key.
	req.Schema = arrow.NewSchema(slices.DeleteFunc(req.Schema.Fields(), isKey), nil)
	r, err := source.Open(ctx, req)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	for {
		c, err := r.Read(ctx)
		if err == io.EOF {
			return slices.Sorted(slices.Values(values)), nil
		} else if err != nil {
			return nil, err
		}
		if c.Rows != nil {
			for i := range int(c.Rows.NumRows()) {
				values = append(values, strings.Clone(c.Rows.Column(0).ValueStr(i)))
			}
			c.Rows.Release()
		}
		if proceed != nil && !proceed() {
			return values, nil
		}
	}
}

// keyBatch returns OpenRequest.Keys for the columns of a table that follow its first one.
func keyBatch(t *testing.T, s Source, keys [][]string) arrow.RecordBatch {
	described, _, err := s.Current().Source.Describe(dryrun.With(t.Context(), nil), connectors.DescribeRequest{})
	if err != nil {
		t.Fatal(err)
	}
	schema := batch.NormalizeSchema(arrow.NewSchema(described.Fields()[1:1+len(keys[0])], nil))
	b := batch.NewBuilder(schema)
	for _, key := range keys {
		for i, text := range key {
			value, ok := types.Parse(schema.Field(i).Type, text)
			if !ok {
				t.Fatalf("%q is not a value of %s", text, schema.Field(i))
			}
			b.Append(i, value)
		}
	}
	return array.NewRecordBatch(schema, b.Build(), int64(len(keys)))
}

func TestQueryByKeyReadsOnlyTheseRows(t *testing.T) {
	t.Parallel()
	db := server.Get(t).Database(t)
	db.Exec("create extension citext; create type mood as enum ('sad', 'glad'); create domain code as int check (value > 0)")
	for _, c := range []struct {
		column, first, second string
		keys                  []string
		want                  string
	}{
		{"int", "7", "8", []string{"7", "9"}, "1"},
		{"code", "7", "8", []string{"-1", "8"}, "2"},
		{"text", `'a''"\,{'`, "'NULL'", []string{`a'"\,{`, "x\x00"}, "1"},
		{"varchar(4)", "'a'", "'NULL'", []string{"NULL", "too long"}, "2"},
		{"char(3)", "'a'", "'b'", []string{"a"}, "1"},
		{"citext", "'Ann'", "'Bob'", []string{"aNN"}, "1"},
		{"mood", "'sad'", "'glad'", []string{"glad"}, "2"},
		{"uuid", "md5('')::uuid", "md5('a')::uuid", []string{"d41d8cd9-8f00-b204-e980-0998ecf8427e"}, "1"},
		{"numeric", "1.50", "2", []string{"1.5"}, "1"},
		{"numeric(5, 2)", "1.5", "2", []string{"2"}, "2"},
		{"real", "0.1", "'NaN'", []string{"0.1"}, "1"},
		{"bytea", `'\x00'`, "'ab'", []string{"YWI="}, "2"},
		{"timestamptz", "'2026-03-01 12:00+09'", "'infinity'", []string{"2026-03-01 03:00:00+00"}, "1"},
		{"money", "1", "2", []string{"1"}, "1 2"}, // Sabot does not know its equality.
	} {
		db.Exec("create table t (n int, k "+c.column+" primary key)",
			"insert into t values (1, "+c.first+"), (2, "+c.second+")")
		s := Source{URL: db.URL, Table: "t"}
		req := connectors.OpenRequest{Keys: keyBatch(t, s, slices.Collect(slices.Chunk(c.keys, 1)))}
		if got, err := readCurrent(t.Context(), s, req, nil); err != nil || strings.Join(got, " ") != c.want {
			t.Errorf("a key of type %s selects the rows %q, want %s; the error is %v", c.column, got, c.want, err)
		}
		db.Exec("drop table t")
	}
}

func TestQueryByKeyUsesTheIndex(t *testing.T) {
	t.Parallel()
	db := server.Get(t).Database(t)
	db.Exec("create table t (n int, shop text, id bigint, primary key (shop, id))",
		"insert into t select i, i / 10, i % 10 from generate_series(1, 5000) i", "analyze t")
	s := Source{URL: db.URL, Table: "t"}
	for want, key := range map[string][]string{"73": {"7", "3"}, "1 2 3 4 5 6 7 8 9": {"0"}} {
		got, err := readCurrent(t.Context(), s, connectors.OpenRequest{Keys: keyBatch(t, s, [][]string{key})}, nil)
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("the key %q selects the rows %q, want %s; the error is %v", key, got, want, err)
		}
	}
	const ofTable = " from pg_stat_user_tables where relname = 't'"
	tier.Wait(t, "the statistics", func() bool { return db.Int("select idx_tup_fetch + seq_tup_read"+ofTable) >= 10 })
	if n := db.Int("select seq_tup_read" + ofTable); n > 0 {
		t.Errorf("the server has scanned %d rows", n)
	}
}

func TestKeyThatTheDatabaseCannotEncodeIsNoError(t *testing.T) {
	t.Parallel()
	admin := server.Get(t).Database(t)
	name := admin.Name + "_latin"
	admin.Exec("create database " + name + " encoding 'latin1' locale 'C' template template0")
	db := server.Get(t).Open(t, name)
	db.Exec("create table t (n int, k text primary key); insert into t values (1, 'a')")
	s := Source{URL: db.URL, Table: "t"}
	got, err := readCurrent(t.Context(), s, connectors.OpenRequest{Keys: keyBatch(t, s, [][]string{{"a"}, {"日"}})}, nil)
	if err != nil || len(got) != 1 {
		t.Errorf("the rows are %q, and the error is %v", got, err)
	}
}

func TestStatementSeesOneState(t *testing.T) {
	t.Parallel()
	db := server.Get(t).Database(t)
	db.Exec(wideRows, "create table a as select 1 n; create table b as select 1 n")
	var statement connectors.SharedClients
	defer statement.Close()
	req := connectors.OpenRequest{Statement: statement.Of("")}
	if _, err := readCurrent(t.Context(), Source{URL: db.URL, Table: "t"}, req, func() bool { return false }); err != nil {
		t.Fatal(err)
	}
	// Neither the abandoned read nor the snapshot holds a lock.
	db.Exec("set lock_timeout = '1min'", "drop table t", "update a set n = 2; truncate b")

	alias := strings.Replace(db.URL, "127.0.0.1", "localhost", 1)
	for _, url := range []string{db.URL, alias} {
		if got, err := readCurrent(t.Context(), Source{URL: url, Table: "a"}, req, nil); err != nil || got[0] != "1" {
			t.Errorf("a later read returns %q and the error %v, want the row from before the update", got, err)
		}
	}
	got, err := readCurrent(t.Context(), Source{URL: db.URL, Table: "b"}, req, nil)
	if !errors.Is(err, connectors.ErrGaveWay) {
		t.Errorf("a table that has been truncated since has the rows %q and the error %v, want ErrGaveWay", got, err)
	}
}

// The server resolves names, partitions and views with its latest catalog, even in an older snapshot.
func TestStatementFailsAfterAMigrationThatItsSnapshotMisses(t *testing.T) {
	t.Parallel()
	db := server.Get(t).Database(t)
	const tables = `create schema live; create schema staged;
		create table live.plain as select 1 n, 0 next; create table staged.plain (n int);
		create table live.parted (n int) partition by list (n);
		create table live.one partition of live.parted for values in (1); insert into live.one values (1);
		create table live.two as select 2 n;
		create view live.viewed as select n from live.plain; create view live.nested as table live.viewed`
	for _, c := range []struct {
		table, migration string
		survives         bool
	}{
		{"plain", "alter table live.plain rename to old; alter table staged.plain set schema live", false},
		{"plain", "alter schema live rename to old; alter schema staged rename to live", false},
		{"plain", "alter table live.plain rename n to old; alter table live.plain rename next to n", false},
		{"parted", "alter table live.parted detach partition live.one", false},
		{"parted", "drop table live.one", false},
		{"parted", "alter table live.parted attach partition live.two for values in (2)", false},
		{"nested", "truncate live.plain", false},
		{"plain", "alter table live.plain add more int, drop next; create index on live.plain (n)", true},
		{"parted", "truncate live.two", true},
		{"nested", "update live.plain set n = 2", true},
	} {
		db.Exec("drop schema if exists live, staged, old cascade", tables)
		var statement connectors.SharedClients
		req := connectors.OpenRequest{Statement: statement.Of("")}
		if _, err := readCurrent(t.Context(), Source{URL: db.URL, Table: "live.two"}, req, nil); err != nil {
			t.Fatal(err)
		}
		db.Exec(c.migration)
		got, err := readCurrent(t.Context(), Source{URL: db.URL, Table: "live." + c.table}, req, nil)
		statement.Close()
		if c.survives && (err != nil || !slices.Equal(got, []string{"1"})) {
			t.Errorf("after %q, the rows are %q and the error is %v, want the earlier row", c.migration, got, err)
		} else if !c.survives && !errors.Is(err, connectors.ErrGaveWay) {
			t.Errorf("after %q, the rows are %q and the error is %v, want ErrGaveWay", c.migration, got, err)
		}
	}
}

func TestQueryNeedsOnlyThePrivilegeToSelect(t *testing.T) {
	t.Parallel()
	h := newHostile(t, server.Get(t))
	h.Exec("create table t (n int, k int primary key); insert into t values (1, 2)",
		"create view plain as table t")
	url := h.as("reader", "grant select on t, plain to USER")
	for _, name := range []string{"t", "plain"} {
		if got, err := readCurrent(t.Context(), Source{URL: url, Table: name}, connectors.OpenRequest{}, nil); len(got) != 1 {
			t.Errorf("%s has the rows %q, and the error is %v", name, got, err)
		}
	}
}
