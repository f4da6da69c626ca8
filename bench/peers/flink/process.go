package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

// timings is the JVM's report for one run, in seconds.
type timings struct {
	CPU    float64 `json:"cpu"`
	JIT    float64 `json:"jit"` // part of CPU
	Wall   float64 `json:"wall"`
	Failed bool    `json:"failed"`
}

// command returns a command that is pinned to the chosen CPU, if taskset is available.
func (o options) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	if taskset, err := exec.LookPath("taskset"); err == nil && o.core >= 0 {
		return exec.CommandContext(ctx, taskset, append([]string{"-c", strconv.Itoa(o.core), program}, args...)...)
	}
	return exec.CommandContext(ctx, program, args...)
}

// sabot runs a job in a child process and returns its CPU time in seconds.
func (o options) sabot(ctx context.Context, name, events, work string) (float64, error) {
	text, err := script(name)
	if err != nil {
		return 0, err
	}
	text = strings.NewReplacer("${events}", events, "${output}", filepath.Join(work, "out")).Replace(text)
	path := filepath.Join(work, "job.sql")
	if err := errors.Join(os.MkdirAll(work, 0o777), os.WriteFile(path, []byte(text), 0o644)); err != nil {
		return 0, err
	}
	cmd := o.command(ctx, "bin/sabot", "run", path, "--bucket", filepath.Join(work, "bucket"))
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		return 0, fmt.Errorf("run it on Sabot: %w\n%s", err, out)
	}
	return (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds(), nil
}

// jvm is a long-lived process that runs Flink jobs on request.
type jvm struct {
	cmd *exec.Cmd
	in  io.WriteCloser
	out *bufio.Reader
	log string
}

// addOpens lists the Java packages that Flink accesses by reflection.
const addOpens = "java.lang java.lang.invoke java.nio java.time java.util java.util.concurrent sun.nio.ch"

func (o options) startFlink(ctx context.Context) (*jvm, error) {
	args := []string{"-Xmx" + o.heap, "-XX:ActiveProcessorCount=1", "-XX:-UseDynamicNumberOfCompilerThreads",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=error"}
	for p := range strings.FieldsSeq(addOpens) {
		args = append(args, "--add-opens=java.base/"+p+"=ALL-UNNAMED")
	}
	args = append(args, "-cp", "bin/flink:bench/peers/flink/java:.tools/flink/*", "sabot.bench.Main")
	log, err := os.Create(filepath.Join(o.dir, "flink.log"))
	if err != nil {
		return nil, err
	}
	defer log.Close() // the process has its own handle
	cmd := o.command(ctx, "java", args...)
	cmd.Stderr = log
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start Flink: %w", err)
	}
	return &jvm{cmd, in, bufio.NewReader(out), log.Name()}, nil
}

// run runs a job on Flink. work must be a new folder.
func (v *jvm) run(name, input, work string) (f timings, err error) {
	if err := os.MkdirAll(work, 0o777); err != nil {
		return f, err
	}
	if _, err := fmt.Fprintf(v.in, "%s\t%s\t%s\n", name, input, work); err != nil {
		return f, fmt.Errorf("the JVM has exited, see %s: %w", v.log, err)
	}
	line, err := v.out.ReadBytes('\n')
	if err != nil {
		return f, fmt.Errorf("the JVM has exited, see %s: %w", v.log, err)
	}
	if err := json.Unmarshal(line, &f); err != nil {
		return f, fmt.Errorf("read Flink's answer %q: %w", line, err)
	}
	if f.Failed {
		return f, fmt.Errorf("the job has failed on Flink, see %s", v.log)
	}
	return f, nil
}

func (v *jvm) stop() error { return errors.Join(v.in.Close(), v.cmd.Wait()) }
