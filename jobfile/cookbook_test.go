package jobfile_test

import (
	"compress/gzip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/jobfile"
	"github.com/sabot-stream/sabot/run"
)

// A recipe is a heading with a job, its input and its output.
var (
	recipeFile = regexp.MustCompile("(?s)```(?:csv|json|text) (\\S+)\n(.*?)```")
	recipeURL  = regexp.MustCompile(`url: (\w)`)
)

// maxRecipe is the number of lines that a job of the cookbook may have.
const maxRecipe = 15

// Each job of the cookbook turns its input into its output.
func TestCookbook(t *testing.T) {
	text, err := os.ReadFile("../docs/cookbook.md")
	if err != nil {
		t.Fatal(err)
	}
	recipes := strings.Split(string(text), "\n## ")[1:]
	if len(recipes) < 5 {
		t.Errorf("the cookbook has only %d recipes", len(recipes))
	}
	for i, recipe := range recipes {
		title, _, _ := strings.Cut(recipe, "\n")
		t.Run(strings.ReplaceAll(title, ",", ""), func(t *testing.T) {
			job, files := yamlBlock.FindStringSubmatch(recipe), map[string]string{}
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
			if job == nil || files["out"] == "" {
				t.Fatalf("recipe %d has no job or no output", i+1)
			}
			if n := strings.Count(job[1], "\n"); n > maxRecipe {
				t.Errorf("the job has %d lines, want at most %d", n, maxRecipe)
			}
			want := strings.Split(strings.TrimSpace(files["out"]), "\n")
			delete(files, "out")
			f := newFolder(t, files)
			parsed := jobfile.Parse("job.yaml", []byte(recipeURL.ReplaceAllString(job[1], "url: "+f.path+"/$1")), nil)
			options := run.Options{Bucket: filepath.Join(f.path, "state"), UntilIdle: strings.Contains(recipe, "--until-idle")}
			if _, err := run.Run(t.Context(), parsed, options); err != nil {
				t.Fatal(err)
			}
			slices.Sort(want)
			if d := cmp.Diff(want, slices.Compact(f.lines("out/[^.]*"))); d != "" { // each file has a header
				t.Errorf("output (-want +got):\n%s", d)
			}
		})
	}
}
