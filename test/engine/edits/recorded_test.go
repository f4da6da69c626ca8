package edits

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// TestRecordedEdits records what each edit does, in terms that a user can observe.
// testdata/recorded/README.md describes the files.
func TestRecordedEdits(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	paths, err := filepath.Glob("testdata/recorded/*.txt")
	if err != nil || len(paths) == 0 {
		t.Fatalf("found no cases: %v", err)
	}
	// A run mostly waits, so more of them run at once than t.Parallel would allow.
	var files sync.WaitGroup
	for _, path := range paths {
		name := strings.TrimSuffix(filepath.Base(path), ".txt")
		files.Go(func() {
			t.Run(name, func(t *testing.T) { recordFile(t, path) })
		})
	}
	files.Wait()
}

func recordFile(t *testing.T, path string) {
	jobs := map[string]string{} // by language
	datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
		switch d.Cmd {
		case "sql", "yaml":
			jobs[d.Cmd] = d.Input + "\n"
			return ""
		case "edit":
			return recordEdit(t, d, jobs)
		}
		d.Fatalf(t, "unknown command %q", d.Cmd)
		return ""
	})
}

// recordEdit plays an edit in each of its languages, with each of its kinds of input.
func recordEdit(t *testing.T, d *datadriven.TestData, jobs map[string]string) string {
	steps := map[string][]string{}
	for line := range strings.SplitSeq(d.Input, "\n") {
		language, step, _ := strings.Cut(line, ": ")
		if jobs[language] == "" {
			d.Fatalf(t, "the line %q does not begin with the language of a job", line)
		}
		steps[language] = append(steps[language], step)
	}
	edit := recordedEdit{position: d.Pos}
	var inputs []string
	for _, arg := range d.CmdArgs {
		switch arg.Key {
		case "present", "expired":
			inputs = append(inputs, arg.Key)
		case "other-writer":
			edit.hasOtherWriter = true
		case "resnapshot":
			edit.resnapshot = arg.Vals
		default:
			d.Fatalf(t, "unknown argument %q", arg.Key)
		}
	}
	if len(inputs) == 0 {
		d.Fatalf(t, "an edit needs the argument present, expired or both")
	}

	var outputs []*strings.Builder
	var playing sync.WaitGroup
	defer playing.Wait()
	for _, language := range []string{"sql", "yaml"} {
		if steps[language] == nil {
			continue
		}
		edit := edit
		edit.language = language
		edit.first = jobs[language]
		edit.versions = editedVersions(t, d, jobs[language], steps[language])
		edit.fresh = &freshResults{byVersion: map[int]results{}}
		for _, input := range inputs {
			out := &strings.Builder{}
			outputs = append(outputs, out)
			playing.Go(func() {
				t.Run(language+"/"+input, func(t *testing.T) { edit.play(t, input, out) })
			})
		}
	}
	playing.Wait()
	if t.Failed() {
		t.FailNow() // -rewrite must not record a part of the output
	}
	var all strings.Builder
	for _, out := range outputs {
		all.WriteString(out.String())
	}
	return all.String()
}

// recordedEdit is a case in one language.
type recordedEdit struct {
	position       string // in its file, for messages
	language       string
	first          string   // the job before the edit
	versions       []string // the job at each later start
	hasOtherWriter bool
	resnapshot     []string
	fresh          *freshResults
}

// freshResults caches the results of fresh starts, which do not depend on whether input has
// expired.
type freshResults struct {
	mu        sync.Mutex
	byVersion map[int]results
}

func (e recordedEdit) play(t *testing.T, input string, out *strings.Builder) {
	job := newRecordedJob(t, e.position, e.language, append([]string{e.first}, e.versions...))
	job.addInput(1)
	job.mustStart(e.first)
	if input == "expired" {
		job.expireFirstInput()
	}
	if e.hasOtherWriter {
		job.addForeignRows()
	}
	job.options.Resnapshot = e.resnapshot

	fmt.Fprintf(out, "%s, input %s: ", e.language, input)
	before := job.results()
	for version, text := range e.versions {
		if version > 0 {
			out.WriteString("then: ")
		}
		job.addInput(batchOf(version))
		verdict := job.deploy(text)
		fmt.Fprintln(out, verdict)
		if verdict == refused {
			// A typo must not pass for a refused edit, so the job must be able to start afresh.
			e.startAfresh(t, version)
			continue
		}
		after := job.results()
		job.drain()
		var fresh results
		if len(after.views) > 0 || len(after.tables) > 0 {
			fresh = e.startAfresh(t, version)
		}
		out.WriteString(describeResults(before, after, fresh))
		before = after
	}
}

// batchOf returns the number of the input that arrives just before a version starts.
func batchOf(version int) int { return version + 2 }

// startAfresh returns what a version computes from all input so far, in an empty bucket.
func (e recordedEdit) startAfresh(t *testing.T, version int) results {
	e.fresh.mu.Lock()
	defer e.fresh.mu.Unlock()
	if cached, ok := e.fresh.byVersion[version]; ok {
		return cached
	}
	job := newRecordedJob(t, e.position, e.language, e.versions)
	for batch := 1; batch <= batchOf(version); batch++ {
		job.addInput(batch)
	}
	job.mustStart(e.versions[version])
	e.fresh.byVersion[version] = job.results()
	return e.fresh.byVersion[version]
}

// editedVersions applies steps to a job, and returns its text at each start.
func editedVersions(t *testing.T, d *datadriven.TestData, text string, steps []string) (versions []string) {
	for _, step := range steps {
		was := text
		verb, rest, _ := strings.Cut(step, " ")
		switch verb {
		case "start":
			versions = append(versions, text)
			continue
		case "add":
			text += rest + "\n"
		case "operators", "sinks", "sources", "views":
			text = addToSection(text, verb, strings.TrimPrefix(rest, "add "))
		case "remove":
			isMatch := func(line string) bool { return strings.Contains(line, rest) }
			text = strings.Join(slices.DeleteFunc(strings.Split(text, "\n"), isMatch), "\n")
		case "replace":
			from, to, _ := strings.Cut(rest, " =>")
			text = strings.ReplaceAll(text, from, strings.TrimPrefix(to, " "))
		}
		if text == was {
			d.Fatalf(t, "the step %q changes nothing in:\n%s", step, text)
		}
	}
	return append(versions, text)
}

// addToSection appends an entry to a top-level mapping of a YAML job, which it creates if
// necessary.
func addToSection(text, section, entry string) string {
	lines := strings.Split(text, "\n")
	header := slices.Index(lines, section+":")
	if header < 0 {
		return text + section + ":\n  " + entry + "\n"
	}
	end := header + 1
	for strings.HasPrefix(lines[end], " ") {
		end++
	}
	return strings.Join(slices.Insert(lines, end, "  "+entry), "\n")
}
