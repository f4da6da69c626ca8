// Package prompt asks the user to confirm a destructive command.
package prompt

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/sabot-stream/sabot/internal/base/secret"
)

// User is the person or script that has started a command.
type User struct {
	In       io.Reader
	Out      io.Writer
	Terminal bool // In and Out are terminals, so the user can answer
	Yes      bool // --yes is set
}

// NewUser returns the user of this process, who sees stdout.
func NewUser(stdout io.Writer, yes bool) User {
	terminal := IsTerminal(stdout) && IsTerminal(os.Stdin)
	return User{In: os.Stdin, Out: secret.Writer(stdout), Terminal: terminal, Yes: yes}
}

// IsTerminal reports whether a reader or writer is a terminal.
func IsTerminal(stream any) bool {
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// Agrees asks a question unless Yes is set, and reports whether the answer is yes. An interrupt or a
// read error counts as no.
func (u User) Agrees(ctx context.Context, question string) bool {
	if u.Yes {
		return true
	}
	fmt.Fprint(u.Out, question+" [y/N] ")
	answer := make(chan string, 1)
	go func() { // in a goroutine, so that an interrupt does not wait for the answer
		line, _ := bufio.NewReader(u.In).ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-ctx.Done():
		fmt.Fprintln(u.Out)
		return false
	case a := <-answer:
		return a == "y" || a == "yes"
	}
}
