package main

import (
	"fmt"
	"os"
	"slices"

	"github.com/alecthomas/kong"
	kongcompletion "github.com/jotaen/kong-completion"

	"github.com/sabot-stream/sabot/internal/cli/command"
	"github.com/sabot-stream/sabot/internal/cli/jobcmd"
)

type completionCmd struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"The shell: bash, zsh or fish."`
}

// Help says how to install the script.
func (completionCmd) Help() string {
	return `Add the line for your shell to its startup file:

    eval "$(sabot completion bash)"    # ~/.bashrc
    eval "$(sabot completion zsh)"     # ~/.zshrc, after compinit
    sabot completion fish | source     # ~/.config/fish/config.fish`
}

// Run prints a script that makes the shell call this program for suggestions.
func (c completionCmd) Run(k *kong.Context) error {
	err := (&kongcompletion.Completion{Shell: c.Shell, Code: true}).Run(k)
	if err == nil && c.Shell == "fish" { // unlike the others, fish would never fall back on file names
		_, err = fmt.Fprintln(k.Stdout, "complete -c sabot -n 'not __fish_use_subcommand' -F")
	}
	return err
}

// completing reports whether a shell has started this process to get suggestions.
func completing() bool { return os.Getenv("COMP_LINE") != "" }

// complete prints the suggestions for the line in COMP_LINE, and returns the exit code.
func complete() (code int) {
	parser, err := command.New(&cli{}, kong.Name("sabot"))
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		return 1
	}
	for _, c := range parser.Model.Leaves(true) {
		c.Flags = slices.DeleteFunc(c.Flags, func(f *kong.Flag) bool { return !jobcmd.Reads(c.Name, f) })
	}
	kongcompletion.Register(parser, kongcompletion.WithExitFunc(func(c int) { code = max(code, c) }))
	return code
}
