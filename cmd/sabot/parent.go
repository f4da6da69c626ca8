package main

import (
	"os"
	"strconv"
	"syscall"
	"time"
)

// parentVariable holds the id of a parent process that this one must not outlive. The Python module sets it,
// because a notebook's kernel may be killed without a chance to stop its children.
const parentVariable = "SABOT_PARENT_PID"

const parentPollInterval = 250 * time.Millisecond

// stopWithParent sends SIGTERM to this process once its parent has ended. It polls, because the signal that
// Linux offers for this follows a thread of the parent, and macOS has none.
func stopWithParent() {
	parent, err := strconv.Atoi(os.Getenv(parentVariable))
	if err != nil {
		return
	}
	_ = os.Unsetenv(parentVariable) // a handler may run sabot too, with another parent
	go func() {
		for os.Getppid() == parent {
			time.Sleep(parentPollInterval)
		}
		_ = syscall.Kill(os.Getpid(), syscall.SIGTERM) // a process may always signal itself
	}()
}
