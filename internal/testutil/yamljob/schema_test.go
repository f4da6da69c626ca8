package yamljob

import (
	"encoding/json"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot/connectors/all"
	published "github.com/sabot-stream/sabot/docs/reference"
	"github.com/sabot-stream/sabot/internal/sql/frontend"
)

const schemaPath = "../../../docs/reference/jobfile.schema.json"

// validate checks a job file against the schema. A fragment gets the sections that it lacks.
func validate(t *testing.T, schema *jsonschema.Schema, text string) error {
	t.Helper()
	doc, _, err := parse([]byte(text))
	if err != nil {
		return err
	}
	job := map[string]any{"job": "fragment", "sources": map[string]any{}}
	maps.Copy(job, asJSON(doc.Content[0]).(map[string]any))
	return schema.Validate(job)
}

// asJSON converts YAML as an editor does: keys and times are strings.
func asJSON(n *yaml.Node) (value any) {
	switch n = target(n); {
	case n.Kind == yaml.MappingNode:
		object := map[string]any{}
		for _, e := range mapped(n) {
			object[e.key] = asJSON(e.value)
		}
		return object
	case n.Kind == yaml.SequenceNode:
		list := []any{}
		for _, item := range n.Content {
			list = append(list, asJSON(item))
		}
		return list
	case n.Tag == "!!timestamp" || n.Decode(&value) != nil:
		return n.Value
	}
	return value
}

var (
	anyYAMLBlock = regexp.MustCompile("(?s)```yaml[^\n]*\n(.*?)```")
	jobSection   = regexp.MustCompile(`(?m)^(sources|operators|views|sinks|mirrors|dead_letters):`)
)

func TestSchemaAcceptsTheJobsOfDocsAndExamples(t *testing.T) {
	schema, count := jsonschema.NewCompiler().MustCompile(schemaPath), 0
	visit := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || (filepath.Ext(path) != ".md" && !strings.Contains(path, ".yaml")) {
			return err
		}
		text, err := os.ReadFile(path)
		jobs := []string{string(text)}
		if filepath.Ext(path) == ".md" {
			jobs = nil
			for _, block := range anyYAMLBlock.FindAllStringSubmatch(string(text), -1) {
				jobs = append(jobs, block[1])
			}
		}
		for _, job := range jobs {
			if !jobSection.MatchString(job) {
				continue
			}
			count++
			if err := validate(t, schema, job); err != nil {
				t.Errorf("%s: %v\n%s", path, err, job)
			}
		}
		return err
	}
	for _, root := range []string{"README.md", "docs", "examples", "terraform/testdata", "internal/cli/scaffold"} {
		if err := filepath.WalkDir("../../../"+root, visit); err != nil {
			t.Fatal(err)
		}
	}
	if count < 8 {
		t.Errorf("found only %d job files", count)
	}
}

func TestSchemaRejectsMistakes(t *testing.T) {
	schema := jsonschema.NewCompiler().MustCompile(schemaPath)
	for job, want := range map[string]string{
		"sources: {a: {file: {url: in, wacth: 1s}}}":                    "'wacth' not allowed",
		"mirrors: {a: {from: {postgres: {table: t}}, to: {kafka: {}}}}": "'table' not allowed",
		"mirrors: {a: {from: {postgres: {}}, to: {kafka: {key: k}}}}":   "'key' not allowed",
		"mirrors: {a: {from: {postgres: {}}, to: {file: out}}}":         "'file' not allowed",
		"sources: {a: {kafka: {sasl: {pasword: x}}}}":                   "'pasword' not allowed",
		"sources: {a: {kafka: {format: {csv: {coma: x}}}}}":             "'coma' not allowed",
		"sources: {a: {kafka: {tombstones: drop}}}":                     "must be one of 'rows', 'skip'",
		"sinks: {a: {from: b, postgres: {create: maybe}}}":              "want boolean",
		"operators: {a: {from: b, window: {tumbeling: 1h}}}":            "'tumbeling' not allowed",
		"operators: {a: {join: [b, c], on: id, filter: b.x > c.x}}":     "'filter' not allowed",
		"sources: {a: {file: in, event_time: {column: t, delay: 1}}}":   "'delay' not allowed",
	} {
		if err := validate(t, schema, job); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", job, err, want)
		}
	}
}

// The parser lists the keys of a mapping when it meets an unknown one.
func TestSchemaHasTheKeysOfTheParser(t *testing.T) {
	type definition struct {
		Properties map[string]json.RawMessage
		AnyOf      []struct{ Properties map[string]json.RawMessage }
	}
	var schema struct {
		definition
		Definitions map[string]definition
	}
	if err := json.Unmarshal([]byte(published.JobFileSchema), &schema); err != nil {
		t.Fatal(err)
	}
	schema.Definitions["job"] = schema.definition
	const input = "sources: {a: {file: a.csv}}\n"
	jobs := map[string]string{
		"job":          input + "zzz: 1",
		"source":       "sources: {a: {zzz: 1}}",
		"then":         "sources: {a: {file: a.csv, then: {zzz: 1}}}",
		"event_time":   "sources: {a: {file: a.csv, event_time: {zzz: 1}}}",
		"sink":         input + "sinks: {b: {zzz: 1}}",
		"mirror":       "mirrors: {a: {zzz: 1}}",
		"view":         input + "views: {b: {zzz: 1}}",
		"dead_letters": input + "dead_letters: {zzz: 1}",
		"operator":     input + "operators: {b: {zzz: 1}}",
		"join":         input + "operators: {b: {join: [a, a], zzz: 1}}",
		"within":       input + "operators: {b: {join: [a, a], on: x, within: {zzz: 1}}}",
		"window":       input + "operators: {b: {from: a, aggregate: {n: count()}, window: {zzz: 1}}}",
		"over":         input + "operators: {b: {from: a, aggregate: {n: count()}, over: {zzz: 1}}}",
		"top":          input + "operators: {b: {from: a, top: {zzz: 1}}}",
		"dedupe":       input + "operators: {b: {from: a, dedupe: {zzz: 1}}}",
	}
	for _, name := range frontend.Connectors(all.Connectors()).SourceNames() {
		jobs[name+"_source"] = "sources: {a: {" + name + ": {zzz: 1}}}"
	}
	for _, c := range all.Connectors() {
		if c.Database != nil {
			jobs[c.Name+"_database"] = "mirrors: {a: {from: {" + c.Name + ": {zzz: 1}}}}"
		}
	}
	for _, name := range frontend.Connectors(all.Connectors()).SinkNames() {
		if name != "stdout" { // has no options
			jobs[name+"_dead_letters"] = input + "dead_letters: {" + name + ": {zzz: 1}}"
		}
	}
	possible := regexp.MustCompile(`"zzz".*; possible keys are (\w+(?:, \w+)*)`)
	for name, job := range jobs {
		_, err := Parse("job.yaml", []byte("job: j\n"+job), nil, all.Connectors()...).Plan()
		if err == nil || !possible.MatchString(err.Error()) {
			t.Errorf("%s: got %v, want the possible keys", name, err)
			continue
		}
		want := slices.Sorted(strings.SplitSeq(possible.FindStringSubmatch(err.Error())[1], ", "))
		// The parser knows these two only to refuse them.
		want = slices.DeleteFunc(want, func(key string) bool { return key == "map" || key == "process" })
		d := schema.Definitions[name]
		if d.Properties == nil && len(d.AnyOf) > 0 {
			d.Properties = d.AnyOf[0].Properties
		}
		if diff := cmp.Diff(want, slices.Sorted(maps.Keys(d.Properties))); diff != "" {
			t.Errorf("keys of %s: edit test/docs/reference/testdata/structure.yaml, and run make reference "+
				"(-parser +schema):\n%s", name, diff)
		}
	}
}
