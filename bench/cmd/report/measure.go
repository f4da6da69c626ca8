package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/bench/harness/report"
)

// A record is the latest run of a section, and one line of the results file.
type record struct {
	Section string          `json:"section"`
	Command string          `json:"command"`
	Date    string          `json:"date"`
	Commit  string          `json:"commit"`
	Machine string          `json:"machine"`
	Seconds int             `json:"seconds"` // elapsed time of the command
	Smoke   bool            `json:"smoke,omitempty"`
	Error   string          `json:"error,omitempty"` // if set, Figures may be incomplete
	Figures []report.Figure `json:"figures"`
}

// choose returns the sections whose names start with one of the comma-separated prefixes.
func choose(only string) (chosen []section, err error) {
	var names []string
	for _, s := range sections {
		names = append(names, s.name)
	}
	for prefix := range strings.SplitSeq(only, ",") {
		before := len(chosen)
		for _, s := range sections {
			if strings.HasPrefix(s.name, prefix) && (prefix != "" || !slices.Contains(onRequest, s.name)) {
				chosen = append(chosen, s)
			}
		}
		if len(chosen) == before {
			return nil, fmt.Errorf("no section starts with %q; choose from %s", prefix, strings.Join(names, ", "))
		}
	}
	return chosen, nil
}

// measure runs the sections in order, and saves each as soon as it ends. It continues after a
// section has failed.
func measure(ctx context.Context, path, commit string, chosen []section, smoke bool) (err error) {
	var failed []string
	for _, s := range chosen {
		began := time.Now()
		r := record{
			Section: s.name,
			Command: s.command,
			Date:    began.UTC().Format(time.DateOnly),
			Commit:  commit,
			Machine: machine(),
			Smoke:   smoke,
		}
		if smoke {
			r.Command = strings.TrimSpace(s.command + " " + s.smoke)
		}
		fmt.Printf("== %s: %s\n", s.name, r.Command)
		r.Figures, err = figuresOf(ctx, r.Command)
		if ctx.Err() != nil {
			return fmt.Errorf("interrupted in %s; the sections before it are saved", s.name)
		} else if err != nil {
			r.Error, failed = err.Error(), append(failed, s.name)
		}
		r.Seconds = int(time.Since(began).Seconds())
		fmt.Printf("== %s took %d s %s\n", s.name, r.Seconds, r.Error)
		if err := save(path, r); err != nil {
			return err
		}
	}
	if failed != nil {
		return fmt.Errorf("some sections failed; repeat them with make bench-report ONLY=%s", strings.Join(failed, ","))
	}
	return nil
}

// figuresOf runs a command, and returns the figures that it has printed, even if it fails.
func figuresOf(ctx context.Context, command string) (figures []report.Figure, err error) {
	var out bytes.Buffer
	args := strings.Fields(command)
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr = io.MultiWriter(&out, os.Stdout), os.Stderr
	// SABOT_ variables would set flags that the recorded command does not show.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "SABOT_") })
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // lets it stop its children
	err = cmd.Run()
	for line := range bytes.Lines(out.Bytes()) {
		if f := (report.Figure{}); json.Unmarshal(line, &f) == nil && f.Name != "" {
			figures = append(figures, f)
		}
	}
	if err == nil && figures == nil {
		err = errors.New("the command printed no figures")
	}
	return figures, err
}

// machine describes this machine. It includes the CPU model and the memory only on Linux.
func machine() string {
	text := fmt.Sprintf("%d CPUs", runtime.NumCPU())
	cpu, _ := os.ReadFile("/proc/cpuinfo")
	if m := regexp.MustCompile(`model name\s*: (.*)`).FindSubmatch(cpu); m != nil {
		text += fmt.Sprintf(" (%s)", m[1])
	}
	memory, _ := os.ReadFile("/proc/meminfo")
	if m := regexp.MustCompile(`MemTotal:\s*(\d+)`).FindSubmatch(memory); m != nil {
		kib, _ := strconv.ParseFloat(string(m[1]), 64) // the pattern matches only digits
		text += fmt.Sprintf(", %.0f GiB", kib/(1<<20))
	}
	return fmt.Sprintf("%s, %s/%s, %s", text, runtime.GOOS, runtime.GOARCH, runtime.Version())
}

func load(path string) (records []record, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	for line := range bytes.Lines(text) {
		var r record
		if err := json.Unmarshal(line, &r); err != nil {
			return nil, fmt.Errorf("%s:%d: %w", path, len(records)+1, err)
		}
		records = append(records, r)
	}
	return records, nil
}

// save replaces or appends the record of a section.
func save(path string, r record) error {
	records, err := load(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if i := slices.IndexFunc(records, func(old record) bool { return old.Section == r.Section }); i >= 0 {
		records[i] = r
	} else {
		records = append(records, r)
	}
	var text bytes.Buffer
	for _, r := range records {
		if err := json.NewEncoder(&text).Encode(r); err != nil {
			return err
		}
	}
	if err := os.WriteFile(path+".tmp", text.Bytes(), 0o644); err != nil {
		return err
	}
	return os.Rename(path+".tmp", path)
}
