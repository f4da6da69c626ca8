// Package preflight implements the commands check and preview, which try a job without changing
// anything. Both call connectors under a dry-run context; see package dryrun.
package preflight

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/objstore"
)

// Report collects the findings of concurrent checks. One goroutine calls its methods.
type Report struct {
	Timeout time.Duration // of each check

	sections []*Section
	running  sync.WaitGroup
}

// Section holds the findings about one part of a job. It implements dryrun.Reporter.
type Section struct {
	name            string
	mu              sync.Mutex
	problems, notes []string
	unreachable     bool
}

// Section returns the section with the given name, which it adds if necessary.
func (r *Report) Section(name string) *Section {
	if i := slices.IndexFunc(r.sections, func(s *Section) bool { return s.name == name }); i >= 0 {
		return r.sections[i]
	}
	s := &Section{name: name}
	r.sections = append(r.sections, s)
	return s
}

// Problem records each of the errors that err joins. An unsupported operation becomes a note.
func (s *Section) Problem(err error) {
	if all, ok := err.(interface{ Unwrap() []error }); ok && err.Error() == errors.Join(all.Unwrap()...).Error() {
		for _, err := range all.Unwrap() {
			s.Problem(err)
		}
		return
	}
	switch {
	case err == nil:
	case errors.Is(err, errors.ErrUnsupported):
		s.Note("not tested: " + strings.TrimSuffix(err.Error(), ": "+errors.ErrUnsupported.Error()))
	case objstore.IsTransient(err):
		s.add(&s.problems, err.Error()+"\nCheck the address, that the server is running, and that this machine can reach it.")
		s.mu.Lock()
		defer s.mu.Unlock()
		s.unreachable = true
	default:
		s.add(&s.problems, err.Error())
	}
}

// Note records a finding that needs no action.
func (s *Section) Note(text string) { s.add(&s.notes, text) }

func (s *Section) add(to *[]string, text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if text = strings.TrimSpace(text); !slices.Contains(*to, text) {
		*to = append(*to, text)
	}
}

// State reports whether the section has problems, and whether one of them is an unreachable server.
func (s *Section) State() (failed, unreachable bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.problems) > 0, s.unreachable
}

// Go starts a check, unless an earlier check of the section has found its server unreachable.
func (r *Report) Go(ctx context.Context, s *Section, check func(context.Context) error) {
	if _, unreachable := s.State(); !unreachable {
		r.running.Go(func() { s.Problem(Within(dryrun.With(ctx, s), r.Timeout, check)) })
	}
}

// Wait waits for the checks that have been started.
func (r *Report) Wait() { r.running.Wait() }

// Within calls f with a timeout. If f overruns it by a second, it is left running in the background.
func Within(ctx context.Context, timeout time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- f(ctx) }()
	limit := clock.Real().NewTimer(timeout + time.Second)
	defer limit.Stop()
	select {
	case err := <-result:
		return err
	case <-limit.C:
		return base.WithKind(base.Retry, fmt.Errorf("no response within %s (--timeout)", timeout))
	}
}

// Err returns all problems as one error, or nil. Its kind is Retry if any server is unreachable.
func (r *Report) Err() error {
	var problems []error
	kind := base.Invalid
	for _, s := range r.sections {
		s.mu.Lock()
		for _, text := range s.problems {
			problems = append(problems, fmt.Errorf("%s: %s", s.name, text))
		}
		if s.unreachable {
			kind = base.Retry
		}
		s.mu.Unlock()
	}
	if problems == nil {
		return nil
	}
	return base.WithKind(kind, errors.Join(problems...))
}

// Print writes all findings, and returns the number of problems.
func (r *Report) Print(w io.Writer) (problems int) {
	const indent = "        "
	hasWarned := false
	for _, s := range r.sections {
		s.mu.Lock()
		verdict, lines := "ok  ", slices.Clone(s.problems)
		problems += len(lines)
		if len(lines) > 0 {
			verdict = "FAIL"
		}
		for _, note := range s.notes {
			if note == connectors.RowSecurityWarning { // It concerns the whole job.
				if hasWarned {
					continue
				}
				hasWarned = true
			}
			lines = append(lines, "note: "+note)
		}
		s.mu.Unlock()
		fmt.Fprintf(w, "%s  %s\n", verdict, s.name)
		for _, text := range lines {
			fmt.Fprintln(w, indent+strings.ReplaceAll(strings.ReplaceAll(text, "\n\n", "\n"), "\n", "\n  "+indent))
		}
	}
	if problems == 0 {
		fmt.Fprintln(w, "All checks passed. Nothing was changed.")
	} else {
		fmt.Fprintf(w, "Found %s. Nothing was changed.\n", english.Plural(problems, "problem", ""))
	}
	return problems
}
