package parquet

import (
	"bytes"
	"context"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/storage/remotefile"
)

// The long column chunks of a remote file are checked through a download of their own.
func TestChecksumsOfLongRemoteChunks(t *testing.T) {
	for _, damaged := range []string{"", "in a dictionary", "last page"} {
		body, err := os.ReadFile("../../../connectors/file/testdata/pyarrow/checksums.parquet")
		if err != nil {
			t.Fatal(err)
		}
		if damaged != "" {
			body[bytes.Index(body, []byte(damaged))] ^= 1
		}
		in := remotefile.New(t.Context(), int64(len(body)), func(_ context.Context, at, n int64) ([]byte, error) {
			return body[at : at+n], nil
		})
		t.Cleanup(in.Close)
		f, err := Open("test", in)
		if err != nil {
			t.Fatal(err)
		}
		o := ScanOptions{Remote: in}
		for i := range f.Schema().NumFields() {
			o.Columns = append(o.Columns, i)
		}
		s, err := f.Scan(o)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		s.pages.pieceBytes = 1 // makes every chunk long
		for err == nil {
			rows, _, failure := s.Next()
			if err = failure; err == nil {
				rows.Release()
			}
		}
		if (damaged == "" && err != io.EOF) || (damaged != "" && !strings.Contains(err.Error(), "checksum")) {
			t.Errorf("with damage at %q, the scan ends with %v", damaged, err)
		}
	}
}
