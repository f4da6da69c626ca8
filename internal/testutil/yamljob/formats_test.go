package yamljob

import (
	"reflect"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/connectors/schemaformats"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/avro"
	"github.com/sabot-stream/sabot/formats/protobuf"
	"github.com/sabot-stream/sabot/formats/registry"
)

// formatOf reads a format from YAML, and returns the problems of the job.
func formatOf(t *testing.T, text string) (formats.Format, error) {
	t.Helper()
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
		t.Fatal(err)
	}
	r := reader{file: "job.yaml", job: sabot.NewJob("job")}
	var f formats.Format
	probe := option.Connector{Source: func(v option.Value) connectors.Source {
		f = v.Format()
		return nil
	}}
	probe.WithFormats(schemaformats.Formats()).Source(r.value(doc.Content[0], "format"))
	_, err := r.job.Plan()
	return f, err
}

func TestFormats(t *testing.T) {
	for text, want := range map[string]formats.Format{
		"json":                            formats.JSON{},
		"raw":                             formats.Raw{},
		`{csv: {comma: ";", null: [NA]}}`: formats.CSV{Comma: ';', Null: []string{"NA"}},
		"{protobuf: {descriptors: a.pb, message: shop.Order}}": protobuf.Format{Descriptors: "a.pb", Message: "shop.Order"},
		`{avro: {schema: '"string"'}}`:                         avro.Format{Schema: `"string"`},
		"{avro: {registry: 'http://a:1', create: true}}": avro.Format{
			Registry: &registry.Client{URL: "http://a:1"}, Create: true},
		"{avro: {registry: {url: 'http://a:1', user: me, password_file: /x}, subject: s}}": avro.Format{
			Registry: &registry.Client{URL: "http://a:1", User: "me", PasswordFile: "/x"}, Subject: "s"},
	} {
		if got, _ := formatOf(t, text); !reflect.DeepEqual(got, want) {
			t.Errorf("%s is %#v, want %#v", text, got, want)
		}
	}
}

func TestFormatProblems(t *testing.T) {
	for text, want := range map[string]string{
		"xml":                              `unknown format "xml"; use one of avro, binary, csv, json, lines, protobuf, raw`,
		"avro":                             "avro needs either a schema registry, a schema or a schema file",
		"{json: {}, csv: {}}":              "format needs one of",
		"{csv: {coma: x}}":                 `csv cannot have the key "coma" (did you mean "comma"?); possible keys are comma, null`,
		"{csv: {comma: ab}}":               "must be one character",
		"{avro: {registry: {http: x}}}":    "possible keys are oauth, password, password_file, url, user",
		"{avro: {registry: 'localhost'}}":  "needs a URL such as",
		"{avro: {schema: a, create: yep}}": "create must be true or false",
	} {
		f, err := formatOf(t, text)
		if f != nil || err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "job.yaml:1") {
			t.Errorf("%s is %v with the error %v, want %q", text, f, err, want)
		}
	}
}
