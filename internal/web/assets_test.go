package web

import (
	"compress/gzip"
	"io"
	"io/fs"
	"strings"
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// The page has to appear within a second over a slow line too. So it is small, and names all of its files.
func TestAssetsLoadQuickly(t *testing.T) {
	const most = 300_000 // bytes
	page, err := assets.ReadFile("assets/index.html")
	if err != nil {
		t.Fatal(err)
	}
	var sum counter
	err = fs.WalkDir(assets, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		loaded := strings.HasSuffix(path, ".js") || strings.HasSuffix(path, ".css")
		onDemand := path == "assets/vendor/editor.js"
		if loaded && !onDemand && !strings.Contains(string(page), `"/`+path+`"`) {
			t.Errorf("index.html does not name %s: a browser would find it late", path)
		}
		return compress(&sum, path)
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d bytes", sum)
	if sum > most {
		t.Errorf("the assets have %d bytes after compression, want at most %d", sum, most)
	}
}

func compress(w io.Writer, path string) error {
	file, err := assets.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	gzipped := gzip.NewWriter(w)
	if _, err := io.Copy(gzipped, file); err != nil {
		return err
	}
	return gzipped.Close()
}

// counter counts the bytes that are written to it.
type counter int

func (c *counter) Write(p []byte) (int, error) {
	*c += counter(len(p))
	return len(p), nil
}
