package image

import (
	"archive/tar"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/mutate"
)

// The chart and the Terraform modules expect the settings of Sabot's own image. This test compares the
// Dockerfile with that image, without building it.
func TestPythonDockerfileMatchesTheImage(t *testing.T) {
	common, err := base()
	if err != nil {
		t.Fatal(err)
	}
	image, err := single("sabot", compiled(t, ".", "./testdata/hello", "linux/amd64"), common)
	if err != nil {
		t.Fatal(err)
	}
	file, err := image.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	config := file.Config
	const dockerfile = "../python/Dockerfile"
	for instruction, want := range map[string]string{
		"ENTRYPOINT ":   fmt.Sprintf("%q", config.Entrypoint),
		"CMD ":          "[]",
		"USER ":         config.User,
		"WORKDIR ":      config.WorkingDir,
		"ARG SABOT=.*:": matchesIn(t, "../helm/sabot/Chart.yaml", "^appVersion: (.*)")[0],
	} {
		if got := matchesIn(t, dockerfile, "^"+instruction+"(.*)"); !slices.Equal(got, []string{want}) {
			t.Errorf("%s is %q, want %s", instruction, got, want)
		}
	}
	if got := matchesIn(t, "../helm/sabot/templates/_helpers.tpl", `runAsUser: (\d+)`)[0]; got != fmt.Sprint(user) {
		t.Errorf("the chart runs as user %s, want %d", got, user)
	}
	env := strings.Fields(strings.Join(matchesIn(t, dockerfile, "^ENV (.*)"), " "))
	for _, want := range append(config.Env, "HOME=/tmp") { // the root file system may be read-only
		if !strings.HasPrefix(want, "PATH=") && !slices.Contains(env, want) {
			t.Errorf("the environment lacks %s", want)
		}
	}

	missing := matchesIn(t, dockerfile, `^COPY --from=sabot (\S+)`)
	targets := matchesIn(t, dockerfile, `^COPY --from=sabot \S+ (\S+)`)
	if !slices.Equal(missing, targets) || !slices.Contains(targets, config.Entrypoint[0]) {
		t.Errorf("%v are copied to %v, want the same paths, including the entry point", missing, targets)
	}
	content := mutate.Extract(image)
	defer content.Close()
	for archive := tar.NewReader(content); len(missing) > 0; {
		header, err := archive.Next()
		if err == io.EOF {
			t.Fatalf("Sabot's image lacks %v", missing)
		} else if err != nil {
			t.Fatal(err)
		}
		missing = slices.DeleteFunc(missing, func(path string) bool { return path == "/"+header.Name })
	}
}

// matchesIn returns the first group of each match in a file. There must be at least one.
func matchesIn(t *testing.T, path, pattern string) (groups []string) {
	t.Helper()
	text, err := os.ReadFile(path)
	for _, match := range regexp.MustCompile("(?m)"+pattern).FindAllSubmatch(text, -1) {
		groups = append(groups, string(match[1]))
	}
	if len(groups) == 0 {
		t.Fatalf("%s has no match for %s: %v", path, pattern, err)
	}
	return groups
}
