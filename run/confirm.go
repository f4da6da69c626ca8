package run

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/sabot-stream/sabot"
)

// confirmation prompts the user before published outputs are deleted.
type confirmation struct {
	in       io.Reader
	out      io.Writer
	terminal bool // in and out are terminals, so the user can answer
	given    bool // --yes is set
}

func (f flags) confirmation(stdout io.Writer) confirmation {
	return confirmation{in: os.Stdin, out: stdout, terminal: isTerminal(stdout) && isTerminal(os.Stdin), given: f.Yes}
}

func isTerminal(stream any) bool {
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// confirm returns nil if the listed outputs may be deleted.
func (c confirmation) confirm(ctx context.Context, list string) error {
	if !c.given && !c.terminal {
		return sabot.WithKind(sabot.Invalid,
			errors.New(list+"\nNothing has been deleted. Add --yes to delete these outputs and start"))
	}
	fmt.Fprintln(c.out, list)
	if c.given {
		return nil
	}
	fmt.Fprint(c.out, "Delete them and start? [y/N] ")
	answer := make(chan string, 1)
	go func() { // in a goroutine, so that an interrupt does not wait for the answer
		line, _ := bufio.NewReader(c.in).ReadString('\n') // a read error counts as no
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-ctx.Done():
		fmt.Fprintln(c.out)
	case a := <-answer:
		if a == "y" || a == "yes" {
			return nil
		}
	}
	return sabot.WithKind(sabot.Invalid, errors.New("nothing has been deleted, and the job has not started"))
}
