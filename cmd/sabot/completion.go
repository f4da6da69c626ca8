package main

import (
	"fmt"
	"os"
	"slices"

	"github.com/alecthomas/kong"
	kongcompletion "github.com/jotaen/kong-completion"

	"github.com/sabot-stream/sabot/cmd/internal/jobs"
	"github.com/sabot-stream/sabot/internal/cli/command"
	jobrun "github.com/sabot-stream/sabot/run"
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
	parser, job, err := grammars()
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		return 1
	}
	// The commands that run a job hand their arguments to its parser, so they have its flags.
	for _, c := range job.Model.Children {
		own := childNamed(parser.Model.Node, c.Name)
		if own == nil {
			own = c
			parser.Model.Children = append(parser.Model.Children, c)
		}
		own.Flags = slices.Concat(job.Model.Flags, c.Flags)
	}
	kongcompletion.Register(parser, kongcompletion.WithExitFunc(func(c int) { code = max(code, c) }))
	return code
}

// grammars returns the parsers of this program and of the job that it runs.
func grammars() (own, job *kong.Kong, err error) {
	if own, err = command.New(&cli{}, kong.Name("sabot")); err != nil {
		return nil, nil, err
	}
	job, err = command.New(jobrun.Grammar[jobs.Flags](), kong.Name("sabot"))
	return own, job, err
}

func childNamed(n *kong.Node, name string) *kong.Node {
	if i := slices.IndexFunc(n.Children, func(c *kong.Node) bool { return c.Name == name }); i >= 0 {
		return n.Children[i]
	}
	return nil
}
