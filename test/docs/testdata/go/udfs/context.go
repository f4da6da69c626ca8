package udfs

import (
	"context"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/sqljob"
)

func _() error {
	// docs/write/udfs.md: "weekday"
	return err
}

// The fragment declares the type of the rows.
var client interface {
	Translate(ctx context.Context, rows any) ([]string, error)
}

func _(job *sabot.Job) {
	// docs/write/udfs.md: sqljob.BatchFunction
}
