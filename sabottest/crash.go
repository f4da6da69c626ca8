package sabottest

import (
	"errors"
	"fmt"
	"sync"

	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/objstore"
)

// errCrashed simulates the death of a process: every later storage call fails, and so does the run.
var errCrashed = errors.New("crashed by the test")

// errInjected is the failure of a single storage call in a process that survives it.
var errInjected = fmt.Errorf("failed by the test: %w", objstore.ErrAmbiguous)

// crashPoint injects a fault at one storage call, counted across restarts. If at is negative, it
// only counts calls.
type crashPoint struct {
	at    int
	after bool
	err   error // errCrashed or errInjected

	mu    sync.Mutex
	calls []fault.Call
}

// wrap returns the bucket for one simulated process. It calls kill when the process crashes.
func (p *crashPoint) wrap(under objstore.Bucket, kill func()) objstore.Bucket {
	return fault.Wrap(under, func(c fault.Call) (f fault.Fault) {
		p.mu.Lock()
		defer p.mu.Unlock()
		n := len(p.calls)
		p.calls = append(p.calls, c)
		if n != p.at {
			return f
		}
		if p.err == errCrashed {
			f.Kill = true
			kill()
		}
		if p.after {
			f.After = p.err
		} else {
			f.Before = p.err
		}
		return f
	})
}
