package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// console condenses the logs of the servers for a terminal. It omits metrics and the emulator's records of
// invocations, and prints a message only once although every invocation repeats it.
type console struct {
	to io.Writer

	mu     sync.Mutex
	recent []string
}

// remembered is the number of distinct messages after which one may be repeated.
const remembered = 8

var invocationRecord = regexp.MustCompile(`^(START|END|REPORT) RequestId`)

// print prints a line of a log, which may be JSON.
func (c *console) print(line string) {
	var fields map[string]any
	if json.Unmarshal([]byte(line), &fields) == nil {
		line = describe(fields)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if line == "" || invocationRecord.MatchString(line) || slices.Contains(c.recent, line) {
		return
	}
	c.recent = append(c.recent[max(0, len(c.recent)+1-remembered):], line)
	fmt.Fprintln(c.to, time.Now().Format(time.TimeOnly), line)
}

// describe returns the text of a structured record, or "" for metrics.
func describe(fields map[string]any) string {
	if fields["_aws"] != nil {
		return ""
	} else if message, failed := fields["errorMessage"]; failed {
		return fmt.Sprint("the function failed: ", message)
	}
	var parts []string
	if level := fields["level"]; level != nil && level != "INFO" {
		parts = append(parts, fmt.Sprint(level))
	}
	if message := fields["msg"]; message != nil {
		parts = append(parts, fmt.Sprint(message))
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if name != "time" && name != "level" && name != "msg" {
			parts = append(parts, fmt.Sprint(name, "=", fields[name]))
		}
	}
	return strings.Join(parts, " ")
}

// lineWriter passes the complete lines of one process to a console.
type lineWriter struct {
	to      *console
	pending []byte
}

func (w *lineWriter) Write(p []byte) (int, error) {
	w.pending = append(w.pending, p...)
	for {
		line, rest, complete := bytes.Cut(w.pending, []byte("\n"))
		if !complete {
			return len(p), nil
		}
		w.to.print(string(line))
		w.pending = rest
	}
}
