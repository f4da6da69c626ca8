package file_test

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
)

// Whoever writes to an input folder cannot make the job read other files.
func TestLinksStayInTheFolder(t *testing.T) {
	t.Chdir(t.TempDir())
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	must(os.Mkdir("in", 0o755), os.Mkdir("private", 0o755), os.WriteFile("private/key.csv", []byte("a\n1\n"), 0o600),
		os.WriteFile("in/.own", []byte("a\n2\n"), 0o600), os.Symlink(".own", "in/own.csv"), os.Symlink("in", "alias"),
		os.Symlink("../private/key.csv", "in/file.csv"), os.Symlink("../private", "in/folder"))
	for url, want := range map[string]string{"in": "in/own.csv", "alias/*.csv": "alias/own.csv",
		"in/file.csv": "in/file.csv", "in/folder/*.csv": "in/folder/key.csv"} {
		var warning string
		env := connectors.Env{Warn: func(text string) { warning += text }}
		_, splits, err := file.Source{URL: url}.Describe(t.Context(), connectors.DescribeRequest{Env: env})
		if err != nil || len(splits) != 1 || string(splits[0].ID) != want {
			t.Errorf("%s has the files %v and the error %v, want %s", url, splits, err, want)
		}
		if strings.Contains(warning, "file.csv") != strings.HasSuffix(want, "own.csv") {
			t.Errorf("%s has the warning %q", url, warning)
		}
	}

	s := file.Source{URL: "in"}
	schema, splits, err := s.Describe(t.Context(), connectors.DescribeRequest{})
	must(err, os.Remove("in/own.csv"), os.Symlink("../private/key.csv", "in/own.csv"))
	r, err := s.Open(t.Context(), connectors.OpenRequest{Schema: schema, Split: splits[0]})
	if err == nil {
		defer r.Close()
		_, err = r.Read(t.Context())
	}
	if err == nil || !strings.Contains(err.Error(), "symbolic link") {
		t.Errorf("after the listing, a link that leads elsewhere gives the error %v", err)
	}
}

func TestLinksCannotMultiplyTheFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	err := errors.Join(os.MkdirAll("in/.a", 0o755), os.Mkdir("in/.b", 0o755),
		os.WriteFile("in/.a/1.csv", []byte("a\n1\n"), 0o600), os.Symlink(".", "in/x"), os.Symlink(".", "in/y"),
		os.Symlink(".a", "in/a"), os.Symlink("../.b", "in/.a/b"), os.Symlink("../.a", "in/.b/a"))
	if err != nil {
		t.Fatal(err)
	}
	var warning string
	env := connectors.Env{Warn: func(text string) { warning += text }}
	_, splits, err := file.Source{URL: "in"}.Describe(t.Context(), connectors.DescribeRequest{Env: env})
	if err != nil || len(splits) != 1 || splits[0].ID != "in/a/1.csv" || !strings.Contains(warning, "in/a/b") {
		t.Errorf("got the files %v, the warning %q and the error %v, want only in/a/1.csv", splits, warning, err)
	}
}
