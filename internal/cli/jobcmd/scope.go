package jobcmd

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/sabot-stream/sabot/internal/base"
)

// All commands parse into one Flags, so that the processes of a job can share their environment and
// configuration file. On its command line, each command accepts only the flags that it reads.

// ErrDrainCluster is the error of a coordinator or a worker that is asked to drain.
var ErrDrainCluster = base.WithKind(base.Invalid,
	errors.New("--drain is for a job that runs in one process: start the program without a role; "+
		"to drain a running cluster, use sabot stop --drain"))

// Reads reports whether a command reads a flag of its own or of a parent.
func Reads(command string, f *kong.Flag) bool {
	return !f.Tag.Has("commands") || slices.Contains(readersOf(f), command)
}

// ReadsSettings reports whether a command also takes a flag from a variable or a configuration file.
// A consent in these settings is meant for a process. As a request, it would outlive them.
func ReadsSettings(command string, f *kong.Flag) bool {
	return command != "repair" || !f.Tag.Has("consent")
}

func readersOf(f *kong.Flag) []string { return strings.Fields(f.Tag.Get("commands")) }

func isAction(f *kong.Flag) bool { return f.Tag.Has("action") }

// commandOf returns the name of the selected command.
func commandOf(k *kong.Context) string {
	if p, ok := k.Model.Target.Addr().Interface().(interface{ role() string }); ok {
		return p.role()
	}
	if selected := k.Selected(); selected != nil {
		return selected.Name
	}
	return "run"
}

// HideUnread hides the flags and variables that the selected command does not read from its help.
func HideUnread(k *kong.Context) {
	for _, f := range k.Flags() {
		f.Hidden = f.Hidden || !Reads(commandOf(k), f)
		if !ReadsSettings(commandOf(k), f) {
			f.Envs, f.Tag.Envs = nil, nil
		}
	}
}

// WithScopes returns the option with which a parser rejects the flags that the command would
// ignore, and the variables that would repeat an action.
func WithScopes() kong.Option { return kong.WithAfterApply(checkScopes) }

func checkScopes(k *kong.Context) error {
	command := commandOf(k)
	onCommandLine := map[*kong.Flag]bool{}
	for _, p := range k.Path {
		if p.Flag == nil || p.Resolved {
			continue
		}
		onCommandLine[p.Flag] = true
		if !Reads(command, p.Flag) {
			return unreadFlagError(command, p.Flag)
		}
		if isAction(p.Flag) && p.Flag.IsSlice() && p.Flag.Target.Len() == 0 { // as from an unset shell variable
			return fmt.Errorf("the value of --%s is empty", p.Flag.Name)
		}
	}
	for _, f := range k.Flags() {
		variable := "SABOT_" + strings.ToUpper(f.Name)
		if isAction(f) && asksFor(f, os.Getenv(variable)) {
			return repeatedActionError(variable, f)
		}
		if !ReadsSettings(command, f) && !onCommandLine[f] {
			f.Target.SetZero()
		}
	}
	return nil
}

func unreadFlagError(command string, f *kong.Flag) error {
	isRole := command == "coordinator" || command == "worker"
	switch {
	case isRole && f.Name == "drain":
		return ErrDrainCluster
	case isRole && isAction(f):
		return repeatedActionError("--"+f.Name, f)
	}
	readers := strings.Replace(strings.Join(readersOf(f), ", "), "replay", "dead-letters replay", 1)
	return fmt.Errorf("the command %s does not take --%s, which is a flag of: %s", command, f.Name, readers)
}

// asksFor reports whether a value would turn a flag on. Templates often write "false" or nothing.
func asksFor(f *kong.Flag, value string) bool {
	isFalse := f.IsBool() && slices.Contains([]string{"false", "0", "no"}, strings.ToLower(value))
	return value != "" && !isFalse
}

func repeatedActionError(setting string, f *kong.Flag) error {
	return fmt.Errorf("%s would repeat its action at every start: remove it, and request the action once with "+
		"sabot repair JOB --%s", setting, f.Name)
}
