package programs

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var kills = flag.Int("kills", 0, "how often TestKilled kills each job; 0 means 30 times, or 8 with -short")

// killable returns the number of rows per second for a job that is killed this often, low enough
// that the input does not end before the last kill.
func killable(kills int) int { return min(15_000, 15_000*30/kills) }

// The flights job resumes after a kill and publishes exactly the output of an undisturbed run.
func TestResumesAfterKill(t *testing.T) { resumeAfterKills(t, "flights", 2) }

func TestResumesAfterManyKills(t *testing.T) {
	tier.Integration(t)
	kills := tier.Scale(8, 20)
	for _, example := range examples() {
		t.Run(example, func(t *testing.T) { resumeAfterKills(t, example, kills) })
	}
}

func resumeAfterKills(t *testing.T, example string, kills int) {
	t.Parallel()
	j := newJob(t, example, slice)
	for range kills {
		cmd := j.command(t.Context(), "--rate", "2000", "--checkpoint", "50ms")
		startUntilCommit(t, cmd, j.bucket())
		_ = cmd.Process.Kill() // the exit code is checked below
		err := cmd.Wait()
		if cmd.ProcessState.Exited() {
			t.Fatalf("the job exited before the kill: %v", err)
		}
	}
	mustContain(t, j.finish(), "Resuming job")
	j.exact(mustFlights(t, slice))
	j.clean()
}

// startUntilCommit starts a job and waits until it has committed further rows.
func startUntilCommit(t *testing.T, cmd *exec.Cmd, bucket string) {
	t.Helper()
	before, _ := inspect(t, bucket)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	tier.Wait(t, "a checkpoint with new rows", func() bool {
		s, ok := inspect(t, bucket)
		if ok && s.RowsRead < before.RowsRead {
			t.Fatalf("the committed state went back from %+v to %+v", before, s)
		}
		return s.RowsRead > before.RowsRead
	})
}

// A job that is killed again and again publishes exactly the output of an undisturbed run. It never
// loses a committed row, and after each kill it reads at most two checkpoint intervals of rows
// again.
func TestKilled(t *testing.T) {
	tier.Alone(t)
	flights := mustFlights(t, slice)
	const interval = 100 * time.Millisecond
	kills := *kills
	if kills == 0 {
		kills = 30
		if testing.Short() {
			kills = 8
		}
	}
	killRate := killable(kills)
	for _, ex := range examples() {
		t.Run(ex, func(t *testing.T) {
			j := newJob(t, ex, slice)
			r := rand.New(rand.NewPCG(42, 42))
			resumed, beyond := 0, 0
			var last summary
			for kill := range kills {
				read := j.kill(150*time.Millisecond+time.Duration(r.IntN(150))*time.Millisecond, killRate,
					"--checkpoint", interval.String())
				s, ok := j.inspect()
				if !ok {
					continue // no checkpoint yet
				}
				if s.Epoch < last.Epoch || s.RowsRead < last.RowsRead || s.Term < last.Term {
					t.Fatalf("kill %d: the committed state went back from %+v to %+v", kill, last, s)
				}
				if last.RowsRead > 0 {
					resumed++
				}
				// Uncommitted rows are read again: at most two intervals' worth at the job's rate,
				// and one read ahead. If the machine pauses during a write, there may be more, but
				// this must be rare and within limits.
				again, most := read-s.RowsRead, int64(2*float64(killRate)*interval.Seconds())+int64(killRate/100)
				if again > most {
					beyond++
				}
				if again > 10*most {
					t.Errorf("kill %d: %d rows must be read again, want at most %d", kill, again, most)
				}
				last = s
				if s.Finished {
					t.Fatalf("the job finished after %d kills, so its rate is too high for this test", kill)
				}
			}
			if beyond > kills/3 {
				t.Errorf("after %d of %d kills, more than two intervals of rows must be read again", beyond, kills)
			}
			if want := kills * 2 / 3; resumed < want {
				t.Errorf("%d of %d runs resumed from a checkpoint with rows, want at least %d", resumed, kills, want)
			}
			out := j.finish()
			mustContain(t, out, "Resuming job")
			j.exact(flights)
			j.clean()
		})
	}
}

// kill runs the job at a rate, kills it after a while, and returns an upper bound for the rows that
// it had read: the rows committed at its start, plus the rate times the elapsed time.
func (j *job) kill(after time.Duration, rate int, flags ...string) int64 {
	j.t.Helper()
	before, _ := j.inspect()
	cmd := j.command(context.Background(), append(flags, "--rate", fmt.Sprint(rate))...)
	start := time.Now()
	if err := cmd.Start(); err != nil {
		j.t.Fatal(err)
	}
	time.Sleep(after)
	if err := cmd.Process.Kill(); err != nil {
		j.t.Fatal(err)
	}
	_ = cmd.Wait() // returns the kill as an error
	return before.RowsRead + int64(time.Since(start).Seconds()*float64(rate))
}

// killCommitted runs a job until it has some checkpoints, and kills it.
func (j *job) killCommitted() {
	j.t.Helper()
	j.signalCommitted(syscall.SIGKILL)
}

// signalCommitted runs a job until it has some checkpoints, and ends it with a signal.
func (j *job) signalCommitted(sig syscall.Signal) {
	j.t.Helper()
	cmd := j.command(context.Background(), "--rate", "5000", "--checkpoint", "50ms")
	if err := cmd.Start(); err != nil {
		j.t.Fatal(err)
	}
	defer func() {
		_ = cmd.Process.Signal(sig)
		_ = cmd.Wait() // returns the signal as an error
	}()
	tier.Wait(j.t, "committed rows", func() bool { s, _ := j.inspect(); return s.RowsRead >= 2000 })
	j.reaches(3)
}

// On a signal, a job takes a final checkpoint, prints how to resume, and exits with the signal's
// exit code. It does not fire open windows.
func TestSignals(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	flights := mustFlights(t, slice)
	for sig, code := range map[syscall.Signal]int{syscall.SIGINT: 130, syscall.SIGTERM: 143} {
		for _, ex := range examples() {
			t.Run(ex+"/"+sig.String(), func(t *testing.T) {
				j := newJob(t, ex, slice)
				var out strings.Builder
				address := freeport.Must(t)
				cmd := j.command(t.Context(), "--rate", "5000", "--checkpoint", "1h", "--http", address)
				cmd.Stdout = &out
				if err := cmd.Start(); err != nil {
					t.Fatal(err)
				}
				tier.Wait(t, "the job to read rows", func() bool { return hasRead(address) })
				if err := cmd.Process.Signal(sig); err != nil {
					t.Fatal(err)
				}
				_ = cmd.Wait() // the exit code is checked below
				if got := cmd.ProcessState.ExitCode(); got != code {
					t.Fatalf("exit code %d, want %d\n%s", got, code, out.String())
				}
				mustContain(t, out.String(), "The next run resumes from there")
				s, _ := j.inspect()
				if s.RowsRead == 0 || s.Finished {
					t.Fatalf("no final checkpoint after the signal: %+v", s)
				}
				j.finish()
				j.exact(flights)
				j.clean()
			})
		}
	}
}

var rowsReadMetric = regexp.MustCompile(`(?m)^\w*worker_rows_total(\{.*\})? [1-9]`)

// hasRead reports whether the metrics at an address show rows, which need not be committed.
func hasRead(address string) bool {
	response, err := http.Get("http://" + address + "/metrics")
	if err != nil {
		return false
	}
	defer response.Body.Close()
	metrics, err := io.ReadAll(response.Body)
	return err == nil && rowsReadMetric.Match(metrics)
}

// Both fsck and the next run detect a missing or damaged pack, and name it.
func TestDamagedState(t *testing.T) {
	tier.Integration(t)
	damage := map[string]func(path string) error{
		"deleted": os.Remove,
		"flipped": func(path string) error {
			b, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			for i := 0; i < len(b); i += 100 { // a run need not read every segment of a pack
				b[i] ^= 1
			}
			return os.WriteFile(path, b, 0o644)
		},
	}
	for name, do := range damage {
		t.Run(name, func(t *testing.T) {
			j := newJob(t, "routes", slice)
			j.signalCommitted(syscall.SIGTERM) // a killed job may have all its state in the manifest
			j.clean()
			packs, err := filepath.Glob(filepath.Join(j.bucket(), "routes", "packs", "*"))
			if err != nil || len(packs) == 0 {
				t.Fatalf("no packs to damage: %v", err)
			}
			for _, p := range packs { // all of them, because some may be garbage
				if err := do(p); err != nil {
					t.Fatal(err)
				}
			}
			out, code := j.fsck()
			if code != 1 {
				t.Errorf("fsck exited with %d, want 1\n%s", code, out)
			}
			mustContain(t, out, "bad: routes/packs/")
			_, stderr, code := j.run()
			if code != 1 {
				t.Errorf("a run with damaged state exited with %d, want 1", code)
			}
			mustContain(t, stderr, "routes/packs/")
		})
	}
}

// reaches waits until a running job has committed the checkpoint with a number.
func (j *job) reaches(epoch uint64) {
	j.t.Helper()
	tier.Wait(j.t, fmt.Sprint("checkpoint ", epoch, " of ", j.example), func() bool {
		s, ok := j.inspect()
		if ok && s.Ended {
			j.t.Fatalf("%s had read all its input before it was killed", j.example)
		}
		return ok && s.Epoch >= epoch
	})
}
