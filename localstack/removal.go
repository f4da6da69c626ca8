package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
)

// removeJob removes what the job has created outside the stack, such as a replication slot. The
// store must still be running, and the functions must have ended.
func (f function) removeJob(endpoint string) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	// Outside Lambda, the function's program has the commands of any job.
	rm := exec.CommandContext(ctx, f.bootstrap, "rm", "--bucket", state, "--deployed=no", "--yes")
	rm.Env = append(append(os.Environ(), f.parameters()...), "AWS_ENDPOINT_URL="+endpoint)
	rm.Stdout, rm.Stderr = os.Stderr, os.Stderr
	if err := rm.Run(); err != nil {
		return fmt.Errorf("could not remove the job, so drop its replication slot yourself if it has one: %w", err)
	}
	return nil
}
