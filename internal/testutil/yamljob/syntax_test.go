package yamljob_test

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/internal/testutil/yamljob"
)

// Text that is not valid YAML gives the line of the mistake and a way to correct it.
func TestSyntaxErrorsNameTheirLine(t *testing.T) {
	const head = "job: j\nsources:\n  a: {file: a.csv}\n"
	for text, want := range map[string]string{
		head + "operators:\n  f:\n    from: a\n   filter: x > 1\nsinks: {}": "j.yaml:7: did not find expected key: indent the line like",
		head + "operators:\n  f:\n    from: a\n      filter: x > 1":         "j.yaml:7: mapping values are not allowed in this context: indent",
		head + " operators: {}": "j.yaml:4: did not find expected key: indent the line like",
		head + "operators: {}}": "j.yaml:4: did not find expected key: indent the line like its siblings, and close as many braces",
		head + "operators:\n  f: {from: a, filter: x = ${limit}}\nsinks: {}": `j.yaml:5: did not find expected ',' or '}': between { and }, a value with ${...} needs quotes`,
		head + "operators:\n  f: {from: a\nsinks: {}":                        "j.yaml:5: did not find expected ',' or '}': close each {",
		head + "operators:\n  f: {from: a, filter: \"unit price\".a > 1}":    "j.yaml:5: did not find expected ',' or '}': put quotes around the whole value",
		head + "operators:\n  f:\n    filter: \"unit price\".a > 1":          "j.yaml:6: did not find expected key: put quotes around the whole value",
		head + "operators:\n  f: {from: \"a}\nsinks: {}":                     "found unexpected end of stream: a quote is not closed",
		"job: j\nsources:\n  a: {file: *.csv}":                               "j.yaml:3: did not find expected alphabetic or numeric character: put a value that begins with *",
		"job: j\n---\nsources:\n  a: {file: a.csv}\nsinks: {s: {from: a}}":   "a job file has one document: remove the line ---",
	} {
		if _, err := yamljob.Parse("j.yaml", []byte(text), nil, all.Connectors()...).Plan(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: error %v, want one with %q", text, err, want)
		}
	}
	if _, err := yamljob.Parse("j.yaml", []byte("---\n"+head+"sinks: {s: {from: a, stdout: {}}}"), nil, all.Connectors()...).Plan(); err != nil {
		t.Errorf("a file that begins with ---: %v", err)
	}
}
