// Command image builds a job's program for several platforms and makes a container image of it. It
// needs Go, but neither Docker nor a base image.
//
//	go run ./cmd/image -dir .. -output ../bin/image/flights ./examples/flights
//	go run ./cmd/image -dir ~/words -push ghcr.io/me/words:1 .
//	go run ./cmd/image -dir .. -python ~/fraud -push ghcr.io/me/fraud:1 ./cmd/sabot
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"

	"github.com/sabot-stream/sabot/deploy/image"
	"github.com/sabot-stream/sabot/deploy/internal/program"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("image", flag.ContinueOnError)
	dir := flags.String("dir", ".", "`folder` of the program's module")
	platforms := flags.String("platforms", "linux/amd64,linux/arm64", "platforms of the image")
	output := flags.String("output", "", "`folder` for an OCI layout")
	push := flags.String("push", "", "registry, name and tag to push to, such as ghcr.io/me/flights:1")
	var python image.Python
	flags.StringVar(&python.Folder, "python", "", "`folder` of a job whose Python code and requirements.txt to add")
	include := flags.String("include", "", "`patterns` of files to add besides *.sql and *.py, separated by spaces")
	flags.StringVar(&python.Mirror, "debian", image.DebianMirror, "`URL` of the mirror that supplies Python")
	flags.StringVar(&python.UV, "uv", "uv", "`program` that installs the requirements")
	flags.Usage = func() {
		fmt.Fprint(flags.Output(), "usage: image [flags] PACKAGE\n\n")
		flags.PrintDefaults()
	}
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() != 1 {
		return errors.New("name one package, such as ./examples/flights")
	}
	if *output == "" && *push == "" {
		return errors.New("set -output, -push or both")
	}
	if *include != "" && python.Folder == "" {
		return errors.New("-include needs -python")
	}
	python.Include = strings.Fields(*include)
	made, err := build(ctx, *dir, flags.Arg(0), strings.Split(*platforms, ","), python)
	if err != nil {
		return err
	}
	if *output != "" {
		if err := made.Write(*output); err != nil {
			return err
		}
		fmt.Println("Wrote", *output)
	}
	if *push != "" {
		pushed, err := made.Push(ctx, *push)
		if err != nil {
			return err
		}
		fmt.Println("Pushed", pushed.Digest)
		fmt.Println("For AWS Lambda, use", strings.Join(pushed.Platforms, " or "))
	}
	return nil
}

func build(ctx context.Context, dir, pkg string, platforms []string, python image.Python) (*image.Image, error) {
	name, err := program.Name(ctx, dir, pkg)
	if err != nil {
		return nil, err
	}
	work, err := os.MkdirTemp("", "sabot-image")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(work)
	var programs []program.Program
	for _, platform := range platforms {
		path := filepath.Join(work, strings.ReplaceAll(platform, "/", "-"), name)
		p, err := program.Build(ctx, dir, pkg, platform, path)
		if err != nil {
			return nil, err
		}
		programs = append(programs, p)
	}
	if python.Folder != "" {
		return image.NewPython(ctx, python, name, programs...)
	}
	return image.New(name, programs...)
}
