package docs

import (
	"errors"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/connectors/schemaformats"
)

// declaredOptions returns the names of all options below a path. It finds them by decoding an unknown
// key at each level, which also panics if a destination has an unsupported type.
func declaredOptions(decode func(option.Value), path ...string) (names []string) {
	n := &option.Node{}
	for _, key := range slices.Backward(slices.Concat(path, []string{"?"})) {
		entry := option.Entry{Key: &option.Node{Kind: option.Scalar, Text: key}, Value: n}
		n = &option.Node{Kind: option.Mapping, Entries: []option.Entry{entry}}
	}
	d := option.Decoder{Report: func(_ string, err error) {
		if unknown, ok := errors.AsType[*option.UnknownKeyError](err); ok {
			names = unknown.Known
		}
	}}
	decode(d.Value("options", n))
	for _, name := range names {
		names = append(names, declaredOptions(decode, append(path, name)...)...)
	}
	return names
}

// Every option appears on its connector's page, and the option tables list only declared options.
func TestOptionsMatchDocs(t *testing.T) {
	sharedPages := map[string]string{
		"file": "connectors/files", "stdout": "connectors/files", "tick": "connectors/http", "view": "write/chaining",
	}
	pages := map[string][]string{}
	for _, c := range all.Connectors() {
		page, ok := sharedPages[c.Name]
		if !ok {
			page = "connectors/" + c.Name
		}
		if c.Source != nil {
			pages[page] = append(pages[page], declaredOptions(func(v option.Value) { c.Source(v) })...)
		}
		if c.Database != nil {
			pages[page] = append(pages[page], declaredOptions(func(v option.Value) { c.Database(v) })...)
		}
		if c.Sink != nil {
			pages[page] = append(pages[page], declaredOptions(func(v option.Value) { c.Sink(v) })...)
		}
	}
	formats := option.PlainFormats()
	maps.Copy(formats, schemaformats.Formats())
	for _, decode := range formats {
		const page = "connectors/formats"
		pages[page] = append(pages[page], declaredOptions(func(v option.Value) { decode(v) })...)
	}
	tables, firstCells := regexp.MustCompile(`\| option \|.*\n(\|.*\n)+`), regexp.MustCompile("(?m)^\\| `[^|]*")
	for page, declared := range pages {
		text, err := os.ReadFile("../../docs/" + page + ".md")
		if err != nil || len(declared) == 0 {
			t.Fatalf("%s has %d options: %v", page, len(declared), err)
		}
		for _, name := range declared {
			if !regexp.MustCompile("[`.]" + name + "([`.]| =)").Match(text) {
				t.Errorf("docs/%s.md does not mention the option %s", page, name)
			}
		}
		cells := firstCells.FindAllString(strings.Join(tables.FindAllString(string(text), -1), ""), -1)
		for _, name := range regexp.MustCompile(`\w+`).FindAllString(strings.Join(cells, ""), -1) {
			if !slices.Contains(declared, name) {
				t.Errorf("docs/%s.md lists the option %s, which does not exist", page, name)
			}
		}
	}
}
