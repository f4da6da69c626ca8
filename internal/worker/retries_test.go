package worker

import (
	"errors"
	"testing"
	"time"
)

func TestOutages(t *testing.T) {
	var all retryTracker
	older, newer := retryState{of: &all}, retryState{of: &all}
	if text, _ := all.bucket(time.Unix(9, 0)); text != "" {
		t.Errorf("without a failure: %q", text)
	}
	older.failed(time.Unix(10, 0), errors.New("first"))
	newer.failed(time.Unix(20, 0), errors.New("other"))
	older.failed(time.Unix(21, 0), errors.New("second"))
	if text, us := all.bucket(time.Unix(22, 0)); text != "second" || us != 12e6 {
		t.Errorf("longest is %q for %d us, want the latest error of what failed first, for 12 s", text, us)
	}
	older.over()
	if text, us := all.bucket(time.Unix(22, 0)); text != "other" || us != 2e6 {
		t.Errorf("longest is %q for %d us, want the operation that still fails", text, us)
	}
	newer.over()
	if text, _ := all.bucket(time.Unix(22, 0)); text != "" || all.count.Load() != 3 {
		t.Errorf("at the end: %q and %d retries, want nothing and 3", text, all.count.Load())
	}
}
