package image

import (
	"cmp"
	"debug/elf"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

const pythonExample = "../../terraform/examples/python"

func uv(t *testing.T) string {
	installed, err := filepath.Abs("../../.tools/uv/bin/uv")
	if err != nil {
		t.Fatal(err)
	}
	return cmp.Or(os.Getenv("SABOT_UV"), installed)
}

func writeFiles(t *testing.T, folder string, texts map[string]string) {
	t.Helper()
	content := fstest.MapFS{}
	for name, text := range texts {
		content[name] = &fstest.MapFile{Data: []byte(text)}
	}
	if err := os.CopyFS(folder, content); err != nil {
		t.Fatal(err)
	}
}

// probe uses the parts of Python that depend on the system's files.
const probe = `
import bz2, ctypes, getpass, hashlib, lzma, pathlib, socket, sqlite3, ssl, tempfile, uuid, zlib, zoneinfo
import rapidfuzz.fuzz_cpp

def check(text):
    assert ssl.create_default_context().cert_store_stats()["x509_ca"] > 50
    zoneinfo.ZoneInfo("Europe/Zurich")
    socket.getaddrinfo("127.0.0.1", "https")
    pathlib.Path.home().joinpath(text).write_text(text)
    return getpass.getuser() + " in " + text
`

// The example runs in its image, as the unprivileged user and with a read-only root.
func TestPythonInContainer(t *testing.T) {
	job := Python{Folder: t.TempDir(), Mirror: DebianMirror, UV: uv(t)}
	if err := os.CopyFS(job.Folder, os.DirFS(pythonExample)); err != nil {
		t.Fatal(err)
	}
	writeFiles(t, job.Folder, map[string]string{"lib/probe.py": probe})
	made, err := NewPython(t.Context(), job, "sabot", compiled(t, "../..", "./cmd/sabot", "linux/"+runtime.GOARCH))
	if err != nil {
		t.Fatal(err)
	}
	image := only(t, made)
	t.Logf("the image has %d MB", compressed(t, image)>>20)
	c := newContainer(t, image)
	writeFiles(t, c.data, map[string]string{"input/1.jsonl": `{"id":1,"city":"Zurch"}` + "\n"})
	c.run("run", "/app/cities.sql", "--until-idle")

	// This script is not in the folder of its module, as on the platforms.
	got := c.run("sql", "--csv", "-c", `CREATE FUNCTION probe(t text) RETURNS text LANGUAGE python
		WITH (handler = 'lib.probe:check'); SELECT probe(city) FROM 'output/*.jsonl'`)
	if !strings.Contains(got, "sabot in Zürich") {
		t.Errorf("the container printed:\n%s", got)
	}
}

// This machine cannot run the image for the other architecture, but can check its files.
func TestPythonForAnotherArchitecture(t *testing.T) {
	arch, machine := "arm64", elf.EM_AARCH64
	if runtime.GOARCH == arch {
		arch, machine = "amd64", elf.EM_X86_64
	}
	job := Python{Folder: t.TempDir(), Mirror: DebianMirror, UV: uv(t)}
	writeFiles(t, job.Folder, map[string]string{
		"requirements.txt": "rapidfuzz\nsabot-stream>=0.1\nsix ; python_version != '" + pythonVersion + "'\n"})
	made, err := NewPython(t.Context(), job, "hello", compiled(t, ".", "./testdata/hello", "linux/"+arch))
	if err != nil {
		t.Fatal(err)
	}
	root := t.TempDir()
	extract(t, only(t, made), root)
	installed, _ := filepath.Glob(filepath.Join(root, sitePackages, "*.dist-info"))
	extensions, _ := filepath.Glob(filepath.Join(root, sitePackages, "rapidfuzz/*.cpython-313-*.so"))
	if len(installed) != 1 || len(extensions) == 0 {
		t.Fatalf("the image has the packages %q and the extensions %q, want only those of rapidfuzz", installed, extensions)
	}
	for _, path := range append(extensions, filepath.Join(root, "usr/bin/python3")) {
		f, err := elf.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if f.Machine != machine {
			t.Errorf("%s is for %s", path, f.Machine)
		}
		libraries, _ := f.ImportedLibraries()
		for _, library := range libraries {
			if found, _ := filepath.Glob(filepath.Join(root, "lib/*", library)); len(found) == 0 {
				t.Errorf("%s needs %s", path, library)
			}
		}
	}
}

func TestImageHasOnlyTheJobsCode(t *testing.T) {
	job := Python{Folder: t.TempDir(), Include: []string{"models/", "*.json"}}
	texts := map[string]string{}
	want := strings.Fields("job.sql lib/rates.py models/en/weights.bin rates.json")
	for _, name := range append(strings.Fields(`.env .sabot/a.sql env/pyvenv.cfg env/lib/a.py in/a.json model.token
		terraform/terraform.tfstate`), want...) {
		texts[name] = ""
	}
	writeFiles(t, job.Folder, texts)
	content, err := job.code()
	var got []string
	for _, f := range content {
		got = append(got, strings.TrimPrefix(f.Path, "app/"))
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("the image has %q, %v, want %q", got, err, want)
	}
	job.Include = []string{"modles"}
	if _, err := job.code(); err == nil {
		t.Error("a pattern that matches nothing is accepted")
	}
}
