package conntest

import (
	"bytes"
	"flag"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"
)

var (
	kills   = flag.Int("kills", 4, "how often a test kills a job")
	freezes = flag.Int("freezes", 1, "how often a test freezes a job while another process takes over")
)

// JobVariable is the environment variable that makes a test binary run the named job instead of its
// tests. The caller's TestMain must check it.
const JobVariable = "SABOT_TEST_JOB"

// ChaosJob is a job whose processes are killed and frozen at random moments. Each process
// re-executes the test binary.
type ChaosJob struct {
	Kills, Freezes int // the number of faults that InjectFaults injects

	t      *testing.T
	job    string
	args   []string
	random *rand.Rand
	out    output
}

// output collects the standard output and error of all processes.
type output struct {
	mu   sync.Mutex
	text bytes.Buffer // not embedded: io.Copy would use its ReadFrom and bypass the lock
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// NewChaosJob returns the job that TestMain runs under the given name. Its processes receive args,
// a temporary bucket and a short checkpoint interval.
func NewChaosJob(t *testing.T, job string, args ...string) *ChaosJob {
	v := &ChaosJob{t: t, job: job, Kills: *kills, Freezes: *freezes, random: rand.New(rand.NewPCG(1, 2))}
	v.args = append([]string{"--bucket", filepath.Join(t.TempDir(), "state")}, args...)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(v.out.String())
		}
	})
	return v
}

// Start starts a process.
func (v *ChaosJob) Start(more ...string) *exec.Cmd {
	v.t.Helper()
	cmd := exec.Command(os.Args[0], append(slices.Clone(v.args), more...)...)
	cmd.Env = append(os.Environ(), JobVariable+"="+v.job)
	if !slices.Contains(more, "worker") {
		cmd.Args = slices.Insert(cmd.Args, 1, "--checkpoint", "50ms")
	}
	cmd.Stdout, cmd.Stderr = &v.out, &v.out
	if err := cmd.Start(); err != nil {
		v.t.Fatal(err)
	}
	return cmd
}

// Kill kills a process and waits for it to exit.
func (v *ChaosJob) Kill(cmd *exec.Cmd) {
	_ = cmd.Process.Kill() // it may have ended
	_ = cmd.Wait()         // the error only reports the signal
}

func (v *ChaosJob) signal(cmd *exec.Cmd, s os.Signal) {
	v.t.Helper()
	if err := cmd.Process.Signal(s); err != nil {
		v.t.Fatal(err)
	}
}

func (v *ChaosJob) pause() {
	time.Sleep(150*time.Millisecond + time.Duration(v.random.IntN(300))*time.Millisecond)
}

// InjectFaults starts and kills a series of processes. It then freezes processes, and resumes each
// after a successor has taken over. If meanwhile is not nil, it is called before each kill.
func (v *ChaosJob) InjectFaults(meanwhile func(kill int)) {
	v.t.Helper()
	for i := range v.Kills {
		cmd := v.Start()
		v.pause()
		if meanwhile != nil {
			meanwhile(i)
		}
		v.Kill(cmd)
	}
	for range v.Freezes {
		frozen := v.Start()
		v.pause()
		v.signal(frozen, syscall.SIGSTOP)
		owner := v.Start("--take-over")
		v.pause()
		v.signal(frozen, syscall.SIGCONT)
		v.pause()
		v.Kill(owner)
		v.Kill(frozen)
	}
}
