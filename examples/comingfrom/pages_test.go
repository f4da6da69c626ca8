package comingfrom

import (
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
	"github.com/sabot-stream/sabot/sqljob/jobtest"
)

// block is a fenced block of a page. Its name follows the language. A name without an extension is
// a view, a pattern stands for published files, and any other name is a file: an input, a test, or
// code for another system, which does not run.
type block struct{ language, name, text string }

type page []block

var fence = regexp.MustCompile("(?s)```(\\w+) ?(\\S*)\n(.*?)```")

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	check(t, err)
	return string(text)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// readSection returns the blocks under a second-level heading of a page.
func readSection(t *testing.T, name, heading string) (p page) {
	t.Helper()
	_, text, found := strings.Cut(read(t, "../../docs/"+name+".md"), "\n## "+heading+"\n")
	if !found {
		t.Fatalf("docs/%s.md has no section %q", name, heading)
	}
	text, _, _ = strings.Cut(text, "\n## ")
	for _, m := range fence.FindAllStringSubmatch(text, -1) {
		p = append(p, block{m[1], m[2], m[3]})
	}
	return p
}

// script concatenates the SQL blocks with a name, which may be empty.
func (p page) script(name string) (text string) {
	for _, b := range p {
		if b.language == "sql" && b.name == name {
			text += b.text
		}
	}
	return text
}

func (p page) job() *sabot.Job {
	return sqljob.Parse("shop.sql", p.script(""), nil, all.Connectors()...)
}

// enterFolder changes to a new folder with the page's files.
func (p page) enterFolder(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, b := range p {
		if filepath.Ext(b.name) != "" && !strings.Contains(b.name, "*") {
			check(t, os.WriteFile(b.name, []byte(b.text), 0o600))
		}
	}
}

func inMemory() run.Options {
	return run.Options{Store: mem.New(), Partitions: 2, Lanes: 1, Log: slog.New(slog.DiscardHandler)}
}

func query(t *testing.T, o run.Options, job, text string) string {
	t.Helper()
	var out strings.Builder
	check(t, session.Open(session.Options{Bucket: o.Store, Job: job}).Session().Run(t.Context(), "query", text, session.CSV(&out)))
	return out.String()
}

// expectResults compares the views and published files with the page.
func (p page) expectResults(t *testing.T, o run.Options, job string) {
	t.Helper()
	compared := 0
	for _, b := range p {
		var got string
		switch {
		case strings.Contains(b.name, "*"):
			files, _ := filepath.Glob(b.name)
			for _, f := range files {
				got += read(t, f)
			}
		case b.name != "" && filepath.Ext(b.name) == "":
			got = query(t, o, job, "select * from "+b.name)
		default:
			continue
		}
		compared++
		expectLines(t, b, got)
	}
	if compared == 0 {
		t.Error("the page shows no results")
	}
}

func expectLines(t *testing.T, want block, got string) {
	t.Helper()
	if d := cmp.Diff(slices.Sorted(strings.Lines(want.text)), slices.Sorted(strings.Lines(got))); d != "" {
		t.Errorf("%s (-page +got):\n%s", want.name, d)
	}
}

func TestGoBlocksAreTested(t *testing.T) {
	tier.Integration(t)
	unindented := func(text string) string { return "\n" + strings.ReplaceAll(text, "\t", "") }
	for _, name := range []string{"Flink", "Kafka Streams", "Spark", "Faust"} {
		file := strings.ToLower(strings.ReplaceAll(name, " ", "")) + "_test.go"
		source := unindented(read(t, file))
		for _, b := range readSection(t, "start/coming-from", name) {
			if b.language == "go" && !strings.Contains(source, unindented(b.text)) {
				t.Errorf("%s lacks this block of the section %s:\n%s", file, name, b.text)
			}
		}
	}
}

// The unnamed SQL blocks of a section form one job.
func TestSQLOnFiles(t *testing.T) {
	tier.Integration(t)
	for _, name := range []string{"Flink", "Spark", "Faust", "RisingWave", "dbt"} {
		t.Run(name, func(t *testing.T) {
			p, o := readSection(t, "start/coming-from", name), inMemory()
			p.enterFolder(t)
			o.UntilIdle = strings.Contains(p.script(""), "watch")
			_, err := run.Run(t.Context(), p.job(), o)
			check(t, err)
			p.expectResults(t, o, "shop")
		})
	}
}

// These sections show a file for sabot test.
func TestJobTests(t *testing.T) {
	tier.Integration(t)
	for _, name := range []string{"Materialize", "dbt"} {
		t.Run(name, func(t *testing.T) {
			p := readSection(t, "start/coming-from", name)
			p.enterFolder(t)
			job := jobtest.Job{File: "shop.sql", Text: p.script(""), Connectors: all.Connectors()}
			if passed, err := job.Test(t.Context(), "shop.slt", t.Output()); !passed {
				t.Errorf("shop.slt fails: %v", err)
			}
		})
	}
}

func TestTickPage(t *testing.T) {
	tier.Integration(t)
	p := readSection(t, "connectors/http", "Schedules")
	synctest.Test(t, func(t *testing.T) {
		o := inMemory()
		o.UntilIdle = true
		for _, day := range []int{27, 30} {
			time.Sleep(time.Until(time.Date(2026, 3, day, 12, 0, 0, 0, time.UTC)))
			_, err := run.Run(t.Context(), p.job(), o)
			check(t, err)
		}
		p.expectResults(t, o, "shop")
	})
}
