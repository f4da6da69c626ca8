package programs

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/deal"
	"github.com/sabot-stream/sabot/internal/testutil/oracle"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// inputRows takes long enough at inputRate for several checkpoints.
const (
	inputRows = 60_000
	inputRate = "20000"
)

// dealt returns a job whose input is a single file in this format, the content of the file, and its
// flights.
func dealt(t *testing.T, format string) (j *job, text []byte, written []oracle.Flight) {
	t.Helper()
	how := deal.Options{Seed: 1, Files: 1, Format: format}
	pattern, written, err := deal.Write(t.TempDir(), mustFlights(t, slice)[:inputRows], how)
	if err != nil {
		t.Fatal(err)
	}
	path := strings.ReplaceAll(pattern, "*", "00")
	if text, err = os.ReadFile(path); err != nil {
		t.Fatal(err)
	}
	return newJob(t, "flights", path), text, written
}

// begin starts the example and returns after the first checkpoint with rows. The function ended
// waits for the process to exit.
func (j *job) begin(stdin io.Reader, flags ...string) (p *os.Process, ended func() (output string, code int)) {
	j.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	cmd := j.command(ctx, append([]string{"--rate", inputRate, "--checkpoint", "200ms"}, flags...)...)
	var out bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, &out, &out
	if err := cmd.Start(); err != nil {
		j.t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer cancel()
		_ = cmd.Wait() // the exit code is checked by the caller
	}()
	ended = func() (string, int) {
		<-done
		return out.String(), cmd.ProcessState.ExitCode()
	}
	for {
		if s, ok := j.inspect(); ok && s.RowsRead > 0 {
			return cmd.Process, ended
		}
		select {
		case <-done:
			j.t.Fatalf("%s ended before its first checkpoint:\n%s", j.example, &out)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// If a text file is truncated while the job reads it, the job fails instead of ending early.
func TestTruncatedInput(t *testing.T) {
	tier.Integration(t)
	for _, format := range []string{"csv", "jsonl"} {
		t.Run(format, func(t *testing.T) {
			j, text, written := dealt(t, format)
			_, ended := j.begin(nil)
			if err := os.Truncate(j.input, int64(len(text)/2)); err != nil {
				t.Fatal(err)
			}
			out, code := ended()
			if code == 0 {
				t.Fatalf("the job succeeded with a truncated file:\n%s", out)
			}
			mustContain(t, out, "part-00."+format+" has changed since the job's first start",
				fmt.Sprintf("it had %d bytes and has %d", len(text), len(text)/2))
			if err := os.WriteFile(j.input, text, 0o644); err != nil {
				t.Fatal(err)
			}
			j.finish()
			j.exact(written)
		})
	}
}

// A killed job that reads a pipe resumes if it gets the same data again. Otherwise it fails and
// explains the missing data.
func TestStandardInput(t *testing.T) {
	j, text, written := dealt(t, "csv")
	p, ended := j.begin(bytes.NewReader(text), "--input", "-")
	if err := p.Kill(); err != nil {
		t.Fatal(err)
	}
	ended()
	again := func(stdin []byte) (string, int) {
		cmd := j.command(t.Context(), "--input", "-")
		cmd.Stdin = bytes.NewReader(stdin)
		out, _ := cmd.CombinedOutput()
		return string(out), cmd.ProcessState.ExitCode()
	}
	for name, rest := range map[string][]byte{"nothing": nil, "the end": text[len(text)/2:]} {
		out, code := again(rest)
		if code == 0 {
			t.Fatalf("the job succeeded with %s of its input:\n%s", name, out)
		}
		mustContain(t, out, "standard input does not repeat the data that the job has read", "pipe it again", "--fresh")
	}
	if out, code := again(text); code != 0 {
		t.Fatalf("with the same input, the job exited with %d:\n%s", code, out)
	}
	j.exact(written)
	if out, code := again(nil); code != 0 || !strings.Contains(out, "already ended") {
		t.Errorf("a finished job exited with %d:\n%s", code, out)
	}
}

// A killed job resumes in the middle of a compressed file.
func TestCompressedInput(t *testing.T) {
	tier.Integration(t)
	j, _, written := dealt(t, "csv")
	if out, err := exec.Command("gzip", j.input).CombinedOutput(); err != nil {
		t.Skipf("gzip: %v\n%s", err, out)
	}
	j.input += ".gz"
	p, ended := j.begin(nil)
	if err := p.Kill(); err != nil {
		t.Fatal(err)
	}
	ended()
	j.finish()
	j.exact(written)
}

// A job that waits for a pipe exits on a signal, whether or not the pipe has a writer.
func TestSignalAtPipe(t *testing.T) {
	tier.Full(t)
	path := filepath.Join(t.TempDir(), "pipe.csv")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	for name, write := range map[string]func() io.Closer{
		"no writer": func() io.Closer { return io.NopCloser(nil) },
		"a writer that pauses": func() io.Closer {
			f, err := os.OpenFile(path, os.O_WRONLY, 0) // waits for the job
			if err == nil {
				_, err = io.WriteString(f, "date,origin,destination,delay,distance\n2024-01-01T00:00:00Z,A,B,1,2\n")
			}
			if err != nil {
				t.Error(err)
			}
			return f
		},
	} {
		t.Run(name, func(t *testing.T) {
			j := newJob(t, "flights", path)
			log, err := os.Create(filepath.Join(t.TempDir(), "log"))
			if err != nil {
				t.Fatal(err)
			}
			defer log.Close()
			output := func() string {
				text, err := os.ReadFile(log.Name())
				if err != nil {
					t.Fatal(err)
				}
				return string(text)
			}
			cmd := j.command(t.Context())
			cmd.Stdout, cmd.Stderr = log, log
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			defer write().Close()
			tier.Wait(t, "the job to block on the pipe", func() bool {
				if name == "no writer" {
					return strings.Contains(output(), "Waiting for the first rows")
				}
				s, ok := j.inspect()
				return ok && s.RowsRead == 1
			}, output)
			if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
				t.Fatal(err)
			}
			late := time.AfterFunc(20*time.Second, func() { _ = cmd.Process.Kill() })
			_ = cmd.Wait() // the exit code is checked by the caller
			if !late.Stop() {
				t.Fatalf("the job did not exit within 20 seconds of SIGTERM:\n%s", output())
			}
			if code := cmd.ProcessState.ExitCode(); code != 128+int(syscall.SIGTERM) {
				t.Errorf("the job exited with %d, want %d:\n%s", code, 128+int(syscall.SIGTERM), output())
			}
		})
	}
}
