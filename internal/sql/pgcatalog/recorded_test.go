package pgcatalog

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

var record = flag.Bool("record", false, "write the folder recorded from a server")

// From 10,000 on, OIDs differ between minor versions. The recording renumbers or omits them.
// It also omits the functions of pg_upgrade, to which a minor version may add.
var recordedQueries = map[string]string{
	"relations": `select case when oid < 10000 then oid::int8
			else 12000 + row_number() over (order by relnamespace, relname) end as oid,
			relnamespace::regnamespace as schema, relname as name, relkind as kind,
			(select string_agg(concat_ws(':', attname, case when typtype = 'd' then typbasetype
				when t.oid >= 10000 then 'record[]'::regtype::oid else t.oid end, attnotnull), ' ' order by attnum)
			from pg_attribute join pg_type t on t.oid = atttypid where attrelid = c.oid and attnum > 0) as columns
		from pg_class c where relkind in ('r', 'v') order by 2, 3`,
	"operators": `select oprname, concat_ws(' ', nullif(oprleft, 0), oprright) as operands from pg_operator order by oid`,
	"implicit_casts": `select castsource, casttarget from pg_cast where castcontext = 'i' and castsource <> casttarget
		order by 1, 2`,
	"keywords": `select * from pg_get_keywords() order by word collate "C"`,
	"pg_settings": `select name, unit, category, context, vartype from pg_settings
		where context in ('user', 'internal') and category <> 'Developer Options' order by name collate "C"`,
	"pg_proc": `select case when oid < 10000 then oid::int8
			else 14000 + row_number() over (partition by oid < 10000 order by proname, proargtypes) end as oid,
			proname, least(pronamespace, 13000) as pronamespace, prokind, proisstrict, proretset, provolatile,
			proparallel, pronargs, pronargdefaults, prorettype, proargtypes, proallargtypes, proargmodes, proargnames
		from pg_proc where proname !~ '^binary_upgrade_' order by 1`,
}

// recordedTables has the condition for the rows of each table that is recorded with all its
// columns.
var recordedTables = map[string]string{
	"pg_am":         "amname in ('heap', 'btree')",
	"pg_collation":  "oid < 10000",
	"pg_language":   "lanname = 'internal'",
	"pg_opclass":    "opcmethod = 403 and opcdefault",
	"pg_opfamily":   "opfmethod = 403",
	"pg_range":      "true",
	"pg_tablespace": "true",
	"pg_type":       "oid < 10000",
}

func TestRecorded(t *testing.T) {
	c, err := pgx.Connect(t.Context(), servertest.StartPostgres(t).URL("postgres"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close(t.Context())
	for name, query := range recordedQueries {
		compareRecording(t, c, name, query)
	}
	for name, condition := range recordedTables {
		var columns string // a regproc is recorded as types.Parse takes it
		err := c.QueryRow(t.Context(), `select string_agg(case when atttypid = 'regproc'::regtype
			then format('concat(%1$I::oid, '' '', %1$I) as %1$I', attname) else attname::text end, ', ' order by attnum)
			from pg_attribute where attrelid = $1::text::regclass and attnum > 0`, name).Scan(&columns)
		if err != nil {
			t.Fatal(err)
		}
		if name == "pg_type" {
			columns += ", format_type(oid, null) as sqlname"
		}
		compareRecording(t, c, name, fmt.Sprintf("select %s from %s where %s order by 1", columns, name, condition))
	}
}

func compareRecording(t *testing.T, c *pgx.Conn, name, query string) {
	t.Helper()
	var want bytes.Buffer
	if _, err := c.PgConn().CopyTo(t.Context(), &want, "copy ("+query+") to stdout (header)"); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	path := "recorded/" + name + ".tsv"
	if *record {
		if err := os.WriteFile(path, want.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(path)
	if diff := cmp.Diff(want.String(), string(got)); err != nil || diff != "" {
		t.Errorf("%s differs from the server: run this test with -record (%v)\n%s", path, err, diff)
	}
}

func TestCodeMatchesRecording(t *testing.T) {
	for name := range contents {
		if definitions()[name] == nil {
			t.Errorf("Postgres has no table %s", name)
		}
	}
	for name := range functions {
		if signatures()[name] == nil {
			t.Errorf("Postgres has no function %s", name)
		}
	}
}
