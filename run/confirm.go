package run

import (
	"context"
	"errors"
	"fmt"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/cli/prompt"
)

// confirmation prompts the user before published outputs or irreplaceable state are deleted.
type confirmation struct{ prompt.User }

// confirm returns nil if the listed items may be deleted.
func (c confirmation) confirm(ctx context.Context, list string) error {
	if !c.Yes && !c.Terminal {
		return sabot.WithKind(sabot.Invalid,
			errors.New(list+"\nNothing has been deleted. Add --yes to accept this loss and start"))
	}
	fmt.Fprintln(c.Out, list)
	if !c.Agrees(ctx, "Accept this loss and start?") {
		return sabot.WithKind(sabot.Invalid, errors.New("nothing has been deleted, and the job has not started"))
	}
	return nil
}
