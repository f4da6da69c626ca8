// Command release builds the files of a release and the image of Sabot. The version is the tag of
// the commit, as Go records it in programs.
//
//	go run ./cmd/release -output ../bin/release -push ghcr.io/sabot-stream/sabot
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
	"github.com/sabot-stream/sabot/deploy/release"
)

var platforms = []string{"linux/amd64", "linux/arm64", "darwin/amd64", "darwin/arm64"}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("release", flag.ContinueOnError)
	root := flags.String("root", "..", "`folder` of the repository")
	output := flags.String("output", "../bin/release", "empty `folder` for the files")
	push := flags.String("push", "", "registry and name of the image to push, such as ghcr.io/sabot-stream/sabot")
	if err := flags.Parse(args); err != nil {
		return err
	}
	// Build each platform once: the archives and the image contain the same executables.
	work, err := os.MkdirTemp("", "sabot-release")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	var all, linux []program.Program
	for _, platform := range platforms {
		path := filepath.Join(work, strings.ReplaceAll(platform, "/", "-"), "sabot")
		p, err := program.Build(ctx, *root, "./cmd/sabot", platform, path, "-buildvcs=true")
		if err != nil {
			return err
		}
		all = append(all, p)
		if p.OS == "linux" {
			linux = append(linux, p)
		}
	}
	made, err := release.New(*root, all)
	if err != nil {
		return err
	}
	if err := made.Write(*output, os.Stdout); err != nil {
		return err
	}
	if *push == "" {
		return nil
	}
	container, err := image.New("sabot", linux...)
	if err != nil {
		return err
	}
	for _, tag := range []string{strings.TrimPrefix(all[0].Version, "v"), "latest"} {
		pushed, err := container.Push(ctx, *push+":"+tag)
		if err != nil {
			return err
		}
		fmt.Println("Pushed", pushed.Digest, "as", tag)
	}
	return nil
}
