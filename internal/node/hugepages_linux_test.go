package node

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"unsafe"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// The heap hands out the addresses for which Linux was asked for huge pages. The test runs in a new process, as a job
// does: in this one, other tests may have left free memory at lower addresses.
func TestHugePages(t *testing.T) {
	tier.Full(t)
	if _, err := os.Stat("/sys/kernel/mm/transparent_hugepage"); err != nil {
		t.Skip("the kernel has no transparent huge pages")
	}
	const standalone = "SABOT_TEST_ALONE"
	if os.Getenv(standalone) == "" {
		cmd := exec.Command(os.Args[0], "-test.run=^TestHugePages$")
		cmd.Env = append(os.Environ(), standalone+"=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v:\n%s", err, out)
		}
		return
	}
	var flags string
	for range 10 { // the heap may hand out other addresses while it is being swept
		advise(minHugeBytes)
		runtime.GC()
		b := make([]byte, minHugeBytes) // usually reuses the address range, as allocation is first-fit
		flags = flagsOf(t, uintptr(unsafe.Pointer(unsafe.SliceData(b)))+minHugeBytes/2)
		if strings.Contains(flags, " hg") {
			return
		}
	}
	t.Errorf("new slices lie in memory without huge pages, whose flags are%s", flags)
}

// flagsOf returns the flags of the memory at an address.
func flagsOf(t *testing.T, at uintptr) string {
	t.Helper()
	maps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	inside := false
	for line := range strings.Lines(string(maps)) {
		var from, to uintptr
		if n, _ := fmt.Sscanf(line, "%x-%x ", &from, &to); n == 2 {
			inside = from <= at && at < to
		}
		if flags, ok := strings.CutPrefix(line, "VmFlags:"); ok && inside {
			return flags
		}
	}
	t.Fatal("/proc/self/smaps does not list the memory of a new slice")
	return ""
}
