package scaffold

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/cli/survey"
	"github.com/sabot-stream/sabot/sqljob/jobtest"
)

// listed returns a table from a string such as "app.t id:int64 name:string". The first columns are
// its key.
func listed(t *testing.T, keys int, rows int64, text string) connectors.ListedTable {
	words := strings.Fields(text)
	var fields []arrow.Field
	var key []string
	for i, word := range words[1:] {
		name, typeName, _ := strings.Cut(word, ":")
		typ := types.Named(typeName)
		if typ == nil {
			t.Fatalf("there is no type %s", typeName)
		}
		fields = append(fields, arrow.Field{Name: name, Type: typ, Nullable: true})
		if i < keys {
			key = append(key, name)
		}
	}
	schema, table, _ := strings.Cut(words[0], ".")
	return connectors.ListedTable{Name: connectors.TableName{Schema: schema, Table: table}, Rows: rows,
		Schema: connectors.ChangeSchema(fields, key), Splits: []connectors.Split{{ID: "t"}}}
}

// The test of a new project passes for any database.
func TestProjectsWithAMirror(t *testing.T) {
	type tables = []connectors.ListedTable
	unreadable := listed(t, 1, 0, "public.shapes id:int64")
	unreadable.Unreadable = map[string]string{"area": "it is generated\nby a function"}
	for name, c := range map[string]struct {
		tables     tables
		has, lacks []string // in job.sql
	}{
		"shop": {
			tables: tables{
				listed(t, 1, 9e6, "public.events id:int64 kind:string amount:int32"),
				listed(t, 0, 0, "public.log line:string"),
				listed(t, 1, 500, "public.orders id:uuid status:string total:decimal(10,2)"),
				listed(t, 1, 0, "public.sessions token:string user_id:int64"),
				unreadable,
				listed(t, 1, 900, "public.users id:int64 passwordHash:string has_password:bool api_key:string "+
					"token_count:int32 country:string"),
			},
			has: []string{"SELECT status, count(*) AS row_count, sum(total) AS sum\nFROM shop.orders\n",
				"'public.sessions',", `'public.users."passwordHash"',`, "'public.users.api_key' --",
				"'public.shapes.area', -- cannot be read"},
			lacks: []string{"has_password", "token_count"},
		},
		"my-app": {
			tables: tables{listed(t, 2, 0, "App.Order day:date user:string Paid:bool price:float64")},
			has:    []string{`ARRAY['"App".*']`, `FROM my_app."Order"`, `GROUP BY "Paid"`},
		},
		"2": {
			tables: tables{listed(t, 1, 0, "a.t id:int32"), listed(t, 1, 1, "b.t id:int16 sum:bool")},
			has:    []string{"SELECT count(*) AS row_count\nFROM db_2.b.t;"},
		},
		"select": {
			tables: tables{listed(t, 1, 0, "public.it's id:int64 ${secret}_token:string")},
			has:    []string{`CREATE MIRROR "select"`, ".$*{secret}_token"},
			lacks:  []string{"VIEW", "${secret}"},
		},
		"empty": {lacks: []string{"WITH", "VIEW"}},
	} {
		t.Run(name, func(t *testing.T) {
			server := survey.Server{Connector: "postgres", Variable: "PGURL", HasSlot: true}
			s, err := survey.Listing(server, postgres.Database{}, c.tables)
			if err != nil {
				t.Fatal(err)
			}
			if name == "shop" && (len(s.SetAside) != 0 || len(s.Tables) != 5) {
				t.Errorf("the survey has %d tables, and sets aside %v", len(s.Tables), s.SetAside)
			}
			dir := filepath.Join(t.TempDir(), name)
			if _, err := WriteMirror(dir, Origin{}, s, MirrorOptions{HasLake: true}); err != nil {
				t.Fatal(err)
			}
			job := jobtest.Job{File: "job.sql", Text: read(t, dir, "job.sql")}
			for _, want := range c.has {
				if !strings.Contains(job.Text, want) {
					t.Errorf("job.sql lacks %s:\n%s", want, job.Text)
				}
			}
			for _, unwanted := range c.lacks {
				if strings.Contains(job.Text, unwanted) {
					t.Errorf("job.sql has %s:\n%s", unwanted, job.Text)
				}
			}
			job.Connectors = all.Connectors()
			if passed, err := job.Test(t.Context(), filepath.Join(dir, "job.slt"), t.Output()); !passed {
				t.Errorf("the test fails: %v\n%s\n%s", err, job.Text, read(t, dir, "job.slt"))
			}
		})
	}
}
