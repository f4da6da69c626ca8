package main

import (
	"slices"

	"github.com/alecthomas/kong"

	"github.com/sabot-stream/sabot/internal/cli/jobcmd"
)

const about = `Sabot keeps the results of SQL up to date, with its state in a bucket.

A command's first argument names the job, by its file or by its name: sabot status job.sql, or sabot status orders.`

// printHelp is a kong.HelpPrinter that lists only one level of commands.
func printHelp(options kong.HelpOptions, k *kong.Context) error {
	tidyForHelp(k.Model.Node)
	jobcmd.HideUnread(k)
	options.NoExpandSubcommands = true
	return kong.DefaultHelpPrinter(options, k)
}

// tidyForHelp adapts a grammar for display, after which it is unfit for parsing. Kong allows no required
// argument after the optional job, so those have the tag "needed" instead; see target.require.
func tidyForHelp(n *kong.Node) {
	for _, arg := range n.Positional {
		arg.Required = arg.Required || arg.Tag.Has("needed")
		arg.Tag.Optional = false // or its brackets would enclose the following arguments
	}
	for _, f := range n.Flags {
		if slices.Contains(f.Envs, "-") {
			f.Envs, f.Tag.Envs = nil, nil
		}
	}
	for _, child := range n.Children {
		tidyForHelp(child)
	}
}
