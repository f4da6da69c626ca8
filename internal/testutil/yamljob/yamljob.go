package yamljob

import (
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/plan/outline"
	"github.com/sabot-stream/sabot/internal/sql/frontend"
	"github.com/sabot-stream/sabot/sqljob"
)

// Parse compiles a job. The job's Plan method reports errors, with the given file name. The params
// override the defaults in the text. The job can name the given connectors and the built-in ones.
//
// For tests that run in both languages, a name that ends in .sql selects [sqljob.Parse] instead.
func Parse(name string, content []byte, params map[string]string, connectors ...option.Connector) *sabot.Job {
	if strings.HasSuffix(name, ".sql") {
		return sqljob.Parse(name, string(content), params, connectors...)
	}
	r := reader{
		file:       name,
		connectors: frontend.WithBuiltIn(connectors),
		functions:  functions{},
		failed:     map[string]bool{},
		streams:    map[string]*sabot.Stream{},
		keyed:      map[*sabot.Stream]string{},
		late:       map[string]lateRows{},
	}
	doc, err := parse(content)
	if err != nil {
		r.job = sabot.NewJob("")
		r.job.Problem(name, err)
		return r.job
	}
	r.read(doc.Content[0], params)
	return r.job
}

func (r *reader) read(doc *yaml.Node, params map[string]string) {
	// The job collects all errors, so create it before validating anything.
	name := ""
	if n := find(mapped(doc), "job"); n != nil {
		name = n.Value
	}
	r.job = sabot.NewJob(name)
	top := r.entries(doc, "a job", "job", "params", "sources", "operators", "views", "sinks",
		"dead_letters", "max_bad", "functions")
	if find(top, "job") == nil {
		r.problem(doc, "the job has no name: add job: NAME")
	}
	if len(top) == len(mapped(doc)) && len(mapped(find(top, "sources"))) == 0 { // unless a key is misspelled
		r.problem(doc, "the job has no source: add sources: {NAME: {file: ...}}")
	}
	// Any value may contain a parameter, so substitute parameters first.
	r.substitute(doc, top, params)
	if n := find(top, "functions"); n != nil {
		r.defineFunctions(n)
	}
	r.findUses(top)
	defer (*outline.Job)(r.job).At("")
	// Sections are compiled in dependency order, regardless of their order in the file.
	for _, section := range []struct {
		key  string
		each func(entry)
	}{{"sources", r.source}, {"operators", r.operator}, {"views", r.view}, {"sinks", r.sink}} {
		n := find(top, section.key)
		if n == nil {
			continue
		}
		for _, e := range r.entries(n, section.key) {
			(*outline.Job)(r.job).At(r.place(e.at))
			section.each(e)
			if s := r.streams[e.key]; s != nil {
				s.Label(e.key)
			}
			if use := r.used[e.key]; r.streams[e.key] == nil && (use == nil || use.input == nil) {
				r.failed[e.key] = true
			}
		}
	}
	if n := find(top, "dead_letters"); n != nil {
		r.deadLetters(n)
	}
	if n := find(top, "max_bad"); n != nil {
		(*outline.Job)(r.job).At(r.place(n))
		r.job.MaxBad(frontend.Percentage(r.value(n, "a percentage")))
	}
}

var reference = regexp.MustCompile(`\$\{([^}]*)\}`)

// substitute expands ${NAME} in all values. Undeclared names are looked up in the environment.
func (r *reader) substitute(doc *yaml.Node, top []entry, given map[string]string) {
	values := map[string]string{}
	if n := find(top, "params"); n != nil {
		for _, e := range r.entries(n, "params") {
			values[e.key] = r.scalar(e.value, "a parameter")
		}
	}
	// An override must be declared, or a misspelled name would silently leave the default in
	// effect.
	for k, v := range given {
		if _, ok := values[k]; !ok {
			r.problem(doc, "the job has no parameter %q; add it to params, or omit it", k)
		}
		values[k] = v
	}
	// Substituting in parsed scalars keeps a value from altering the YAML structure. Each node is
	// visited once, so that substituted text is never expanded again.
	seen := map[*yaml.Node]bool{}
	var walk func(*yaml.Node)
	walk = func(n *yaml.Node) {
		if seen[n] {
			return
		}
		seen[n] = true
		if n.Kind == yaml.ScalarNode {
			n.Value = reference.ReplaceAllStringFunc(n.Value, func(ref string) string {
				name := ref[2 : len(ref)-1]
				v, ok := values[name]
				if ok {
					secret.NoteParameter(name, v)
				} else {
					v, ok = secret.LookupEnv(name)
				}
				if !ok {
					r.problem(n, "parameter %q is not defined; add it to params, or set the environment variable", name)
				}
				return v
			})
		}
		for _, c := range n.Content {
			walk(c)
		}
	}
	for _, e := range top {
		if e.key != "params" {
			walk(e.value)
		}
	}
}
