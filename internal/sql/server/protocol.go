package server

import (
	"fmt"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
)

// maxMessage limits the bytes of a message from a client that has logged in.
const maxMessage = 4 << 20

func refusal(state sqlstate.Code, format string, args ...any) error {
	return &parser.Error{State: state, Message: fmt.Sprintf(format, args...)}
}
