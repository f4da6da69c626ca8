package file_test

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
)

// A Parquet file that is being written is found when it is complete, in either order.
func TestFileIsBeingWritten(t *testing.T) {
	for _, order := range []file.Order{file.ByTime, file.ByName} {
		t.Run(string(order), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { discoverWhileWriting(t, order) })
		})
	}
}

func discoverWhileWriting(t *testing.T, order file.Order) {
	dir := t.TempDir()
	for _, name := range []string{"a.csv", "c.csv"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("n\n1\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	f, err := os.Create(filepath.Join(dir, "b.parquet"))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(f.Name(), time.Time{}, time.Now()); err != nil { // in virtual time
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() {
		for range 60 {
			time.Sleep(20 * time.Millisecond)
			if _, err := f.WriteString("1\n"); err != nil {
				done <- err
				return
			}
		}
		done <- f.Close()
	}()
	s := file.Source{URL: dir, Watch: time.Second, Order: order}
	first, err := discover(t, s)
	if err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	for i := range first {
		if first[i].ID == connectors.SplitID(filepath.Join(dir, "b.parquet")) {
			t.Errorf("the first look has found a file that was being written")
		}
		first[i].Ended = true
	}
	all, err := discover(t, s, first...)
	if err != nil {
		t.Fatal(err)
	}
	ids := map[connectors.SplitID]bool{}
	for _, x := range append(first, all...) {
		ids[x.ID] = true
	}
	if len(ids) != 3 {
		t.Errorf("two looks have found %v, want three files", ids)
	}
}
