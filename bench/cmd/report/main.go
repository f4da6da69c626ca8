// Command report produces the figures of docs/PERFORMANCE.md in two steps:
//
//	report measure   runs the benchmarks in sections.go, and records them in bench/results.jsonl
//	report draw      rewrites the page's generated blocks and its charts from that file
//
// Run it in the root of the repository, through make bench-report or make bench-page.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
)

const (
	resultsPath = "bench/results.jsonl"
	pagePath    = "docs/PERFORMANCE.md"
	readmePath  = "bench/README.md"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	switch {
	case len(args) == 1 && args[0] == "draw":
		files, err := draw(".")
		for path, text := range files {
			err = errors.Join(err, os.WriteFile(path, []byte(text), 0o644))
		}
		return err
	case len(args) > 0 && args[0] == "measure":
		flags := flag.NewFlagSet("measure", flag.ExitOnError)
		only := flags.String("only", "",
			"comma-separated prefixes of the sections to run (default: all but "+strings.Join(onRequest, ", ")+")")
		smoke := flags.Bool("smoke", false, "use tiny sizes, as a smoke test")
		_ = flags.Parse(args[1:]) // exits on errors
		chosen, err := choose(*only)
		if err != nil {
			return err
		}
		commit, err := exec.Command("git", "rev-parse", "--short", "HEAD").Output()
		if err != nil {
			return fmt.Errorf("find the current commit: %w", err)
		}
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		return measure(ctx, resultsPath, strings.TrimSpace(string(commit)), chosen, *smoke)
	}
	return errors.New("usage: report measure [-only SECTION,...] [-smoke], or report draw")
}
