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
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/released"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// block is a fenced block of a page. Its name follows the language. A name without an extension is
// a view, and any other name is a file.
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

// withSection runs a test with the blocks under a second-level heading of a page. If the last
// release has other blocks there, it also runs the test with those.
func withSection(t *testing.T, name, heading string, test func(*testing.T, page)) {
	t.Helper()
	split := func(text string) []released.Example {
		_, text, found := strings.Cut(text, "\n## "+heading+"\n")
		if !found {
			return nil
		}
		text, _, _ = strings.Cut(text, "\n## ")
		return []released.Example{{Name: heading, Text: strings.Join(fence.FindAllString(text, -1), "\n")}}
	}
	released.Examples(t, "docs/"+name+".md", split, func(t *testing.T, text string) {
		var p page
		for _, m := range fence.FindAllStringSubmatch(text, -1) {
			p = append(p, block{m[1], m[2], m[3]})
		}
		test(t, p)
	})
}

// job returns the job that the unnamed SQL blocks form.
func (p page) job() *sabot.Job {
	var script string
	for _, b := range p {
		if b.language == "sql" && b.name == "" {
			script += b.text
		}
	}
	return sqljob.Parse("shop.sql", script, nil, all.Connectors()...)
}

// enterFolder changes to a new folder with the page's files.
func (p page) enterFolder(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, b := range p {
		if filepath.Ext(b.name) != "" {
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

// expectResults compares the views with the page.
func (p page) expectResults(t *testing.T, o run.Options, job string) {
	t.Helper()
	compared := 0
	for _, b := range p {
		if b.name != "" && filepath.Ext(b.name) == "" {
			compared++
			expectLines(t, b, query(t, o, job, "select * from "+b.name))
		}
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
	for _, name := range []string{"Flink", "Kafka Streams", "Spark"} {
		file := strings.ToLower(strings.ReplaceAll(name, " ", "")) + "_test.go"
		source := unindented(read(t, file))
		withSection(t, "start/coming-from", name, func(t *testing.T, p page) {
			for _, b := range p {
				if b.language == "go" && !strings.Contains(source, unindented(b.text)) {
					t.Errorf("%s lacks this block of the section %s:\n%s", file, name, b.text)
				}
			}
		})
	}
}

func TestSQLOnFiles(t *testing.T) {
	tier.Integration(t)
	withSection(t, "start/coming-from", "Flink", func(t *testing.T, p page) {
		o := inMemory()
		p.enterFolder(t)
		_, err := run.Run(t.Context(), p.job(), o)
		check(t, err)
		p.expectResults(t, o, "shop")
	})
}

func TestTickPage(t *testing.T) {
	tier.Integration(t)
	withSection(t, "connectors/http", "Schedules", runOnTwoDays)
}

func runOnTwoDays(t *testing.T, p page) {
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
