package main

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// Real processes serve the page of a job while it runs and, from the bucket alone, after it has stopped.
func TestProcesses(t *testing.T) {
	if browser == nil {
		t.Fatal("there is no Chromium in PATH: install the package chromium")
	}
	bin, dir := t.TempDir(), t.TempDir()
	build := exec.Command("go", "build", "-o", bin, "./cmd/sabot", "./examples/flights")
	build.Dir = "../.."
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the programs: %v\n%s", err, out)
	}
	input, err := filepath.Abs("../../testdata/flights.parquet")
	if err != nil {
		t.Fatal(err)
	}
	job := start(t, dir, filepath.Join(bin, "flights"), "--input", input, "--output", "out", "--bucket", "bucket", "--rate", "3000",
		"--http", "127.0.0.1:0")
	b := open(t, job.page, 1400, 900, false)
	b.wait("Slow", "held to --rate", "catch up", "hourly", "1 worker")
	b.picture("real")
	b.do(chromedp.Navigate(job.page + "#/flights/state?table=hourly&scan=yes"))
	b.wait("avg_delay", "rows at checkpoint")
	b.do(chromedp.Navigate(job.page + "#/flights/actions"))
	b.wait("Create a savepoint")
	b.do(chromedp.SendKeys(chromedp.CSS("input[name=name]"), "monday"+kb.Enter))
	b.wait("Control token")
	b.do(chromedp.SendKeys(chromedp.CSS("dialog input"), "open sesame, please"+kb.Enter))
	b.wait("✓ Create a savepoint", "monday")
	b.picture("real-savepoint")
	job.stop()
	b.wait("No answer")

	all := start(t, dir, filepath.Join(bin, "sabot"), "ui", "--bucket", "bucket", "--listen", "127.0.0.1:0", "--no-open")
	b = open(t, all.page, 1400, 900, false)
	b.wait("Stopped", "it resumes from checkpoint", "hourly")
	b.do(chromedp.Navigate(all.page + "#/flights/state?table=hourly"))
	b.wait("Look up")
	b.do(chromedp.SendKeys(chromedp.CSS(".lookup input"), "ATL"+kb.Enter))
	b.wait("1 row at checkpoint")
	b.do(chromedp.Navigate(all.page + "#/flights/checkpoints"))
	b.wait("monday", "Compare with now")
	b.do(chromedp.Evaluate[chromedp.Void](`document.querySelector("td.links a").click()`))
	b.wait(`savepoint "monday"`, "Back to now", "hourly")
	b.picture("real-past")
	all.stop()
}

// process is a program that serves a page.
type process struct {
	t    *testing.T
	cmd  *exec.Cmd
	page string
}

var address = regexp.MustCompile(`http://[^ ]+/`)

// start starts a program and waits until it says where its page is.
func start(t *testing.T, dir, path string, args ...string) *process {
	t.Helper()
	p := &process{t: t, cmd: exec.Command(path, args...)}
	p.cmd.Dir, p.cmd.Env = dir, append(os.Environ(), "SABOT_TOKEN=open sesame, please")
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	p.cmd.Stdout, p.cmd.Stderr = w, w
	err = p.cmd.Start()
	w.Close() // so that reading ends with the process
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.stop)
	said := strings.Builder{}
	lines := bufio.NewScanner(r)
	for p.page == "" && lines.Scan() {
		p.page = address.FindString(lines.Text())
		said.WriteString(lines.Text() + "\n")
	}
	if p.page == "" {
		t.Fatalf("%s did not say where its page is:\n%s", filepath.Base(path), said.String())
	}
	go func() {
		defer r.Close()
		_, _ = io.Copy(io.Discard, r) // until the process ends
	}()
	return p
}

// stop interrupts the process as Ctrl-C does, and waits for it.
func (p *process) stop() {
	if p.cmd.ProcessState != nil {
		return
	}
	_ = p.cmd.Process.Signal(syscall.SIGINT)
	kill := time.AfterFunc(20*time.Second, func() { _ = p.cmd.Process.Kill() })
	defer kill.Stop()
	_ = p.cmd.Wait() // an interrupt is an error for some programs
}
