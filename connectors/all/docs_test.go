package all

import (
	"bytes"
	"io/fs"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/connectors/kafka"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/declared"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/released"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// codeBlock matches a fenced block. The groups are its language and its content.
var codeBlock = regexp.MustCompile("(?s)```(\\w+)[^\n]*\n(.*?)```\n")

// declaredTables parses a script, and returns its tables with connectors.
func declaredTables(t *testing.T, script string) (tables []*declared.Table) {
	t.Helper()
	statements, err := parser.ParseScript(script)
	if err != nil {
		t.Fatalf("%v\n%s", err, script)
	}
	for _, s := range statements {
		if create, ok := s.(*parser.CreateTable); ok && len(create.Options) > 0 {
			if err := declared.Substitute(script, create, os.LookupEnv); err != nil {
				t.Fatalf("%v\n%s", err, script)
			}
			table, err := declared.New(declared.ConnectorsOf(Connectors()), "", script, create)
			if err != nil {
				t.Fatalf("%v\n%s", err, script)
			}
			tables = append(tables, table)
		}
	}
	return tables
}

// Most examples of connectors need a server to run. This checks their syntax and their options.
func TestTablesInDocs(t *testing.T) {
	t.Setenv("PGURL", "postgres://sabot@localhost/shop")
	t.Setenv("MYSQL_URL", "mysql://sabot@localhost/shop")
	t.Setenv("table", "orders") // the parameter of an example
	t.Setenv("WAREHOUSE", "postgres://sabot@localhost/warehouse")
	pages, _ := fs.Glob(os.DirFS(tier.Root()), "docs/connectors/*.md")
	for _, guide := range []string{"write/chaining", "write/joins", "operate/lambda", "write/sqljobs"} {
		pages = append(pages, "docs/"+guide+".md")
	}
	count := 0
	for _, page := range pages {
		if page == "docs/connectors/writing.md" {
			continue // It has no fenced blocks.
		}
		released.Examples(t, page, blocksOf, func(t *testing.T, block string) {
			b := codeBlock.FindStringSubmatch(block)
			if b[1] != "sql" {
				return
			}
			for _, table := range declaredTables(t, b[2]) {
				count++
				_, err := table.Source()
				if strings.Contains(b[2], "INSERT INTO "+table.Name) {
					_, err = table.Sink()
				}
				if err != nil {
					t.Errorf("%s: %v\n%s", page, err, b[2])
				}
			}
		})
	}
	if count < 30 {
		t.Errorf("found only %d tables", count)
	}
}

// blocksOf returns the fenced blocks of a page, named by their numbers.
func blocksOf(page string) (blocks []released.Example) {
	for i, text := range codeBlock.FindAllString(page, -1) {
		blocks = append(blocks, released.Example{Name: strconv.Itoa(i + 1), Text: text})
	}
	return blocks
}

// Where messages and rows follow a table on the page about formats, the messages decode to the rows.
func TestFormatsPage(t *testing.T) {
	released.Examples(t, "docs/connectors/formats.md", released.Whole, decodeMessages)
}

func decodeMessages(t *testing.T, page string) {
	blocks := codeBlock.FindAllStringSubmatch(page, -1)
	decoded := 0
	for i, b := range blocks[:len(blocks)-2] {
		messages, rows := blocks[i+1], blocks[i+2]
		if b[1] != "sql" || messages[1] == "sql" || rows[1] != "text" {
			continue
		}
		s, err := declaredTables(t, b[2])[0].Source()
		if err != nil {
			t.Fatal(err)
		}
		got := printed(t, s.Input.(kafka.Source).Format, formats.Topic{Columns: s.Columns}, messages[2])
		if got != rows[2] {
			t.Errorf("the messages of\n%sbecome\n%s, not\n%s", b[2], got, rows[2])
		}
		decoded++
	}
	if decoded < 3 {
		t.Errorf("only %d examples have messages", decoded)
	}
}

// printed decodes a message of each line, and returns the rows as the sink stdout prints them.
func printed(t *testing.T, f formats.Format, topic formats.Topic, messages string) string {
	t.Helper()
	schema, err := f.Describe(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	d, err := f.NewDecoder(t.Context(), topic, formats.Columns(schema))
	if err != nil {
		t.Fatal(err)
	}
	to := batch.NewBuilder(schema)
	for m := range strings.Lines(messages) {
		if err := d.Decode(t.Context(), to, []byte(strings.TrimSuffix(m, "\n"))); err != nil {
			t.Fatalf("%s: %v", m, err)
		}
	}
	n := int64(to.Len())
	rows := array.NewRecordBatch(schema, to.Build(), n)
	defer rows.Release()
	var out bytes.Buffer
	if err := text.WriteJSONLines(&out, rows); err != nil {
		t.Fatal(err)
	}
	return out.String()
}
