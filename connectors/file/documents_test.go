package file_test

import (
	"bytes"
	"compress/gzip"
	"testing"

	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/file"
)

func gzipMember(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	w.Write([]byte(text))
	w.Close()
	return b.String()
}

func TestDocumentsConform(t *testing.T) {
	for name, c := range map[string]struct{ records, text string }{
		"array":    {"", "\xef\xbb\xbf[\r\n {\"a\": 1},\r\n {\"a\": 2},\r\n {\"a\": 3}\r\n]\r\n"},
		"lines":    {"", "{\"a\":1}\n{\"a\":2}{\"a\":3}\n"},
		"records":  {"d.r", `{"d":{"r":[{"a":1},{"a":2}],"n":2}} {"d":{"r":[{"a":3}]}}`},
		"Firehose": {"", gzipMember(gzipMember(`{"a":1}`) + gzipMember(`{"a":2}{"a":3}`))},
	} {
		t.Run(name, func(t *testing.T) {
			s := file.Source{URL: write(t, "in", []byte(c.text)), Format: file.JSON, Records: c.records}
			conntest.Source(t, opener(s), table(t, cols("a:int"), row{1}, row{2}, row{3}))
		})
	}
}

func TestBadElements(t *testing.T) {
	path := write(t, "in.json", []byte("{\"R\":[{\"a\":1},{\"a\":x},\n{\"a\":true},{\"a\":4}]}\n{}"))
	checkRead(t, file.Source{URL: path, Records: "R", Schema: cols("a:int")}, []string{"1", "4"}, []badRecord{
		{"line 1, byte 14", `{"a":x}`, "not valid JSON"},
		{"line 2, byte 23", `{"a":true}`, "not a valid bigint"},
		{"line 3, byte 44", `{}`, `no array "R"`},
	})
}

func TestLinesConform(t *testing.T) {
	s := file.Source{URL: write(t, "access.log", []byte("1%\r2%\n\n\"a\",\xff\r\nlast")), Format: file.Lines}
	conntest.Source(t, opener(s), table(t, cols("line:text"), row{"1%\r2%"}, row{""}, row{"\"a\",\uFFFD"}, row{"last"}))
}
