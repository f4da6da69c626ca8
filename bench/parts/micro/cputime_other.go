//go:build !linux

package micro

import (
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
)

// threadTime and processTime return the elapsed time, because CPU time is only read on Linux.
func threadTime() (time.Duration, error) { return time.Duration(clock.Real().Now().UnixNano()), nil }

func processTime() (time.Duration, error) { return threadTime() }
