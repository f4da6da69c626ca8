// Command wheel packs a sabot program into a Python wheel, and prints the wheel's path.
//
//	go run ./cmd/wheel -output ../bin/wheel ../bin/sabot
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"

	"github.com/sabot-stream/sabot/deploy/internal/program"
	"github.com/sabot-stream/sabot/deploy/wheel"
)

func main() {
	if err := run(os.Args[1:]); err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	flags := flag.NewFlagSet("wheel", flag.ContinueOnError)
	root := flags.String("root", "..", "`folder` of the repository")
	output := flags.String("output", "../bin/wheel", "`folder` for the wheel")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() != 1 {
		return errors.New("the only argument must be the path of the sabot program")
	}
	p, err := program.Read(flags.Arg(0))
	if err != nil {
		return err
	}
	name, content, err := wheel.Build(*root, p)
	if err != nil {
		return fmt.Errorf("build the wheel: %w", err)
	}
	if err := os.MkdirAll(*output, 0o755); err != nil {
		return err
	}
	path := filepath.Join(*output, name)
	if err := os.WriteFile(path, content, 0o644); err != nil {
		return err
	}
	_, err = fmt.Println(path)
	return err
}
