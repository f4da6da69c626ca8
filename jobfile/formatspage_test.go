package jobfile

import (
	"bytes"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/array"
	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/formats"
)

var codeBlock = regexp.MustCompile("(?s)```(\\w+)\n(.*?)```\n")

// TestFormatsPage reads every format on the page about formats. Where messages and rows follow, it
// decodes the messages and compares the rows.
func TestFormatsPage(t *testing.T) {
	page, err := os.ReadFile("../docs/connectors/formats.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := codeBlock.FindAllStringSubmatch(string(page), -1)
	decoded := 0
	for i, b := range blocks {
		if b[1] != "yaml" {
			continue
		}
		var doc yaml.Node
		if err := yaml.Unmarshal([]byte(b[2]), &doc); err != nil {
			t.Fatal(err)
		}
		r := reader{file: "formats.md", job: sabot.NewJob("job")}
		es := r.entries(doc.Content[0], "the example", "format", "columns")
		format := r.value(find(es, "format"), "format").Format()
		if format == nil {
			_, err := r.job.Plan()
			t.Errorf("%s\n%v", b[2], err)
			continue
		}
		if columns := find(es, "columns"); columns != nil {
			topic := formats.Topic{Columns: r.value(columns, "columns").Columns()}
			if got := printed(t, format, topic, blocks[i+1][2]); got != blocks[i+2][2] {
				t.Errorf("the messages of\n%sbecome\n%s, not\n%s", b[2], got, blocks[i+2][2])
			}
			decoded++
		}
	}
	if len(blocks) < 10 || decoded < 3 {
		t.Errorf("the page has %d examples, of which %d have messages", len(blocks), decoded)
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
