package docs

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

type params struct {
	Input string `help:"Page views, a CSV file." default:"views.csv"`
}

type view struct {
	At   time.Time
	Page string
	Ms   int64
}

func pages(p params) *sabot.Job {
	job := sabot.NewJob("pages")
	views := file.Source{URL: p.Input, Like: view{}}
	job.Source("views", views, sabot.EventTime("at", sabot.MaxDelay(10*time.Second))).
		KeyBy("page").
		Window(sabot.Tumbling(time.Minute)).
		Aggregate("per_minute", sabot.Count().As("views"), sabot.Max("ms").As("max")).
		Sink("out", file.Sink{URL: "out", Format: file.JSONL})
	return job
}

// TestGoPage runs both jobs of docs/write/go.md on its input and checks the
// documented results. The Go job above must match the page.
func TestGoPage(t *testing.T) {
	page, err := os.ReadFile("../../docs/write/go.md")
	if err != nil {
		t.Fatal(err)
	}
	block := func(language string) string {
		_, text, found := strings.Cut(string(page), "```"+language+"\n")
		text, _, ended := strings.Cut(text, "```\n")
		if !found || !ended {
			t.Fatalf("the page has no block of %s", language)
		}
		return text
	}
	source, err := os.ReadFile("gopage_test.go")
	if err != nil {
		t.Fatal(err)
	}
	_, program, _ := strings.Cut(block("go"), ")\n\n")
	program, _, _ = strings.Cut(program, "func main()")
	if !strings.Contains(string(source), program) {
		t.Errorf("the job in this file is not the one on the page:\n%s", program)
	}

	t.Chdir(t.TempDir())
	if err := os.WriteFile("views.csv", []byte(block("csv")), 0o600); err != nil {
		t.Fatal(err)
	}
	want := slices.Sorted(strings.Lines(block("json")))
	for name, job := range map[string]*sabot.Job{
		"SQL": sqljob.Parse("pages.sql", block("sql"), nil, all.Connectors()...),
		"Go":  pages(params{Input: "views.csv"}),
	} {
		result, err := run.Run(t.Context(), job, run.Options{Fresh: true})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if result.Dead != 1 {
			t.Errorf("%s: %d dead letters, want 1", name, result.Dead)
		}
		if diff := cmp.Diff(want, published(t)); diff != "" {
			t.Errorf("%s (-page +published):\n%s", name, diff)
		}
	}
}

// published returns the lines of all files under out, sorted.
func published(t *testing.T) (lines []string) {
	t.Helper()
	files, err := filepath.Glob("out/*.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		lines = slices.AppendSeq(lines, strings.Lines(string(text)))
	}
	slices.Sort(lines)
	return lines
}
