package tier

import (
	"testing"
	"time"
)

// Timeout bounds a wait for something that must happen. It exists only to end a test that hangs, so
// it is long enough for an overloaded machine.
const Timeout = 3 * time.Minute

// Wait polls done until it returns true, and fails the test after [Timeout]. The description completes
// the sentence "timed out waiting for ...". Call Wait from the test's goroutine. It also works in
// the virtual time of testing/synctest. After a timeout, it adds the diagnostics to the message.
func Wait(t testing.TB, description string, done func() bool, diagnostics ...func() string) {
	t.Helper()
	deadline := time.Now().Add(Timeout)
	for pause := time.Millisecond; !done(); pause = min(2*pause, 50*time.Millisecond) {
		if time.Now().After(deadline) {
			for _, d := range diagnostics {
				description += "\n" + d()
			}
			t.Fatalf("timed out waiting for %s", description)
		}
		time.Sleep(pause)
	}
}
