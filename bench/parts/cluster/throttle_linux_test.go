package cluster

import (
	"os/exec"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// A busy machine can only lower the share, so only the upper bound is checked.
func TestThrottle(t *testing.T) {
	tier.Full(t)
	const share = 0.1
	cmd := exec.Command("sh", "-c", `i=0; while [ $i -lt 200000 ]; do i=$((i+1)); done`)
	began := time.Now()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if err := throttle(cmd.Process, share); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}
	cpu, took := cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime(), time.Since(began)
	if cpu.Seconds() > 2*share*took.Seconds() {
		t.Errorf("the process used %s of CPU time in %s, want a share of %v", cpu, took, share)
	}
}
