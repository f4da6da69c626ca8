package file

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/sabot-stream/sabot/objstore"
)

// A writer that is suspended between its comparison and its rename, with the lock held, neither blocks
// its successor nor overwrites it after waking up.
func TestSuspendedWriterIsFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		b, err := Open(dir, Options{})
		if err != nil {
			t.Fatal(err)
		}
		first, err1 := b.PutIf(t.Context(), "CURRENT", []byte("first"), objstore.Absent)
		tmp, err2 := b.temp(objstore.Pieces{[]byte("stale")})
		unlock, err3 := lockFile(filepath.Join(dir, ".CAS"))
		if err := errors.Join(err1, err2, err3); err != nil {
			t.Fatal(err)
		}
		defer unlock()
		path := filepath.Join(dir, "CURRENT")
		err = replace(path, tmp, first, func(from, to string) error {
			if _, err := b.PutIf(t.Context(), "CURRENT", []byte("successor"), first); err != nil {
				t.Errorf("the successor failed: %v", err)
			}
			return os.Rename(from, to)
		})
		if got, _ := os.ReadFile(path); !errors.Is(err, errRevoked) || string(got) != "successor" {
			t.Errorf("the suspended writer returned %v, and the object is %q", err, got)
		}
	})
}
