package docs

import (
	"compress/gzip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/released"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// A recipe is a heading with a job, its input files, and a block with the rows of its view.
var (
	recipeFile = regexp.MustCompile("(?s)```(?:csv|json|text) (\\S+)\n(.*?)```")
	recipeJob  = regexp.MustCompile("(?s)```sql\n(.*?MATERIALIZED VIEW (\\w+).*?)```")
)

// maxRecipe is the number of lines that a job of the cookbook may have.
const maxRecipe = 15

// Each job of the cookbook turns its input into its output.
func TestCookbook(t *testing.T) {
	released.Examples(t, "docs/start/cookbook.md", recipesIn, runRecipe)
}

func recipesIn(page string) (recipes []released.Example) {
	for _, recipe := range strings.Split(page, "\n## ")[1:] {
		title, _, _ := strings.Cut(recipe, "\n")
		recipes = append(recipes, released.Example{Name: strings.ReplaceAll(title, ",", ""), Text: recipe})
	}
	return recipes
}

func runRecipe(t *testing.T, recipe string) {
	job, files := recipeJob.FindStringSubmatch(recipe), map[string]string{}
	for _, f := range recipeFile.FindAllStringSubmatch(recipe, -1) {
		files[f[1]] = f[2]
		if strings.HasSuffix(f[1], ".gz") {
			var compressed strings.Builder
			w := gzip.NewWriter(&compressed)
			if _, err := w.Write([]byte(f[2])); err != nil || w.Close() != nil {
				t.Fatal(err)
			}
			files[f[1]] = compressed.String()
		}
	}
	if job == nil || files[job[2]] == "" {
		t.Fatal("the recipe has no job or no output")
	}
	if n := strings.Count(job[1], "\n"); n > maxRecipe {
		t.Errorf("the job has %d lines, want at most %d", n, maxRecipe)
	}
	want := slices.Sorted(strings.Lines(files[job[2]]))
	delete(files, job[2])
	t.Chdir(t.TempDir())
	for name, text := range files {
		must(t, os.MkdirAll(filepath.Dir(name), 0o755))
		must(t, os.WriteFile(name, []byte(text), 0o600))
	}
	options := run.Options{Store: mem.New(), UntilIdle: strings.Contains(recipe, "--until-idle")}
	if _, err := run.Run(t.Context(), sqljob.Parse("job.sql", job[1], nil, all.Connectors()...), options); err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	sess := session.Open(session.Options{Bucket: options.Store, Job: "job"}).Session()
	if err := sess.Run(t.Context(), "query", "select * from "+job[2], session.CSV(&got)); err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(want, slices.Sorted(strings.Lines(got.String()))); d != "" {
		t.Errorf("output (-want +got):\n%s", d)
	}
}
