package inputs

import (
	"os"
	"strings"
	"testing"
)

// A line stays unread for as long as its writer has the file open, even past the settle time.
func TestFolderWaitsForAnOpenWriter(t *testing.T) {
	f := newInputFolder(t, "file: {url: IN, columns: {id: int64}}")
	f.put("a.csv", "id\n1\n2")
	w, err := os.OpenFile(f.path("a.csv"), os.O_WRONLY, 0)
	f.must(err)
	f.expectStop("still open for writing")
	f.source = strings.Replace(watchedSource, "2h", "1ms", 1)
	f.expect("a.csv is set aside", 1)
	f.must(w.Close())
	f.expect("", 1, 2)
}

func TestFolderWithAnInvalidName(t *testing.T) {
	f := newInputFolder(t, watchedSource)
	f.put("a.csv", "id\n1\n")
	f.put("K\xf6ln.csv", "id\n2\n")
	for range 2 {
		f.expect("not valid UTF-8", 1)
	}
	f.rename("K\xf6ln.csv", "b.csv")
	f.expect("", 1, 2)
}
